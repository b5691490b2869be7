// Decodes `raft/state`, which holds two copies of the term and vote, and the metadata snapshots
// `raft/S-T.snap`. Like the broker, it loads a whole snapshot into memory, up to
// SNAPSHOT_BYTES_MAX.
import { redactRecord } from '../../cluster/security/security-records.ts'
import { imageRecords, decodeSnapshot as decodeImage } from '../../cluster/snapshot.ts'
import {
  SNAPSHOT_BYTES_MAX,
  STATE_BLOCK,
  decodeSlot,
  decodeSnapshot,
  decodeStateHeader,
} from '../../cluster/raft/raft-format.ts'
import type { Crypto } from '../../ports/crypto.ts'
import { int32At } from '../../record/header.ts'
import type { DumpOptions, DumpRow, FileDecoder } from '../services.ts'
import { damageRow } from './rows.ts'
import { FileWindow, tryDecode, isDamage } from './window.ts'

/** Decodes the Raft identity, term and vote. */
export const raftStateDecoder = ({ crc32c }: Crypto): FileDecoder => ({
  name: 'raft state',
  matches: (name, head) =>
    name === 'state' || (head.length >= 24 && int32At(head, 0) === 0x53525354),
  dump: (path) => dumpState(crc32c, path),
})

async function* dumpState(crc: Crypto['crc32c'], path: string): AsyncGenerator<DumpRow> {
  const window = await FileWindow.open(path)
  try {
    const block = await window.view(0, STATE_BLOCK)
    const identity = await tryDecode(() => decodeStateHeader(crc, path, block))
    if (isDamage(identity)) yield damageRow(0, STATE_BLOCK, identity.message)
    else yield { what: 'identity', ...identity }
    for (const [i, copy] of ['a', 'b'].entries()) {
      const at = (i + 1) * STATE_BLOCK
      const slot = decodeSlot(crc, await window.view(at, STATE_BLOCK))
      if (slot !== null) yield { what: 'vote', at, copy, ...slot }
      else {
        const text = `copy ${copy} of term and vote does not verify; the broker uses the other`
        yield damageRow(at, at + STATE_BLOCK, text)
      }
    }
  } finally {
    await window.close()
  }
}

/** Reads snapshots of the metadata. */
export const raftSnapshotDecoder = ({ crc32c }: Crypto): FileDecoder => ({
  name: 'raft snapshot',
  matches: (name, head) =>
    name.endsWith('.snap') || (head.length >= 44 && int32At(head, 0) === 0x5352534e),
  dump: (path, options) => dumpSnapshot(crc32c, path, options),
})

async function* dumpSnapshot(
  crc: Crypto['crc32c'],
  path: string,
  options: DumpOptions,
): AsyncGenerator<DumpRow> {
  const window = await FileWindow.open(path, options)
  try {
    if (window.size > SNAPSHOT_BYTES_MAX) {
      yield damageRow(0, window.size, `the snapshot exceeds ${SNAPSHOT_BYTES_MAX} bytes`)
      return
    }
    const bytes = await window.view(0, window.size)
    const snapshot = await tryDecode(() => decodeSnapshot(crc, path, bytes))
    if (isDamage(snapshot)) {
      yield damageRow(0, window.size, snapshot.message)
      return
    }
    const { index, term, membership, data } = snapshot
    yield { what: 'snapshot', index, term, members: membership, bytes: data.length }
    if (data.length === 0) return // a new cluster has no metadata
    const image = await tryDecode(() => decodeImage(data))
    if (isDamage(image)) {
      yield damageRow(window.size - data.length, window.size, image.message)
      return
    }
    for (const record of imageRecords(image)) yield { what: 'record', ...redactRecord(record) }
  } finally {
    await window.close()
  }
}
