// Decodes `raft/log-N.wal`: the file header, batches, entries and their metadata records. Batch
// checksums are seeded with the file position, so the decoder adds the window's position to the
// seed. After a corrupt batch it scans for the next valid one.
import { decodeEntry } from '../../cluster/records.ts'
import {
  BATCH_HEADER_BYTES,
  LOG_HEADER_BYTES,
  decodeBatch,
  decodeBatchHeader,
  decodeLogHeader,
} from '../../cluster/raft/raft-format.ts'
import type { BatchHeader, LogHeader } from '../../cluster/raft/raft-format.ts'
import { redactRecord } from '../../cluster/security/security-records.ts'
import type { Crypto } from '../../ports/crypto.ts'
import { decodeMembership } from '../../raft/membership.ts'
import type { Entry } from '../../raft/messages.ts'
import { int32At } from '../../record/header.ts'
import type { DumpOptions, DumpRow, FileDecoder } from '../services.ts'
import { damageRow } from './rows.ts'
import { FileWindow, WINDOW_BYTES, tryDecode, isDamage } from './window.ts'

/** Reads the log files of the metadata quorum. */
export const raftLogDecoder = ({ crc32c }: Crypto): FileDecoder => ({
  name: 'raft log',
  matches: (name, head) => {
    if (/^log-\d{16}\.wal$/.test(name)) return true
    return head.length >= LOG_HEADER_BYTES && int32At(head, 0) === 0x53524c47
  },
  dump: (path, options) => dumpLog(crc32c, path, options),
})

async function* dumpLog(
  crc: Crypto['crc32c'],
  path: string,
  options: DumpOptions,
): AsyncGenerator<DumpRow> {
  const window = await FileWindow.open(path, options)
  try {
    const head = await window.view(0, LOG_HEADER_BYTES)
    const header = await tryDecode(() => decodeLogHeader(crc, path, head))
    if (isDamage(header)) {
      yield damageRow(0, window.size, header.message)
      return
    }
    yield { what: 'file', bytes: window.size, ...header }
    let at = LOG_HEADER_BYTES
    while (at < window.size) {
      const batch = await batchAt(crc, path, window, header, at)
      if (batch !== null) {
        const { count, length, batch: number } = batch.header
        yield {
          what: 'batch',
          at,
          bytes: BATCH_HEADER_BYTES + length,
          batch: number,
          entries: count,
        }
        for (const entry of batch.entries) yield await entryRow(entry)
        at += BATCH_HEADER_BYTES + length
        continue
      }
      const next = await findBatch(crc, path, window, header, at + 1)
      const text =
        next === null ? 'no batch; a torn write, or damage' : 'damage between two batches'
      yield damageRow(at, next ?? window.size, text)
      at = next ?? window.size
    }
  } finally {
    await window.close()
  }
}

interface Batch {
  readonly header: BatchHeader
  readonly entries: readonly Entry[]
}

/** Returns the valid batch at `at`, or null. */
async function batchAt(
  crc: Crypto['crc32c'],
  path: string,
  window: FileWindow,
  log: LogHeader,
  at: number,
): Promise<Batch | null> {
  const nonce = log.nonce + at
  const front = await window.view(at, BATCH_HEADER_BYTES)
  const header = decodeBatchHeader(crc, front, { nonce, at: 0 })
  if (header === null) return null
  const bytes = await window.view(at, BATCH_HEADER_BYTES + header.length)
  const entries = await tryDecode(() => decodeBatch(crc, path, bytes, { nonce, at: 0, header }))
  return entries === null || isDamage(entries) ? null : { header, entries }
}

/** Returns the position of the first valid batch at or after `from`, or null. */
async function findBatch(
  crc: Crypto['crc32c'],
  path: string,
  window: FileWindow,
  log: LogHeader,
  from: number,
): Promise<number | null> {
  let at = from
  while (at + BATCH_HEADER_BYTES <= window.size) {
    const bytes = await window.view(at, WINDOW_BYTES)
    const found = findHeader(crc, bytes, log.nonce + at)
    if (found >= 0 && (await batchAt(crc, path, window, log, at + found)) !== null) {
      return at + found
    }
    at += found < 0 ? bytes.length - BATCH_HEADER_BYTES + 1 : found + 1
  }
  return null
}

/** Returns the position of the first valid batch header in `bytes`, or -1. */
function findHeader(crc: Crypto['crc32c'], bytes: Uint8Array, nonce: number): number {
  for (let at = 0; at + BATCH_HEADER_BYTES <= bytes.length; at++) {
    if (decodeBatchHeader(crc, bytes, { nonce, at }) !== null) return at
  }
  return -1
}

async function entryRow(entry: Entry): Promise<DumpRow> {
  const { index, term, kind, data } = entry
  const row = { what: 'entry', index, term, kind, bytes: data.length }
  if (kind === 'empty') return row
  const content = await tryDecode((): object =>
    kind === 'data'
      ? { records: decodeEntry(data).map(redactRecord) }
      : { members: decodeMembership(data) },
  )
  // The checksum matched, so an undecodable entry comes from a newer version.
  return isDamage(content) ? { ...row, unknown: content.message } : { ...row, ...content }
}
