// Tests the pure decisions of streams groups: valid topologies, partition counts and the assignor.
import { describe, expect, test } from 'vitest'
import { Prng } from '../../../../src/base/prng.ts'
import {
  assignTasks,
  type Candidate,
} from '../../../../src/services/groups/core/streams/assignor.ts'
import {
  layoutOf,
  StatusCode,
  topologyFault,
} from '../../../../src/services/groups/core/streams/topology.ts'
import type { Layout, TaskSet } from '../../../../src/services/groups/core/streams/topology.ts'
import type { Topology } from '../../../../src/wire/messages/88-streams-group-heartbeat.ts'
import { internal, topologyOf, WORD_COUNT } from './topologies.ts'

const together = (sourceTopics: number[], repartitionSourceTopics: number[]) => ({
  copartitionGroups: [{ sourceTopics, sourceTopicRegex: [], repartitionSourceTopics }],
})
const step = (from: string, to: string, partitions = 0) => ({
  repartitionSourceTopics: [internal(from, partitions)],
  repartitionSinkTopics: [to],
})
const source = { sourceTopics: ['a'] }

describe('topologyFault()', () => {
  test.each<[string, Topology]>([
    ['must not be negative', { ...WORD_COUNT, epoch: -1 }],
    ['same id', topologyOf(source, { ...source, subtopologyId: '0' })],
    ['at most 32 characters', topologyOf({ ...source, subtopologyId: 'x'.repeat(33) })],
    ['No source topics', topologyOf({})],
    ['undefined partition', topologyOf({ ...source, stateChangelogTopics: [internal('c', 3)] })],
    ['cannot have -1', topologyOf(step('r', 's', -1))],
    ['cannot have 2147483647', topologyOf(step('r', 's', 2 ** 31 - 1))],
    ['refers to no topic', topologyOf({ ...source, ...together([1], []) })],
    ['refers to no topic', topologyOf({ ...source, ...together([0], [-1]) })],
    ['read twice', topologyOf(source, source)],
    ['no writer', topologyOf({ ...source, repartitionSourceTopics: [internal('r')] })],
    ['in a loop', topologyOf(step('r', 's'), step('s', 'r'))],
    ['1000 subtopologies', topologyOf(...Array.from({ length: 1001 }, () => source))],
    ['10000 times', topologyOf({ ...source, ...together(Array<number>(10_000).fill(0), []) })],
  ])('says "%s"', (text, topology) => {
    expect(topologyFault(topology)).toContain(text)
  })

  test('accepts a loop that a source feeds, and the longest chain in reverse order', () => {
    expect(topologyFault(topologyOf({ ...source, ...step('r', 's') }, step('s', 'r')))).toBeNull()
    const chain = Array.from({ length: 999 }, (_, at) => step(`r${at + 1}`, `r${at}`))
    expect(
      topologyFault(topologyOf(...chain, { ...source, repartitionSinkTopics: ['r999'] })),
    ).toBeNull()
  })
})

describe('layoutOf()', () => {
  const layout = (topology: Topology, topics: Record<string, number>): Layout => {
    expect(topologyFault(topology)).toBeNull()
    return layoutOf(topology, (name) => topics[name])
  }
  const toCreate = (topology: Topology, topics: Record<string, number>) =>
    Object.fromEntries(layout(topology, topics).missing.map((one) => [one.name, one.partitions]))
  const writers = [
    { sourceTopics: ['a'], repartitionSinkTopics: ['r'] },
    { sourceTopics: ['b'], repartitionSinkTopics: ['s'] },
  ]
  const join = (sourceTopics: string[], fixed: number[]): Topology =>
    topologyOf(...writers, {
      sourceTopics,
      repartitionSourceTopics: [internal('r', fixed[0]), internal('s', fixed[1])],
      stateChangelogTopics: [internal('log')],
      ...together([...sourceTopics.keys()], [0, 1]),
    })

  test('has tasks only once all topics exist', () => {
    expect(layout(WORD_COUNT, {}).status).toEqual({
      statusCode: StatusCode.MISSING_SOURCE_TOPICS,
      statusDetail: 'Source topics lines are missing.',
    })
    expect(layout(WORD_COUNT, { lines: 3, words: 3 })).toMatchObject({
      status: { statusCode: 3, statusDetail: 'Internal topics are missing: counts' },
      missing: [{ name: 'counts', partitions: 3 }],
      tasks: new Map(),
    })
    expect([...layout(WORD_COUNT, { lines: 3, words: 3, counts: 3 }).tasks]).toEqual([
      ['0', { count: 3, isStateful: false, inputs: ['lines'] }],
      ['1', { count: 3, isStateful: true, inputs: ['words'] }],
    ])
  })

  test('copartitions by a source, else by a fixed count, else by the widest topic', () => {
    const topics = { a: 2, b: 5, c: 3 }
    expect(toCreate(join(['c'], []), topics)).toEqual({ r: 3, s: 3, log: 3 })
    expect(toCreate(join([], [4]), topics)).toEqual({ r: 4, s: 4, log: 4 })
    expect(toCreate(join([], []), topics)).toEqual({ r: 5, s: 5, log: 5 })
  })

  test.each<[string, Topology, Record<string, number>]>([
    ['[{c=2, d=5}]', join(['c', 'd'], []), { a: 1, b: 1, c: 2, d: 5 }],
    ['[{c=2, r=4}]', join(['c'], [4]), { a: 1, b: 1, c: 2 }],
    ['[{r=4, s=6}]', join([], [4, 6]), { a: 2, b: 5 }],
    ['expected 4, found 3', WORD_COUNT, { lines: 4, words: 3, counts: 3 }],
    ['expected 3, found 2', WORD_COUNT, { lines: 3, words: 3, counts: 2 }],
    ['60000 tasks', WORD_COUNT, { lines: 30_000 }],
  ])('reports incorrect partitions: %s', (text, topology, topics) => {
    const { status, missing } = layout(topology, topics)
    expect(status?.statusCode).toBe(StatusCode.INCORRECTLY_PARTITIONED_TOPICS)
    expect(status?.statusDetail).toContain(text)
    expect(missing).toEqual([])
  })
})

describe('assignTasks()', () => {
  const setsOf = (...counts: number[]): Map<string, TaskSet> =>
    new Map(counts.map((count, id) => [`${id}`, { count, isStateful: id % 2 === 0, inputs: [] }]))
  /** A member's process is the first letter of its id. */
  const member = (memberId: string, current: Record<string, number[]> = {}): Candidate => ({
    memberId,
    processId: memberId.charAt(0),
    current: new Map(Object.entries(current)),
  })
  const assigned = (members: Candidate[], sets: Map<string, TaskSet>, standbys: number) =>
    [...assignTasks(members, sets, standbys).values()].map((tasks) => Object.fromEntries(tasks))
  const copies = ({ current }: Candidate, role: string): string[] =>
    [...current].flatMap(([key, partitions]) =>
      key.startsWith(role) ? partitions.map((partition) => `${key.slice(1)}_${partition}`) : [],
    )

  test('spreads each subtopology, and prefers processes to threads', () => {
    expect(assigned([member('A'), member('B')], setsOf(2, 2), 0)).toEqual([
      { a0: [0], a1: [0] },
      { a0: [1], a1: [1] },
    ])
    const threads = [member('A1'), member('A2'), member('B1'), member('B2')]
    expect(assigned(threads, setsOf(2), 0)).toEqual([{ a0: [0] }, {}, { a0: [1] }, {}])
  })

  test('promotes a standby, and keeps a task in the process that has its state', () => {
    const survivors = [member('A', { a0: [0], s0: [3] }), member('B', { a0: [1], s0: [2] })]
    expect(assigned(survivors, setsOf(4), 0)).toEqual([{ a0: [0, 3] }, { a0: [1, 2] }])
    const grown = [member('A1', { a0: [0, 1] }), member('B1', { a0: [2, 3] })]
    const added = assigned([...grown, member('B2'), member('A2')], setsOf(4), 0)
    expect(added).toEqual([{ a0: [0] }, { a0: [2] }, { a0: [3] }, { a0: [1] }])
  })

  test('is complete, balanced and moves the fewest active tasks through random changes', () => {
    const prng = new Prng(1)
    let members: Candidate[] = []
    let sets = setsOf()
    for (let round = 0; round < 200; round++) {
      if (round % 10 === 0) sets = setsOf(1 + prng.below(9), 1 + prng.below(9), 1 + prng.below(9))
      const standbys = prng.below(3)
      const before = members.filter(() => prng.chance(0.85))
      before.push(member(`${'ABCD'.charAt(prng.below(4))}${round}`))
      const targets = assignTasks(before, sets, standbys)
      members = before.map((one) => ({ ...one, current: targets.get(one.memberId) ?? new Map() }))

      const all = [...sets].flatMap(([id, { count }]) =>
        Array.from({ length: count }, (_, partition) => `${id}_${partition}`),
      )
      const actives = members.map((one) => copies(one, 'a'))
      expect(actives.flat().sort()).toEqual(all)
      const share = Math.floor(all.length / members.length)
      expect(actives.filter(({ length }) => length < share || length > share + 1)).toEqual([])
      const each = Math.min(standbys, new Set(members.map((one) => one.processId)).size - 1)
      expect(members.flatMap((one) => copies(one, 's')).sort()).toEqual(
        all.flatMap((task) => (task.startsWith('1') ? [] : Array<string>(each).fill(task))),
      )
      const held = members.flatMap((one) => copies(one, '').map((task) => one.processId + task))
      expect(new Set(held).size).toBe(held.length)

      const had = before.map((one) => copies(one, 'a').filter((task) => all.includes(task)))
      const keepable =
        had.reduce((sum, { length }) => sum + Math.min(length, share), 0) +
        Math.min(had.filter(({ length }) => length > share).length, all.length % members.length)
      const kept = actives.flatMap((tasks, at) => tasks.filter((task) => had[at]?.includes(task)))
      expect(kept).toHaveLength(keepable)
    }
  })
})
