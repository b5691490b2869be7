// The server-side assignors, against their rules on random groups.
import { describe, expect, it } from 'vitest'
import { Prng } from '../../../src/base/prng.ts'
import type {
  Assignment,
  Assignor,
  AssignorMember,
} from '../../../src/services/groups/core/assignors/assignor.ts'
import { range } from '../../../src/services/groups/core/assignors/range.ts'
import { uniform } from '../../../src/services/groups/core/assignors/uniform.ts'

type Counts = ReadonlyMap<string, number>

const member = (memberId: string, topics: Iterable<string>): AssignorMember => {
  return { memberId, instanceId: null, topicIds: new Set(topics), current: new Map() }
}

const namesOf = (assignment: Assignment): string[] =>
  [...assignment].flatMap(([topic, partitions]) => partitions.map((index) => `${topic}-${index}`))

/** Returns the members with their new assignments, and the count of partitions taken from one. */
function assign(assignor: Assignor, before: readonly AssignorMember[], counts: Counts) {
  const result = assignor(before, counts)
  let revoked = 0
  const members = before.map((one) => {
    const current = result.get(one.memberId) ?? expect.unreachable()
    const kept = new Set(namesOf(current))
    revoked += namesOf(one.current).filter((name) => !kept.has(name)).length
    return { ...one, current }
  })
  return { members, revoked }
}

/** Yields the states of a group whose members, subscriptions and topics change at random. */
function* history(assignor: Assignor, seed: number) {
  const random = new Prng(seed)
  const topics = ['a', 'b', 'c', 'd', 'absent']
  const some = (): string[] => topics.filter(() => random.chance(0.5))
  let members: AssignorMember[] = []
  const counts = new Map<string, number>()
  for (let step = 0; step < 25; step++) {
    members = members
      .filter(() => !random.chance(0.1))
      .map((one) => (random.chance(0.1) ? { ...one, topicIds: new Set(some()) } : one))
    members.push(member(`m${step}`, some()))
    counts.set('abcd'.charAt(random.below(4)), 1 + random.below(30))
    members = assign(assignor, members, counts).members
    yield { members, counts }
  }
}

describe.each(Object.entries({ uniform, range }))('%s', (_, assignor) => {
  it('gives each partition to one subscriber, and then changes nothing', () => {
    for (let seed = 0; seed < 20; seed++) {
      for (const { members, counts } of history(assignor, seed)) {
        const expected = [...counts]
          .filter(([topic]) => members.some(({ topicIds }) => topicIds.has(topic)))
          .flatMap(([topic, length]) => Array.from({ length }, (_, index) => `${topic}-${index}`))
        expect(members.flatMap(({ current }) => namesOf(current)).sort()).toEqual(expected.sort())
        const again = assignor(members, counts)
        const faulty = members.filter(
          ({ memberId, topicIds, current }) =>
            again.get(memberId) !== current || [...current.keys()].some((id) => !topicIds.has(id)),
        )
        expect(faulty).toEqual([])
      }
    }
  })
})

describe('uniform', () => {
  it('leaves no partition that a member with two fewer could take', () => {
    for (let seed = 0; seed < 40; seed++) {
      for (const { members } of history(uniform, seed)) {
        const loads = members.map((one) => ({ ...one, load: namesOf(one.current).length }))
        const overloaded = loads.filter(({ load, current }) =>
          loads.some(
            (other) =>
              other.load + 1 < load && [...current.keys()].some((id) => other.topicIds.has(id)),
          ),
        )
        expect(overloaded).toEqual([])
      }
    }
  })

  it('moves only the share of a new member, and nothing for one that leaves', () => {
    const counts = new Map(Array.from({ length: 10 }, (_, index) => [`t${index}`, 1000]))
    const first = Array.from({ length: 999 }, (_, index) => member(`m${index}`, counts.keys()))
    const { members } = assign(uniform, first, counts)
    const joined = assign(uniform, [member('new', counts.keys()), ...members], counts)
    expect(joined.revoked).toBe(10)
    expect(assign(uniform, joined.members.slice(7), counts).revoked).toBe(0)
  })

  it('gives a second member half of each topic', () => {
    const counts = new Map(Object.entries({ a: 4, b: 4 }))
    const { members } = assign(uniform, [member('x', 'ab')], counts)
    const second = assign(uniform, [...members, member('y', 'ab')], counts).members[1]
    expect(Object.fromEntries(second?.current ?? [])).toEqual({ a: [1, 3], b: [1, 3] })
  })
})

describe('range', () => {
  it('co-partitions topics, and orders static members by instance id', () => {
    const members = [
      member('a', 'xy'),
      { ...member('b', 'xy'), instanceId: '2' },
      { ...member('c', 'xy'), instanceId: '1' },
    ]
    const assigned = assign(range, members, new Map(Object.entries({ x: 5, y: 5 }))).members
    expect(assigned.map(({ current }) => Object.fromEntries(current))).toEqual([
      { x: [4], y: [4] },
      { x: [2, 3], y: [2, 3] },
      { x: [0, 1], y: [0, 1] },
    ])
  })
})
