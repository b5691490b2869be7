// The fast decoders against the reference decoders, on random and damaged input.
// CODEC_ROUNDS sets the number of inputs for a longer run.
import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { createScriptCompression } from '../../adapters/compression/script.ts'
import { concatBytes } from '../../src/base/bytes.ts'
import { xxhash32 } from '../../src/base/codecs/xxhash32.ts'
import { Prng } from '../../src/base/prng.ts'
import { decompressFast } from '../../src/platform/codecs/fast-path.ts'
import { createCompression } from '../../src/platform/compression.ts'
import { attempt, content, damaged, isEqual } from './codec-inputs.ts'

const ROUNDS = Number(process.env['CODEC_ROUNDS'] ?? 6000)
const reference = createScriptCompression()
const compression = createCompression()

/** Compresses with the framings that clients use: raw or xerial, with or without a checksum. */
function packed(prng: Prng, codec: 'lz4' | 'snappy', plain: Uint8Array): Uint8Array {
  const bytes = compression.compress(codec, plain)
  if (prng.chance(0.5)) return bytes
  if (codec === 'snappy') return plain.length <= 32_768 ? bytes.subarray(20) : bytes
  bytes[4] = (bytes[4] ?? 0) | 0x04
  bytes[6] = xxhash32(bytes, 4, 6) >>> 8
  const checksum = Uint32Array.of(xxhash32(plain, 0, plain.length))
  return concatBytes([bytes, new Uint8Array(checksum.buffer)])
}

test.each(['lz4', 'snappy'] as const)('%s gives the results of the reference decoders', (codec) => {
  const prng = new Prng(1)
  const counts = { accepted: 0, refused: 0 }
  for (let round = 0; round < ROUNDS; round += 10) {
    const plain = content(prng)
    const intact = packed(prng, codec, plain)
    expect(isEqual(decompressFast(codec, intact, plain.length), plain), `${round}`).toBe(true)
    expect(decompressFast(codec, intact, plain.length - 1)).toBeNull()
    for (let variant = 0; variant < 10; variant++) {
      const bytes = damaged(prng, intact)
      const limit = prng.chance(0.5) ? plain.length : 1 << 30
      for (const method of ['decompress', 'decompressProduced'] as const) {
        const expected = attempt(() => reference[method](codec, bytes, limit))
        const actual = attempt(() => compression[method](codec, bytes, limit))
        counts[expected === null ? 'refused' : 'accepted']++
        if (!isEqual(actual, expected)) expect.fail(`${method} differs in round ${round}`)
      }
    }
  }
  expect(Math.min(counts.accepted, counts.refused)).toBeGreaterThan(ROUNDS / 4)
})

test.each([['node'], ['deno', 'run', '-A'], ['bun']])(
  '%s reuses its zlib contexts',
  (name, ...flags) => {
    const [runtime, script] = [`../../node_modules/.bin/${name}`, 'zlib-check.ts']
    const options = { cwd: import.meta.dirname, encoding: 'utf8' } as const
    expect(execFileSync(runtime, [...flags, script], options)).toBe('ok\n')
  },
)

test('a runtime whose zlib streams differ uses the general decoders', () => {
  const module = new URL('../../src/platform/compression.ts', import.meta.url)
  const script = `import zlib from 'node:zlib'
    import { syncBuiltinESMExports } from 'node:module'
    Object.defineProperty(zlib, 'createGunzip', { value: () => ({}) })
    syncBuiltinESMExports()
    const { compress, decompress } = (await import('${module.href}')).createCompression()
    console.log(decompress('gzip', compress('gzip', Uint8Array.of(7)), 1).join())`
  const args = ['--input-type=module', '--eval', script]
  expect(execFileSync(process.execPath, args, { encoding: 'utf8' })).toBe('7\n')
})

test.each(['lz4', 'snappy', 'gzip', 'zstd'] as const)(
  '%s beyond the reused memory still decompresses',
  (codec) => {
    const plain = new Uint8Array(17 * 1024 * 1024).fill(7)
    const bytes = compression.compress(codec, plain)
    expect(decompressFast(codec, bytes, plain.length)).toBeNull()
    expect(isEqual(compression.decompressProduced(codec, bytes, plain.length), plain)).toBe(true)
  },
)

test('decompress() returns bytes that a later call leaves alone', () => {
  const [first] = [1, 2].map((byte) => {
    return compression.decompress('lz4', compression.compress('lz4', Uint8Array.of(byte)), 1)
  })
  expect(first).toEqual(Uint8Array.of(1))
})

test.runIf(process.arch === 'x64')('a processor without SIMD uses the reference decoders', () => {
  const module = new URL('../../src/platform/compression.ts', import.meta.url)
  const script = `import { createCompression } from '${module.href}'
    const { compress, decompress } = createCompression()
    console.log(...decompress('lz4', compress('lz4', Uint8Array.of(7)), 1))`
  const args = ['--no-enable-sse4-1', '--input-type=module', '--eval', script]
  const env = { ...process.env, FORCE_COLOR: '0' }
  expect(execFileSync(process.execPath, args, { encoding: 'utf8', env })).toBe('7\n')
})
