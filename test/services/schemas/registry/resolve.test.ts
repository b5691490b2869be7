// The meaning of a topic's ids when several contexts have them.
import { expect, test } from 'vitest'
import { createCrypto } from '../../../../src/platform/crypto.ts'
import { driftOf, resolveId } from '../../../../src/services/schemas/core/registry/resolve.ts'
import { State } from '../../../../src/services/schemas/core/registry/state.ts'

/** Each version is `SUBJECT ID TYPE`, with `purged` if it is deleted for good. */
function stateOf(versions: readonly string[]): State {
  const state = new State(createCrypto())
  const bytes = (json: object): Uint8Array => Buffer.from(JSON.stringify(json))
  const write = (key: object, value: object | null): unknown =>
    state.apply({ key: bytes(key), value: value && bytes(value) })
  for (const [at, text] of versions.entries()) {
    const [subject, id, type, purged] = text.split(' ')
    const key = { keytype: 'SCHEMA', subject, version: at + 1, magic: 1 }
    write(key, { ...key, id: Number(id), schema: `"${type}"` })
    if (purged === undefined) continue
    write({ keytype: 'NOOP', subject: `had:${at}` }, { formerId: Number(id), of: subject })
    write(key, null)
  }
  return state
}

test.each([
  ['Event 1 long', true],
  ['Event 1 int', false],
  [':.b:Event 1 long', false],
])("Beside %s, a context's claim to the id is in doubt: %s", (other, isContested) => {
  const reader = { context: null, subjects: ['t-value'], prefersDefault: false }
  expect(resolveId(stateOf([':.a:t-value 1 int', other]), reader, 1)).toMatchObject({ isContested })
})

test.each([
  [null, ':.b:', [':.a:t-value 1 int', ':.b:u-value 1 long', ':.b:t-value 2 int'], false],
  [null, '', [':.a:t-value 1 int', 'u-value 1 long', 't-value 2 int'], false],
  [':.a:', ':.b:', [':.a:t-value 1 int purged', ':.b:t-value 1 long'], false],
  [':.a:', ':.b:', [':.a:t-value 1 int purged', ':.b:t-value 1 int'], true],
  [null, ':.a:', [':.a:t-value 1 int', 'u-value 1 long'], true],
  [null, '', [':.a:t-value 1 int', 'Event 1 long'], true],
  [null, '', [':.a:t-value 1 int', ':.a:t-value 2 null', 't-value 1 long'], true],
])('A change from %j to %j with %j is allowed: %s', (from, to, versions, isAllowed) => {
  expect(driftOf(stateOf(versions), 't', { from, to }) === null).toBe(isAllowed)
})
