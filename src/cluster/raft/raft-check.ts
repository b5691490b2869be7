// Verifies the files of a running Raft node against what its storage has written. It changes
// nothing. A concurrent write can cause a false finding, so the caller confirms one without writes.
import { inspectFile, readSpan } from '../../flow/inspection.ts'
import type { FileDamage, InspectedFile, ScrubPace } from '../../flow/inspection.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk } from '../../ports/disk.ts'
import { BATCH_HEADER_BYTES, LOG_HEADER_BYTES, STATE_BLOCK } from './raft-format.ts'
import { decodeBatch, decodeBatchHeader, decodeLogHeader, decodeSlot } from './raft-format.ts'
import { decodeSnapshot, decodeStateHeader } from './raft-format.ts'
import { logName, snapshotName, type LogFile } from './raft-recovery.ts'

/** What a storage has made durable. */
export interface RaftFiles {
  readonly disk: Disk
  readonly crypto: Pick<Crypto, 'crc32c'>
  readonly directory: string
  readonly diskId: number
  readonly slotSequence: number
  readonly snapshot: string
  readonly logs: readonly LogFile[]
}

/** Returns the damaged files. */
export async function checkRaftFiles(known: RaftFiles, pace: ScrubPace): Promise<FileDamage[]> {
  const crc = known.crypto.crc32c
  const found: FileDamage[] = []
  const check = async (
    name: string,
    length: number | null,
    isIntact: (path: string, bytes: Uint8Array) => boolean,
  ): Promise<void> => {
    const path = `${known.directory}/${name}`
    const verify = async (file: InspectedFile): Promise<string | null> => {
      const bytes = await readSpan(file, 0, length ?? (await file.size()))
      return isIntact(path, bytes) ? null : 'The file is damaged or out of date'
    }
    const reason = await inspectFile({ disk: known.disk, pace }, path, verify)
    if (reason !== null) found.push({ path, reason, isRepaired: false })
  }
  await check('state', null, (path, bytes) => {
    const slots = [1, 2].map((copy) => decodeSlot(crc, bytes.subarray(copy * STATE_BLOCK)))
    const isOwn = decodeStateHeader(crc, path, bytes).diskId === known.diskId
    return isOwn && slots.every((slot) => slot?.sequence === known.slotSequence)
  })
  await check(
    known.snapshot,
    null,
    (path, bytes) => snapshotName(decodeSnapshot(crc, path, bytes)) === known.snapshot,
  )
  for (const { sequence, nonce, bytes: length } of known.logs) {
    await check(logName(sequence), length, (path, bytes) => {
      if (decodeLogHeader(crc, path, bytes).nonce !== nonce) return false
      for (let at = LOG_HEADER_BYTES; at < length;) {
        const header = decodeBatchHeader(crc, bytes, { nonce, at })
        if (header === null || decodeBatch(crc, path, bytes, { nonce, at, header }) === null)
          return false
        at += BATCH_HEADER_BYTES + header.length
      }
      return true
    })
  }
  return found
}
