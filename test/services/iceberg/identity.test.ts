// Tests which field of a table a member of a schema is. columns.test.ts follows their values.
import { expect, test } from 'vitest'
import { match, updated } from '../../../src/services/iceberg/core/rows/identity.ts'
import type { Member } from '../../../src/services/iceberg/core/rows/source.ts'
import { runRenameHistory } from './rename-history.ts'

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
