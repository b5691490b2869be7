// Lets `dump` read an encrypted object of a bucket. The file may have any name.
import { basename, dirname } from 'node:path'
import { openDisk } from '../../platform/disk.ts'
import { CHUNK_BYTES, ChunkReader, plainSize } from '../../tier/encryption/chunks.ts'
import { BLOCK_BYTES } from '../../tier/manifest/block-table.ts'
import { openKeyring } from '../master-keys.ts'
import type { DumpedFile } from '../services.ts'

/** Returns a function that opens the plaintext. Damaged blocks read as zeros. */
export async function decryptingOpener(
  path: string,
  keyFile: string | undefined,
): Promise<() => Promise<DumpedFile>> {
  const reader = new ChunkReader(await openKeyring(keyFile), path, { checksName: false })
  const disk = await openDisk(dirname(path))
  return async () => {
    const file = await disk.open(basename(path), { mode: 'read' })
    return {
      path,
      direct: false,
      size: async () => plainSize(await file.size()),
      read: async (at, into) => {
        const first = Math.floor(at / BLOCK_BYTES)
        const count = Math.ceil((at + into.length) / BLOCK_BYTES) - first
        const buffer = new Uint8Array(count * CHUNK_BYTES)
        const stored = buffer.subarray(0, await file.read(first * CHUNK_BYTES, buffer))
        await reader.read(first, stored, stored)
        const plain = stored
          .subarray(at % BLOCK_BYTES, plainSize(stored.length))
          .subarray(0, into.length)
        into.set(plain)
        return plain.length
      },
      close: () => file.close(),
    }
  }
}
