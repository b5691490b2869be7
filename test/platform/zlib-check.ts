// Compares the reused zlib contexts with the general decoders on random and damaged input, and
// prints "ok". It is a script, because each runtime has its own zlib. CODEC_ROUNDS lengthens it.
import { deepStrictEqual, ok } from 'node:assert'
import { constants, gzipSync, zstdCompressSync } from 'node:zlib'
import { Prng } from '../../src/base/prng.ts'
import { decompressFast } from '../../src/platform/codecs/fast-path.ts'
import { generalDecoders } from '../../src/platform/compression.ts'
import { attempt, content, damaged, isEqual } from './codec-inputs.ts'

const ROUNDS = Number(process.env['CODEC_ROUNDS'] ?? 600)
const prng = new Prng(1)

function packed(codec: 'gzip' | 'zstd', plain: Uint8Array): Uint8Array {
  if (codec === 'gzip') return gzipSync(plain, { level: prng.below(10) })
  const params = {
    [constants.ZSTD_c_contentSizeFlag]: prng.below(2),
    [constants.ZSTD_c_checksumFlag]: prng.below(2),
  }
  return zstdCompressSync(plain, { params })
}

for (const codec of ['gzip', 'zstd'] as const) {
  for (let round = 0; round < ROUNDS; round += 10) {
    const plain = content(prng)
    const intact = packed(codec, plain)
    deepStrictEqual(decompressFast(codec, intact, plain.length - 1), null)
    for (let variant = 0; variant < 10; variant++) {
      const bytes = damaged(prng, intact)
      const limit = prng.chance(0.5) ? plain.length : 1 << 26
      const actual = decompressFast(codec, bytes, limit)
      const expected = attempt(() => generalDecoders.decompressProduced(codec, bytes, limit))
      ok(actual === null || isEqual(actual, expected), `${codec} differs in round ${round}`)
      // This fails if damaged input spoils the context, or if the probe has turned it off.
      ok(isEqual(decompressFast(codec, intact, plain.length), plain), `${codec} is declined`)
    }
    if (round % 500 === 0) await new Promise((resolve) => setTimeout(resolve))
  }
}
console.log('ok')
