// Decodes the single-row files: the JSON files and `journal.tip` of a data directory,
// and a partition's `log-start` and `purge-offset`.
import { FormatError } from '../../base/errors.ts'
import { parseMeta } from '../../broker/data-directory.ts'
import { parseTwin } from '../../flow/twin-file.ts'
import { PURGE_OFFSET_FILE, decodePurgeOffset } from '../../log/compaction/purge-offset.ts'
import { TIP_PATH, decodeTip } from '../../log/journal/journal-tip.ts'
import { decodeLogStart } from '../../log/partition/log-start.ts'
import { BALLAST } from '../../log/store/free-space.ts'
import { int32At } from '../../record/header.ts'
import { parseReplicasFile } from '../../replication/incomplete.ts'
import type { DumpRow, FileDecoder } from '../services.ts'
import { damageRow } from './rows.ts'
import { FileWindow, tryDecode, isDamage } from './window.ts'

const META_BYTES_MAX = 65536
const REPLICAS_BYTES_MAX = 1 << 24
const LOG_START_BYTES_MAX = 64

/** Decodes the identity of a data directory. */
export const metaDecoder: FileDecoder = {
  name: 'meta.json',
  matches: (name) => /^meta\.json(\.copy)?(\.new)?$/.test(name),
  dump: (path) =>
    dumpWhole(path, META_BYTES_MAX, (bytes) => ({
      what: 'meta',
      ...parseMeta(verified(bytes)),
    })),
}

/** Decodes the list of incomplete replicas. */
export const replicasDecoder: FileDecoder = {
  name: 'replicas.json',
  matches: (name) => /^replicas\.json(\.copy)?(\.new)?$/.test(name),
  dump: (path) =>
    dumpWhole(path, REPLICAS_BYTES_MAX, (bytes) => {
      const file = parseReplicasFile(verified(bytes))
      if (file === null) throw new FormatError('the file is not a list of replicas')
      return { what: 'replicas', ...file }
    }),
}

/** Decodes the time that a quiet broker has reached. */
export const uptimeDecoder: FileDecoder = {
  name: 'uptime.json',
  matches: (name) => /^uptime\.json(\.copy)?(\.new)?$/.test(name),
  dump: (path) =>
    dumpWhole(path, META_BYTES_MAX, (bytes) => ({
      what: 'uptime',
      ...verified(bytes),
    })),
}

/** Decodes the log start offset of a partition. */
export const logStartDecoder: FileDecoder = {
  name: 'log start',
  matches: (name, head) =>
    name === 'log-start' || (head.length >= 16 && (int32At(head, 0) & ~3) === 0x534c5330),
  dump: (path) =>
    dumpWhole(path, LOG_START_BYTES_MAX, (bytes) => {
      const start = decodeLogStart(bytes)
      if (start === null) throw new FormatError('the log start does not verify')
      const archived = start.log < start.local ? { local: start.local } : {}
      return { what: 'log-start', offset: start.log, ...archived }
    }),
}

/** Names the ballast, whose bytes mean nothing. */
export const ballastDecoder: FileDecoder = {
  name: 'ballast',
  matches: (name) => name === BALLAST,
  dump: (path) => dumpWhole(path, 0, () => ({ what: 'ballast', text: 'room for a full disk' })),
}

/** Decodes the purge offset of a partition. */
export const purgeOffsetDecoder: FileDecoder = {
  name: 'purge offset',
  matches: (name) => name.startsWith(PURGE_OFFSET_FILE),
  dump: (path) =>
    dumpWhole(path, LOG_START_BYTES_MAX, (bytes) => {
      const offset = decodePurgeOffset(bytes)
      if (offset === null) throw new FormatError('the purge offset does not verify')
      return { what: 'purge-offset', offset }
    }),
}

/** Decodes the acknowledged end of the journal. */
export const tipDecoder: FileDecoder = {
  name: 'journal tip',
  matches: (name) => name === TIP_PATH,
  dump: (path) =>
    dumpWhole(path, LOG_START_BYTES_MAX, (bytes) => {
      const tip = decodeTip(bytes)
      if (tip === null) throw new FormatError('the tip does not verify')
      return { what: 'tip', ...tip }
    }),
}

function verified(bytes: Uint8Array): object {
  const content = parseTwin(bytes)
  if (content === null) throw new FormatError('the file is not JSON or does not verify')
  return content.value
}

async function* dumpWhole(
  path: string,
  bytesMax: number,
  decode: (bytes: Uint8Array) => DumpRow,
): AsyncGenerator<DumpRow> {
  const window = await FileWindow.open(path)
  try {
    const bytes = await window.view(0, bytesMax)
    const row = await tryDecode(() => decode(bytes))
    yield isDamage(row) ? damageRow(0, window.size, row.message) : row
  } finally {
    await window.close()
  }
}
