// Tests which field of a table a member of a schema is. columns.test.ts follows their values.
import { expect, test } from 'vitest'
import { match, updated } from '../../../src/services/iceberg/core/rows/identity.ts'
import type { Member } from '../../../src/services/iceberg/core/rows/source.ts'
import { threadsOf } from '../../../src/services/iceberg/core/rows/threads.ts'
import { runRenameHistory } from './rename-history.ts'
import { avro } from './support.ts'

const member = (name: string, ...aliases: string[]): Member => ({
  name,
  aliases,
  owners: ['avro:Event'],
  pick: (value) => value,
  source: { shape: { kind: 'null' }, form: 'null' },
})

test('A rename passes over a field that has only taken one of its aliases', () => {
  const fields = [member('a'), member('b', 'a')].map((one) => updated(undefined, one, 1))
  const renamed = member('c', 'a', 'b')
  expect(match(fields, [renamed], 2).get(renamed)?.name).toBe('b')
})

test('A table warns whenever random renames make it mix or split fields', () => {
  for (let seed = 1; seed <= 300; seed++) runRenameHistory(seed)
  // Few histories are as hard as these.
  for (const seed of [1889, 3676, 7626, 25462, 26196]) runRenameHistory(seed)
})

test('The versions of a subject are followed again only if other ones count', () => {
  const schemas = [avro(['a', 'int']), avro(['b', 'int', { aliases: ['a'] }])]
  const versions = schemas.map((schema, at) => ({ ...schema, version: at + 1 }))
  const upTo = (last: number) =>
    threadsOf(versions, ({ version }) => (version > last ? 0 : version))
  expect(upTo(2)).toBe(upTo(2))
  expect([2, 1].map((last) => upTo(last)[0]?.of('a')[0]?.name)).toEqual(['b', 'a'])
})
