// Tests how each mode of --lines handles encodings, line endings and chunk boundaries.
import { describe, expect, test } from 'vitest'
import { UsageError } from '../../src/base/errors.ts'
import type { LINE_KINDS } from '../../src/cli/records/line-input.ts'
import { lineInput } from '../../src/cli/records/line-input.ts'
import { forEachLine } from '../../src/cli/records/lines.ts'
import { runCli } from '../support/cli.ts'

type Kind = (typeof LINE_KINDS)[number]

const latin1 = (text: string) => Uint8Array.from(text, (letter) => letter.charCodeAt(0))
const utf8 = (text: string) => Uint8Array.from(Buffer.from(text))
const utf16 = (text: string) => Uint8Array.from(Buffer.from(`\ufeff${text}`, 'utf16le'))
const utf16be = (text: string) => Uint8Array.from(Buffer.from(utf16(text)).swap16())

/** The records of an input that comes in chunks of `size`, as Latin-1. */
const recordsOf = async (bytes: Uint8Array, kind: Kind, size = bytes.length): Promise<string[]> => {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < bytes.length; at += size) {
      yield await Promise.resolve(bytes.subarray(at, at + size))
    }
  }
  const records: string[] = []
  const lines = lineInput(chunks(), kind)
  const idle = { ms: 1000, onIdle: () => undefined }
  await forEachLine(lines.input, idle, new AbortController().signal, (line) => {
    records.push(Buffer.from(lines.record(line)).toString('latin1'))
    return undefined
  })
  return records
}

const ANY = '\x00gr\xfcn\r\n\xff\xfe\n\r\r\n'
const inUtf8 = ['gr\xc3\xbcn', '', 'b\r']

describe.each([1, 2, 3, 1000])('lineInput() in chunks of %i bytes', (size) => {
  test.each([
    ['auto', 'any bytes', latin1(ANY), ['\x00gr\xfcn\r', '\xff\xfe', '\r\r']],
    ['auto', 'a mark of UTF-8', utf8('\ufeffa\n'), ['\xef\xbb\xbfa']],
    ['auto', 'a byte that begins a mark', latin1('\xff'), ['\xff']],
    ['auto', 'a mark that no text follows', latin1('\xff\xfe\x80\x81\n'), ['\xff\xfe\x80\x81']],
    ['bytes', 'UTF-16', latin1('\xff\xfea\x00\n\x00'), ['\xff\xfea\x00', '\x00']],
    ['text', 'UTF-8', utf8('grün\r\n\nb\r\r\n'), inUtf8],
    ['text', 'UTF-8 with a mark', utf8('\ufeffgrün\r\n\nb\r\r\n'), inUtf8],
    ['text', 'UTF-16', utf16('grün\r\n\nb\r\r\n'), inUtf8],
    ['text', 'UTF-16, big-endian', utf16be('grün\r\n\nb\r\r\n'), inUtf8],
    ['text', 'nothing', utf8(''), []],
    ['text', 'a mark alone', utf16(''), []],
  ] as const)('%s takes %s', async (kind, _, bytes, records) => {
    expect(await recordsOf(bytes, kind, size)).toEqual(records)
  })

  test.each([
    ['auto', utf16('a\n'), '--lines text'],
    ['auto', utf16be('a\n'), '--lines text'],
    ['text', latin1('a\ngr\xfcn\n'), 'Line 2 is not UTF-8 at byte 2'],
    ['text', utf16('a\nb').subarray(0, -1), 'UTF-16'],
  ] as const)('%s rejects invalid or ambiguous input (%#)', async (kind, bytes, message) => {
    const reading = recordsOf(bytes, kind, size)
    await expect(reading).rejects.toThrow(UsageError)
    await expect(reading).rejects.toThrow(message)
  })
})

test('an argument that was not UTF-8 is refused before anything is sent', async () => {
  const { code, err } = await runCli(['produce', 'orders', '--key', 'gr\ufffdn'])
  expect([code, err]).toEqual([2, expect.stringContaining('Argument 4 is not UTF-8')])
})
