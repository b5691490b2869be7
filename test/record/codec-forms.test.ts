// Tests every framing of the four codecs with each runtime's decoders. Validation must agree with
// Kafka, and every accepted batch must be readable.
import { describe, expect, test } from 'vitest'
import { createScriptCompression } from '../../adapters/compression/script.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { createCompression } from '../../src/platform/compression.ts'
import { readBatch } from '../../src/record/reader.ts'
import { CODEC_FORMS } from './codec-forms.ts'
import { verdictOf, plainRecords } from './support.ts'

/** Kafka ignores a truncated second zstd frame. Stratalog rejects it. */
const STRICTER = new Set(['zstd: a cut frame behind'])

const compressions = [
  ['platform', createCompression()],
  ['script', createScriptCompression()],
] as const

describe('a produced batch in', () => {
  const forms = CODEC_FORMS.map((form) => [`${form.codec}: ${form.name}`, form] as const)

  test.each(forms)('%s', (name, { batch, kafka }) => {
    const accepted = kafka && !STRICTER.has(name)
    expect(verdictOf(batch).code).toBe(accepted ? ErrorCode.NONE : ErrorCode.INVALID_RECORD)
    if (!accepted) return
    for (const [runtime, compression] of compressions) {
      const source = { compression, decompressedMax: 1 << 20 }
      const values = [...readBatch(batch, 0, source)].map(({ value }) => value)
      expect(values, runtime).toEqual(plainRecords(values.length).map(({ value }) => value))
      expect(values, runtime).toHaveLength(200)
    }
  })
})

test.each(['blocks declared as linked', 'two frames with half each', 'a skippable frame in front'])(
  'a stored LZ4 batch with %s is still read',
  (name) => {
    const form = CODEC_FORMS.find((one) => one.codec === 'lz4' && one.name === name)
    for (const [runtime, compression] of compressions) {
      const source = { compression, decompressedMax: 1 << 20 }
      expect([...readBatch(form?.batch ?? new Uint8Array(0), 0, source)], runtime).toHaveLength(200)
    }
  },
)
