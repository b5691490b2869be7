// Tampers with a chain in every small way, and states what the verifier cannot find.
import { createHmac } from 'node:crypto'
import { describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ownStatement } from '../../../src/security/audit/audit-queue.ts'
import { keyOf, seal } from '../../../src/security/audit/chain.ts'
import { entriesOf, faultsOf, hashing } from './support.ts'

const KEY = keyOf('k'.repeat(32))
const OTHER_KEY = keyOf('o'.repeat(32))

function chainOf(keys: readonly (Uint8Array | null)[], detail = 'é'): Uint8Array[] {
  let head = { chain: '0123456789abcdef', seq: -1, hash: '' }
  return keys.map((key, timeMs) => {
    const sealed = seal(
      { hashing, broker: 1, key },
      head,
      ownStatement(1, { timeMs, action: 'A', detail, count: 1 }),
    )
    head = sealed.head
    return sealed.line.subarray(0, -1)
  })
}

test('The line format is stable', () => {
  const body =
    '{"chain":"0123456789abcdef","seq":0,"broker":1,"timeMs":0,"principal":"Broker:1",' +
    '"host":"","listener":"","mechanism":"none","tokenId":null,"action":"A","resource":null,' +
    '"outcome":"allowed","detail":"é","count":1,"keyed":true,"prev":""'
  const hash = createHmac('sha256', KEY).update(body).digest('hex')
  expect(new TextDecoder().decode(chainOf([KEY])[0])).toBe(`${body},"hash":"${hash}"}`)
})

describe.each([
  { source: 'unkeyed files', keys: [], allowsRepeats: false },
  { source: 'a keyed topic', keys: [KEY], allowsRepeats: true },
])('Verifier on $source', (options) => {
  const keys = Array.from({ length: 5 }, () => options.keys[0] ?? null)
  const lines = chainOf(keys)
  const pick = (order: readonly number[]): Uint8Array[] =>
    order.map((at) => must(lines[at], 'line'))

  test('finds a change of any byte', () => {
    expect(faultsOf(lines, options)).toEqual([])
    for (const [index, line] of lines.entries()) {
      for (let at = 0; at < line.length; at++) {
        const edited = line.map((byte, i) => (i === at ? byte ^ (1 << ((at + index) % 8)) : byte))
        expect(
          faultsOf(
            lines.map((old) => (old === line ? edited : old)),
            options,
          ),
        ).not.toEqual([])
      }
    }
  })

  test('accepts only prefixes of all selections and orders, and only the whole with a head', () => {
    const expected = entriesOf(lines).slice(-1)
    const visit = (order: readonly number[]): void => {
      const isPrefix = order.length > 0 && order.every((seq, at) => seq === at)
      expect(faultsOf(pick(order), options).length === 0).toBe(isPrefix)
      expect(faultsOf(pick(order), { ...options, expected }).length === 0).toBe(
        isPrefix && order.length === lines.length,
      )
      for (const seq of lines.keys()) if (!order.includes(seq)) visit([...order, seq])
    }
    visit([])
  })

  test('accepts exact repeats only in a topic, and never a fork', () => {
    expect(faultsOf(pick([0, 1, 2, 1, 2, 3]), options).length === 0).toBe(options.allowsRepeats)
    const fork = chainOf(keys, 'other').slice(2)
    expect(faultsOf([...lines, ...fork], options).join()).toContain('out of order')
    expect(faultsOf([...pick([0, 1]), ...fork], options).join()).toContain(
      'does not follow the entry',
    )
  })
})

test('Only a key or a head exposes a rewritten chain', () => {
  const rewritten = chainOf([null, null], 'forged')
  expect(faultsOf(rewritten)).toEqual([])
  expect(faultsOf(rewritten, { expected: entriesOf(chainOf([null])) })).toHaveLength(1)
  expect(faultsOf(rewritten, { keys: [KEY] }).join()).toContain('not keyed')
  expect(faultsOf(chainOf([OTHER_KEY]), { keys: [KEY] }).join()).toContain('another key')
  expect(faultsOf(chainOf([KEY, null, KEY]), { keys: [KEY] }).join()).toContain('key was removed')
})

test('A chain can gain a key and change it', () => {
  const lines = chainOf([null, KEY, OTHER_KEY])
  expect(faultsOf(lines, { keys: [KEY, OTHER_KEY] })).toEqual([])
  expect(faultsOf(lines).join()).toContain('--key-file')
})
