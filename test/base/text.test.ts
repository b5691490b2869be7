// Tests encoding detection and the errors reported for invalid text.
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { TextError, findInvalidUtf8, textOf, toUtf8 } from '../../src/base/text.ts'

const utf8 = (text: string) => new TextEncoder().encode(text)
const utf16 = (text: string, isBig = false) =>
  Uint8Array.from(`\ufeff${text}`.split('').flatMap((letter) => {
    const code = letter.charCodeAt(0)
    return isBig ? [code >> 8, code & 255] : [code & 255, code >> 8]
  })) // prettier-ignore

describe('findInvalidUtf8()', () => {
  const decodes = (bytes: Uint8Array): boolean => {
    try {
      new TextDecoder('utf-8', { fatal: true }).decode(bytes)
      return true
    } catch {
      return false
    }
  }

  test('agrees with the decoder of the platform on any bytes', async () => {
    const near = fc.constantFrom(0x41, 0x7f, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf, 0xc0, 0xc1, 0xc2)
    const lead = fc.constantFrom(0xdf, 0xe0, 0xe1, 0xec, 0xed, 0xee, 0xef, 0xf0, 0xf1, 0xf4, 0xf5)
    const bytes = fc.array(fc.oneof(near, lead), { maxLength: 12 })
    await fc.assert(
      fc.property(bytes, (list) => {
        const input = Uint8Array.from(list)
        const at = findInvalidUtf8(input)
        expect(at < 0).toBe(decodes(input))
        if (at >= 0) expect(decodes(input.subarray(0, at))).toBe(true)
      }),
      { numRuns: 5000 },
    )
  })

  test.each([0, 1, 2, 3])('finds the first wrong byte of a large body, %i bytes off', (shift) => {
    const body = utf8(`${'x'.repeat(shift)}${'grün €𝄞'.repeat(10_000)}`)
    expect(findInvalidUtf8(body)).toBe(-1)
    const at = body.length - 1000 - shift
    const wrong = Uint8Array.from(body)
    wrong[at] = 0xff
    const found = findInvalidUtf8(wrong)
    expect(found).toBeLessThanOrEqual(at)
    expect(found).toBeGreaterThan(at - 4)
    expect(findInvalidUtf8(body.subarray(0, -1))).toBe(body.length - 4)
  })
})

describe('toUtf8()', () => {
  test.each([
    ['nothing', utf8(''), ''],
    ['UTF-8', utf8('grün €𝄞'), 'grün €𝄞'],
    ['UTF-8 with a mark', utf8('\ufeffgrün'), 'grün'],
    ['UTF-16', utf16('grün €𝄞'), 'grün €𝄞'],
    ['UTF-16, big-endian', utf16('grün €𝄞', true), 'grün €𝄞'],
    ['a mark alone', utf8('\ufeff'), ''],
  ])('reads %s', (_, bytes, text) => {
    expect(textOf(bytes)).toBe(text)
  })

  test.each([
    ['Latin-1', Uint8Array.of(0x67, 0x72, 0xfc, 0x6e), 2, 'byte 2 is FC'],
    ['UTF-16 without a mark', utf16('ab').subarray(2), 1, 'UTF-16 without'],
    ['UTF-16 without a mark, big-endian', utf16('ab', true).subarray(2), 0, 'UTF-16 without'],
    ['UTF-32', Uint8Array.of(0xff, 0xfe, 0, 0, 0x41, 0, 0, 0), 0, 'UTF-32'],
    ['a truncated character', utf16('ab').subarray(0, -1), 4, 'within a character'],
    ['a lone high surrogate', utf16('a\ud834b'), 4, 'a lone surrogate'],
    ['a lone low surrogate', utf16('a\udd1e'), 4, 'a lone surrogate'],
  ])('rejects %s with the position and cause', (_, bytes, at, cause) => {
    const failure = (): Error & { at?: number } => {
      try {
        toUtf8(bytes)
      } catch (error) {
        return error as TextError
      }
      return new Error('It was taken')
    }
    expect(failure()).toBeInstanceOf(TextError)
    expect(failure().at).toBe(at)
    expect(failure().message).toMatch(cause)
  })
})
