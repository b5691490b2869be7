// Tests how the input of the security forms becomes requests.
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { limitOf, limitText, principalOf, rulesOf } from '../../../edge/console/security/drafts.ts'
import type { AclDraft } from '../../../edge/console/security/drafts.ts'

const DRAFT = { principal: 'ada', permission: 'Allow', host: '', operations: ['Describe'] }

test.each<[AclDraft['kind'], string, string]>([
  ['Topic', ' orders ', 'Topic Literal orders'],
  ['Topic', 'logs.*', 'Topic Prefixed logs.'],
  ['Group', '*', 'Group Literal *'],
  ['Subject', '*', 'Topic Prefixed /subjects/'],
  ['Cluster', 'left over*', 'Cluster Literal kafka-cluster'],
])('rulesOf() reads the %s %j', (kind, name, expected) => {
  const texts = rulesOf({ ...DRAFT, kind, name }).map(
    (rule) => `${rule.resourceType} ${rule.patternType} ${rule.resourceName}`,
  )
  expect(texts).toEqual([expected])
})

test('rulesOf() lets All replace the other operations', () => {
  const rules = rulesOf({ ...DRAFT, kind: 'Topic', name: 't', operations: ['Read', 'All'] })
  expect(rules).toMatchObject([{ principal: 'User:ada', operation: 'All', host: '*' }])
})

test('principalOf() adds a type only where none is given', () => {
  const principals = ['*', 'Role:r', 'CN=a:b'].map(principalOf)
  expect(principals).toEqual(['User:*', 'Role:r', 'User:CN=a:b'])
})

test('limitOf() reads what limitText() writes, and refuses other text', async () => {
  const key = 'producer_byte_rate'
  const unit = fc.constantFrom(1, 1000, 1024, 2 ** 20, 1e9)
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 1e6 }), unit, (count, size) => {
      expect(limitOf(key, limitText(key, count * size))).toBe(count * size)
    }),
  )
  expect([' ', '0', '-1', 'fast'].map((text) => limitOf(key, text))).toEqual([null, NaN, NaN, NaN])
})
