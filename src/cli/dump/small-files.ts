// Decodes the single-row files: `meta.json` and `replicas.json` at the root of a data directory,
// and a partition's `log-start` and `purge-offset`.
import { FormatError } from '../../base/errors.ts'
import { parseMeta } from '../../broker/data-directory.ts'
import { PURGE_OFFSET_FILE, decodePurgeOffset } from '../../log/compaction/purge-offset.ts'
import { decodeLogStart } from '../../log/partition/log-start.ts'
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
  matches: (name) => name === 'meta.json' || name === 'meta.json.new',
  dump: (path) =>
    dumpWhole(path, META_BYTES_MAX, (bytes) => ({
      what: 'meta',
      ...parseMeta(new TextDecoder().decode(bytes)),
    })),
}

/** Decodes the list of incomplete replicas. */
export const replicasDecoder: FileDecoder = {
  name: 'replicas.json',
  matches: (name) => name === 'replicas.json' || name === 'replicas.json.new',
  dump: (path) =>
    dumpWhole(path, REPLICAS_BYTES_MAX, (bytes) => {
      const file = parseReplicasFile(bytes)
      if (file === null) throw new FormatError('the file is not a list of replicas')
      return { what: 'replicas', ...file }
    }),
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

/** Decodes the purge offset of a partition. */
export const purgeOffsetDecoder: FileDecoder = {
  name: 'purge offset',
  matches: (name) => name === PURGE_OFFSET_FILE,
  dump: (path) =>
    dumpWhole(path, LOG_START_BYTES_MAX, (bytes) => {
      const offset = decodePurgeOffset(bytes)
      if (offset === null) throw new FormatError('the purge offset does not verify')
      return { what: 'purge-offset', offset }
    }),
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
