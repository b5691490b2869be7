// Moves between random sets of rights, and checks every point at which a run can stop.
import { expect, test } from 'vitest'
import { Prng } from '../../../src/base/prng.ts'
import { aclOf } from '../../../src/manage/apply/drivers/rights.ts'
import type { Change, Item, State } from '../../../src/manage/apply/model.ts'
import { stagesOf } from '../../../src/manage/apply/order.ts'
import { Permission } from '../../../src/security/acl/acl.ts'
import { loadMutant } from '../../mutants/load.ts'

const acl = (principal: string, topic: string, permission: number = Permission.ALLOW): State => {
  return {
    type: 'acl',
    name: JSON.stringify([2, topic, 3, principal, '*', 3, permission]),
    fields: {},
  }
}
const member = (role: string): State => {
  return { type: 'member', name: JSON.stringify([role, 'User:ann']), fields: {} }
}
const TOPICS = ['a', 'b']
const ROLES = ['r', 's']
const rules = (permission: number): State[] =>
  ['User:ann', 'User:*', 'Role:r', 'Role:s'].flatMap((who) =>
    TOPICS.map((topic) => acl(who, topic, permission)),
  )
const [ALLOWS, DENIES, MEMBERS] = [
  rules(Permission.ALLOW),
  rules(Permission.DENY),
  ROLES.map(member),
]
const item = {} as Item
const PASSWORD: Change = { type: 'user', name: 'ann', item, state: {} as State, edits: [] }

function rightsOf(names: ReadonlySet<string>): string[] {
  const roles = ROLES.filter((role) => names.has(member(role).name)).map((role) => `Role:${role}`)
  const topicsOf = (states: State[]): string[] =>
    states
      .flatMap(({ name }) => (names.has(name) ? aclOf(name) : []))
      .filter(({ principal }) => principal.startsWith('User:') || roles.includes(principal))
      .map(({ resourceName }) => resourceName)
  return topicsOf(ALLOWS).filter((topic) => !topicsOf(DENIES).includes(topic))
}

const changesOf = (before: State[], after: State[]): Change[] => [
  ...before.filter((one) => !after.includes(one)).map((state) => ({ ...state, state, edits: [] })),
  ...after.filter((one) => !before.includes(one)).map((one) => ({ ...one, item, edits: [] })),
]
const namesOf = (states: State[]): Set<string> => new Set(states.map(({ name }) => name))

/** Returns the first seed that gives a right too many. */
function search(order: typeof stagesOf): number | null {
  for (let seed = 0; seed < 5000; seed++) {
    const prng = new Prng(seed)
    const some = (all: State[], share: number): State[] => all.filter(() => prng.chance(share))
    const draw = (): State[] => [
      ...some(ALLOWS, 0.25),
      ...some(DENIES, 0.08),
      ...some(MEMBERS, 0.5),
    ]
    const [before, after] = [draw(), draw()]
    const names = namesOf(before)
    const isRotated = prng.chance(0.3)
    let allowed = [...rightsOf(names), ...(isRotated ? [] : rightsOf(namesOf(after)))]
    for (const stage of order(changesOf(before, after).concat(isRotated ? PASSWORD : []), before)) {
      if (stage.includes(PASSWORD)) allowed = allowed.concat(rightsOf(namesOf(after)))
      for (const change of stage) names[change.item ? 'add' : 'delete'](change.name)
      if (rightsOf(names).some((topic) => !allowed.includes(topic))) return seed
    }
  }
  return null
}

test('no stage gives a right that both ends lack, or a new right to an old password', () => {
  expect(search(stagesOf)).toBeNull()
})

test.each([
  ['denied.has(role) || ', ''],
  ["return 'late acl'", "return '+acl'"],
  ["return 'late member'", "return '+member'"],
  ['if (waits(principal))', 'if (false)'],
])('the search finds an order without %s', async (find, replace) => {
  const file = 'src/manage/apply/order.ts'
  const mutant = await loadMutant<{ stagesOf: typeof stagesOf }>(file, [{ file, find, replace }])
  expect(search(mutant.stagesOf)).not.toBeNull()
})

test('a right that moves into a role, or out of it, has no gap', () => {
  const [direct, byRole] = [[acl('User:ann', 'a')], [acl('Role:r', 'a'), member('r')]]
  for (const [before, after] of [
    [direct, byRole],
    [byRole, direct],
  ] as const) {
    const signs = stagesOf(changesOf(before, after), before).map(([one]) => (one?.item ? '+' : '-'))
    expect(signs.join('')).toMatch(/^\++-+$/)
  }
})

test('a topic that would be open without ACLs always has one', () => {
  const before = [acl('User:bob', 'a'), acl('User:bob', 'b')]
  const changes = [...changesOf(before, [acl('User:ann', 'a')]), PASSWORD]
  const order = stagesOf(changes, before, '', true).flat()
  expect(order.map((one) => changes.indexOf(one))).toEqual([1, 3, 2, 0])
})
