// The GUID that Confluent's registry gives a schema. It stores none, but derives it from the
// content with MD5 (RFC 1321). MD5 is written out here, because a runtime in FIPS mode refuses it.
import { concatBytes, uuidText } from '../../../../base/bytes.ts'
import { isObject } from '../json-text.ts'
import type { Content } from './records.ts'

const SHIFTS = [7, 12, 17, 22, 5, 9, 14, 20, 4, 11, 16, 23, 6, 10, 15, 21]
const SINES = Int32Array.from({ length: 64 }, (_, at) => Math.abs(Math.sin(at + 1)) * 2 ** 32)
const RULE_MEMBERS = 'name doc kind mode type tags params expr onSuccess onFailure'.split(' ')

function md5(bytes: Uint8Array): Uint8Array {
  const padded = new Uint8Array((((bytes.length + 8) >> 6) + 1) * 64)
  const view = new DataView(padded.buffer)
  padded.set(bytes)
  padded[bytes.length] = 0x80
  view.setBigUint64(padded.length - 8, BigInt(bytes.length * 8), true)
  const sums = Int32Array.of(0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476)
  for (let block = 0; block < padded.length; block += 64) {
    let [a = 0, b = 0, c = 0, d = 0] = sums
    for (let step = 0; step < 64; step++) {
      const round = step >> 4
      const early = round === 0 ? (b & c) | (~b & d) : (d & b) | (~d & c)
      const mixed = round < 2 ? early : round === 2 ? b ^ c ^ d : c ^ (b | ~d)
      const word = round < 2 ? step + round * (4 * step + 1) : round === 2 ? 3 * step + 5 : 7 * step
      const sum =
        (a + mixed + (SINES[step] ?? 0) + view.getInt32(block + 4 * (word & 15), true)) | 0
      const shift = SHIFTS[4 * round + (step & 3)] ?? 0
      a = d
      d = c
      c = b
      b = (b + ((sum << shift) | (sum >>> (32 - shift)))) | 0
    }
    sums.set([a, b, c, d].map((value, at) => value + (sums[at] ?? 0)))
  }
  sums.forEach((value, at) => view.setInt32(4 * at, value, true))
  return padded.subarray(0, 16)
}

/** Joins the texts of a value. Sets and maps count in sorted order. */
function textOf(value: unknown, depth = 0): string {
  if (typeof value === 'string') return value
  if (value === undefined || value === null || depth > 1) return ''
  if (typeof value !== 'object') return JSON.stringify(value)
  if (!isObject(value))
    return [...new Set((value as unknown[]).map((at) => textOf(at, 2)))].sort().join('')
  const keys = Object.keys(value).sort()
  return keys.map((key) => key + textOf(value[key], depth + 1)).join('')
}

const members = (from: unknown, names: readonly string[]): string =>
  isObject(from) ? names.map((name) => textOf(from[name])).join('') : ''

function rulesText(ruleSet: object): string {
  const lists = ruleSet as Readonly<Record<string, unknown>>
  const rules = ['migrationRules', 'domainRules', 'encodingRules'].flatMap((name) => lists[name])
  const texts = rules
    .filter(isObject)
    .map((rule) => members(rule, RULE_MEMBERS) + (rule['disabled'] === true ? '\x01' : ''))
  return texts.join('') + textOf(lists['enableAt'])
}

/** `stored` is the member `md5` of a record, which exists if its metadata is encrypted. */
export function confluentGuid(content: Content, stored: unknown): string {
  if (typeof stored === 'string' && /^[A-Za-z\d+/]{22}==$/.test(stored)) {
    return uuidText(
      Uint8Array.from(atob(stored), (char) => char.charCodeAt(0)),
      0,
    )
  }
  const { schema, references, metadata, ruleSet } = content
  const encoder = new TextEncoder()
  const parts = [
    encoder.encode(schema),
    ...references.flatMap(({ name, subject, version }) => [
      encoder.encode(name + subject),
      Uint8Array.of(version >> 24, version >> 16, version >> 8, version),
    ]),
    encoder.encode(metadata ? `\x01${members(metadata, ['tags', 'properties', 'sensitive'])}` : ''),
    encoder.encode(ruleSet ? `\x01${rulesText(ruleSet)}` : ''),
  ]
  return uuidText(md5(concatBytes(parts)), 0)
}
