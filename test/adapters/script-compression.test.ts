// Runs the compression contract against the JavaScript decoders, using the platform's encoders.
// Also decodes real gzip and zstd output at several levels.
import { gzipSync } from 'node:zlib'
import { describe, expect, test } from 'vitest'
import { createScriptCompression } from '../../adapters/compression/script.ts'
import { createCompression } from '../../src/platform/compression.ts'
import { CODECS } from '../../src/ports/compression.ts'
import { compressionContract } from '../contract/compression.ts'
import { zstdFrame } from './zstd.ts'

const { compress } = createCompression()
const script = createScriptCompression()

compressionContract('script', () => ({ ...script, compress }))

/** Generates data of several kinds to exercise different encodings. */
function sample(kind: number, length: number): Uint8Array {
  let state = kind + 1
  const noise = (): number => (state = Math.imul(state, 1103515245) + 12345) >>> 16
  const words = Array.from({ length: 300 }, () => `${(noise() % 9999).toString(36)}-`)
  if (kind === 0) return Uint8Array.from({ length }, (_, i) => (i * i) >> 7)
  if (kind === 1) return Uint8Array.from({ length }, noise)
  if (kind === 2) return Uint8Array.from({ length }, () => 97 + Math.clz32(noise() % 65536))
  const text = Array.from({ length: length >> 2 }, () => words[noise() % words.length]).join('')
  return new TextEncoder().encode(text).subarray(0, length)
}

describe('createScriptCompression()', () => {
  test.each([0, 1, 2, 3])('reads gzip and zstd of every level, content %i', (kind) => {
    for (const length of [1, 200, 5_000, 400_000]) {
      const bytes = sample(kind, length)
      for (const level of [1, 6, 9]) {
        const packed = gzipSync(bytes, { level })
        expect(Buffer.compare(script.decompress('gzip', packed, length), bytes)).toBe(0)
      }
      for (const level of [-5, 1, 3, 12, 19]) {
        for (const flag of [0, 1]) {
          const packed = zstdFrame(bytes, level, flag)
          expect(Buffer.compare(script.decompress('zstd', packed, length), bytes)).toBe(0)
        }
      }
    }
  })

  test('writes uncompressed batches and rejects other codecs', () => {
    const bytes = Uint8Array.of(1, 2)
    expect(script.compress('none', bytes)).toBe(bytes)
    for (const codec of CODECS.slice(1)) {
      expect(() => script.compress(codec, bytes)).toThrow('write uncompressed')
    }
  })
})
