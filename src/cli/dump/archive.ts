// Decoders for tiered storage files: manifest heads and pages, cluster snapshots, moments,
// ownership files and the block cache. They read a `file:` bucket or downloaded objects. The local
// copy of a manifest in a partition directory has the same format.
import { FormatError } from '../../base/errors.ts'
import { decodeSnapshot, imageRecords } from '../../cluster/snapshot.ts'
import type { Crypto } from '../../ports/crypto.ts'
import { int32At } from '../../record/header.ts'
import { decodeRecord } from '../../services/groups/core/records.ts'
import { fromArchived } from '../../services/queues/core/state/archive.ts'
import { decodeOwner } from '../../tier/bucket/claim.ts'
import { decodeClusterSnapshot, type GroupState } from '../../tier/bucket/snapshot.ts'
import { decodeIndex, type SlotEntry } from '../../tier/cache/slot-index.ts'
import { decodeMoment } from '../../services/restore/core/moments.ts'
import type { SegmentEntry } from '../../tier/manifest/entry.ts'
import { decodeHead } from '../../tier/manifest/head.ts'
import { Page } from '../../tier/manifest/page.ts'
import type { DumpOptions, DumpRow, FileDecoder } from '../services.ts'
import { damageRow, timeOf } from './rows.ts'
import { FileWindow, tryDecode, isDamage } from './window.ts'

const FILE_BYTES_MAX = 256 * 1024 * 1024
const MAGIC_HEAD = 0x53544844
const MAGIC_PAGE = 0x53545047
const MAGIC_SNAPSHOT = 0x53544d53
const MAGIC_MOMENT = 0x53544d4d
const MAGIC_SLOTS = 0x534c4243

const hasMagic = (head: Uint8Array, magic: number): boolean =>
  head.length >= 4 && int32At(head, 0) === magic

/** Returns the decoders for all tiered storage files. */
export const archiveDecoders = (crypto: Crypto): readonly FileDecoder[] => [
  {
    name: 'manifest',
    matches: (_, head) => hasMagic(head, MAGIC_HEAD),
    dump: (path, options) => dumpFile({ path, options }, (bytes) => headRows(crypto, bytes)),
  },
  {
    name: 'manifest page',
    matches: (_, head) => hasMagic(head, MAGIC_PAGE),
    dump: (path, options) =>
      dumpFile({ path, options }, (bytes) => Page.open(crypto, bytes).entries().map(segmentRow)),
  },
  {
    name: 'cluster snapshot',
    matches: (_, head) => hasMagic(head, MAGIC_SNAPSHOT),
    dump: (path, options) => dumpFile({ path, options }, (bytes) => snapshotRows(crypto, bytes)),
  },
  {
    name: 'moment',
    matches: (_, head) => hasMagic(head, MAGIC_MOMENT),
    dump: (path, options) => dumpFile({ path, options }, (bytes) => momentRows(crypto, bytes)),
  },
  {
    name: 'cluster.json',
    matches: (name) => name === 'cluster.json',
    dump: (path) => dumpFile({ path }, (bytes) => [{ what: 'owner', ...decodeOwner(path, bytes) }]),
  },
  {
    name: 'store life',
    matches: (name) => name === 'store-life',
    dump: (path) =>
      dumpFile({ path }, (bytes) => [{ what: 'life', life: new TextDecoder().decode(bytes) }]),
  },
  {
    name: 'block cache index',
    matches: (name, head) => name === 'index' && hasMagic(head, MAGIC_SLOTS),
    dump: (path) => dumpFile({ path }, (bytes) => slotRows(decodeIndex(bytes, Infinity, crypto))),
  },
  {
    // Cache slots have no headers. The index file describes them.
    name: 'block cache',
    matches: (name) => name === 'blocks',
    dump: (path) => dumpFile({ path }, (_, size) => [{ what: 'slots', bytes: size }], 0),
  },
]

async function* dumpFile(
  { path, options }: { readonly path: string; readonly options?: DumpOptions },
  decode: (bytes: Uint8Array, size: number) => readonly DumpRow[],
  bytesMax = FILE_BYTES_MAX,
): AsyncGenerator<DumpRow> {
  const window = await FileWindow.open(path, options)
  try {
    const bytes =
      bytesMax === 0
        ? new Uint8Array(0)
        : new Uint8Array(await window.view(0, Math.min(window.size, bytesMax)))
    const rows = await tryDecode(() => decode(bytes, window.size))
    if (isDamage(rows)) yield damageRow(0, window.size, rows.message)
    else yield* rows
  } finally {
    await window.close()
  }
}

function headRows(crypto: Crypto, bytes: Uint8Array): DumpRow[] {
  const { lineage, pages, entries, compacted, ...rest } = decodeHead(crypto, bytes)
  return [
    { what: 'manifest', ...rest },
    ...(compacted?.marks ?? []).map(({ cleanedTo, atMs }) => ({
      what: 'replacement',
      cleanedTo,
      at: timeOf(atMs),
    })),
    ...lineage.map(({ epoch, start }) => ({ what: 'epoch', epoch, start })),
    ...pages.map((page) => ({
      what: 'page',
      ...page,
      minTimestamp: timeOf(page.minTimestamp),
      maxTimestamp: timeOf(page.maxTimestamp),
    })),
    ...entries.map(segmentRow),
  ]
}

const segmentRow = ({ root, blocks, ...entry }: SegmentEntry): DumpRow => ({
  what: 'segment',
  ...entry,
  minTimestamp: timeOf(entry.minTimestamp),
  maxTimestamp: timeOf(entry.maxTimestamp),
  blocks: blocks.length,
  root: Array.from(root, (byte) => byte.toString(16).padStart(2, '0')).join(''),
})

const slotRows = (slots: readonly SlotEntry[]): DumpRow[] => [
  { what: 'slots', count: slots.length },
  ...slots.map((slot) => ({ what: 'slot', ...slot })),
]

function snapshotRows(crypto: Crypto, bytes: Uint8Array): DumpRow[] {
  const { madeMs, clusterId, metadata, groups } = decodeClusterSnapshot(crypto, bytes)
  const rows: DumpRow[] = [{ what: 'snapshot', made: timeOf(madeMs), clusterId }]
  for (const { kind, ...record } of imageRecords(decodeSnapshot(metadata))) {
    rows.push({ what: kind, ...record })
  }
  return [...rows, ...groupRows(groups)]
}

function momentRows(crypto: Crypto, bytes: Uint8Array): DumpRow[] {
  const { atMs, generation, topics, groups } = decodeMoment(crypto, bytes)
  return [
    { what: 'moment', at: timeOf(atMs), generation },
    ...topics.flatMap(({ name: topic, positions }) =>
      positions.map((position, partition) => ({ what: 'position', topic, partition, ...position })),
    ),
    ...groupRows(groups),
  ]
}

function groupRows(groups: readonly GroupState[]): DumpRow[] {
  const rows: DumpRow[] = []
  for (const { key, value } of groups) {
    const share = fromArchived({ key, value })
    if (share !== null) {
      rows.push({ what: 'share', ...share.key, startOffset: share.state?.startOffset ?? null })
      continue
    }
    const record = decodeRecord(key, value)
    if (record === null) throw new FormatError('A snapshot has a record of unknown kind')
    if (record.kind === 'offset') {
      const { groupId, topic, partition, committed } = record
      rows.push({ what: 'offset', groupId, topic, partition, offset: committed?.offset ?? null })
    } else if (record.kind === 'modern') {
      rows.push({ what: 'group', groupId: record.groupId, recordType: record.type })
    } else rows.push({ what: 'group', groupId: record.groupId })
  }
  return rows
}
