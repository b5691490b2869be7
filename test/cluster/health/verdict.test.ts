// Tests the verdict on constructed surveys.
import { describe, expect, it } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { partitionHealth, partitionRisk } from '../../../src/cluster/health/partition-health.ts'
import type { Survey } from '../../../src/cluster/health/survey.ts'
import { brokerReportOf } from '../../../src/cluster/health/survey.ts'
import { brokersBehind, judge, stopRisks } from '../../../src/cluster/health/verdict.ts'
import { lossProbability } from '../../../src/cluster/placement/copysets.ts'
import { rig } from '../decide/fixture.ts'

interface Scene {
  readonly configs?: Record<string, string>
  readonly up?: number[]
  readonly notWhole?: number
  readonly full?: number
  readonly damaged?: number
  readonly isUnrepairable?: boolean
  readonly stage?: string
  /** Broker 3's end. The high watermark moves from 100 to 200 during the survey. */
  readonly end?: number
}

const IDS = [1, 2, 3]

/** Surveys one partition that broker 1 leads on three brokers. */
const surveyOf = async ({
  configs = {},
  up = IDS,
  notWhole,
  full,
  damaged,
  isUnrepairable = false,
  stage = 'open',
  end = 200,
}: Scene): Promise<Survey> => {
  const r = rig(3)
  await r.place(IDS, configs)
  const { topicId } = r.reference()
  const followers = [
    { id: 2, end: 200 },
    { id: 3, end },
  ]
  const common = {
    ...r.reference(),
    stage,
    end: 200,
    followers,
    unarchivedBytes: 0,
    blockage: null,
  }
  const reportOf = (id: number) => {
    const replicas = (highWatermark: number) => [
      { ...common, highWatermark, isWhole: id !== notWhole },
    ]
    const disk = {
      isFull: id === full,
      damaged: id === damaged ? [{ topicId, index: 0, isUnrepairable }] : [],
    }
    return brokerReportOf(replicas(100), { replicas: replicas(200), disk })
  }
  return {
    image: r.image(),
    topics: new Map([
      [topicId, { topicId, ...r.settings.topic(new Map(Object.entries(configs))) }],
    ]),
    reports: new Map(up.map((id) => [id, reportOf(id)])),
    quorum: { leader: 1, voters: IDS, caughtUp: IDS },
  }
}

describe('a partition', () => {
  it.each<[Scene, string, number[]]>([
    [{}, 'healthy', IDS],
    [{ end: 150 }, 'healthy', IDS],
    [{ end: 99 }, 'under-replicated', [3]],
    [{ notWhole: 2 }, 'under-replicated', [2]],
    [{ full: 3 }, 'under-replicated', [3]],
    [{ full: 1 }, 'read-only', [1]],
    [{ full: 3, configs: { 'min.insync.replicas': '3' } }, 'read-only', []],
    [{ damaged: 2 }, 'under-replicated', [2]],
    [{ up: [1, 2] }, 'under-replicated', [3]],
    [{ up: [1] }, 'read-only', []],
    [{ up: [1], stage: 'sealing' }, 'sealing', []],
    [{ up: [1], stage: 'broken' }, 'offline', []],
    [{ up: [1, 2], configs: { 'replication.mode': 'strong' } }, 'read-only', [3]],
    [{ up: [2, 3] }, 'offline', []],
    [{ configs: { 'replication.mode': 'strong' } }, 'healthy', IDS],
    [{ configs: { 'min.insync.replicas': '3' } }, 'healthy', []],
    [{ configs: { 'min.insync.replicas': '4' } }, 'read-only', []],
  ])('with %j is %s and can spare one of %j', async (scene, state, spare) => {
    const health = must(partitionHealth(await surveyOf(scene))[0], 'The survey has a partition')
    expect(health.state).toBe(state)
    expect(IDS.filter((id) => partitionRisk(health, [id]) === null)).toEqual(spare)
  })

  it('needs the members of an unsettled change for its failover', async () => {
    const health = must(partitionHealth(await surveyOf({}))[0], 'The survey has a partition')
    const unsettled = { copyset: [1], quorum: { write: 1, seal: 1 } }
    expect(
      partitionRisk({ ...health, partition: { ...health.partition, unsettled } }, [1]),
    ).toContain('failover needs 1')
  })
})

describe('judge()', () => {
  const UNDER = '1 partition(s) are under-replicated'
  it.each<[Scene, string[], number[]]>([
    [{}, [], []],
    [{ full: 3 }, ['broker 3 has a full disk', UNDER], [3]],
    [{ damaged: 2 }, ['broker 2 has 1 damaged replica(s)', UNDER], [2]],
    [
      { damaged: 2, isUnrepairable: true },
      ['broker 2 has 1 damaged replica(s) that it cannot repair', UNDER],
      [2],
    ],
    [{ notWhole: 2 }, [UNDER, 'broker 2 has 1 incomplete replica(s)'], [2]],
    [
      { up: [2, 3] },
      ['broker 1 is down', '1 partition(s) are offline', 'voter 1 is down or behind'],
      [1],
    ],
  ])('finds in %j the problems %j', async (scene, texts, behind) => {
    const verdict = judge(await surveyOf(scene))
    expect(verdict.problems.map(({ text }) => text)).toEqual(texts)
    expect(verdict.isHealthy).toBe(texts.length === 0)
    expect(brokersBehind(verdict)).toEqual(behind)
  })

  it('lets /stopz pass only if maintenance-check does', async () => {
    const faults = (['notWhole', 'full', 'damaged'] as const).flatMap((name) =>
      IDS.map((id): Scene => ({ [name]: id })),
    )
    const scenes = [
      {},
      { end: 99 },
      { up: [1, 2] },
      { up: [2, 3] },
      { stage: 'sealing' },
      ...faults,
    ]
    for (const scene of scenes.flatMap((a) => scenes.map((b): Scene => ({ ...a, ...b })))) {
      const verdict = judge(await surveyOf(scene))
      // A leader that is stuck or down may stop: that cannot make its partition worse.
      if (verdict.partitions[0]?.report?.stage !== 'open') continue
      for (const id of IDS.filter((own) => brokersBehind(verdict).every((one) => one === own)))
        expect([scene, stopRisks(verdict, [id])]).toEqual([scene, { quorum: null, partitions: [] }])
    }
  })

  it('warns of replicas in one rack only while another rack could take one', async () => {
    const r = rig(0)
    for (const [at, rack] of ['a', 'a', 'b', 'c'].entries()) await r.start(at + 1, { rack })
    await r.place(IDS)
    const sound = {
      disk: { isFull: false, damaged: [] },
      replica: () => ({ stage: 'open', isWhole: true, lagging: [] }),
    }
    const verdict = async () =>
      judge({
        ...(await surveyOf({})),
        image: r.image(),
        reports: new Map([...IDS, 4].map((id) => [id, sound])),
      })
    expect(await verdict()).toMatchObject({
      isHealthy: true,
      problems: [{ kind: 'placement', severity: 'warn', examples: ['t-0'] }],
    })
    await r.controller.drainBroker(4, true)
    expect((await verdict()).problems).toEqual([])
  })

  it('waits for the candidates of a vacant seat', async () => {
    const quorum = { leader: 1, voters: [1, 3], caughtUp: [1, 3] }
    expect(brokersBehind(judge({ ...(await surveyOf({})), quorum }))).toEqual([2])
  })
})

const quorumRisk = (survey: Survey, stopping: number[]): string | null =>
  stopRisks(judge(survey), stopping).quorum

it('the metadata quorum needs a majority of voters that respond and have caught up', async () => {
  const survey = await surveyOf({})
  expect(quorumRisk(survey, [1])).toBeNull()
  expect(quorumRisk(await surveyOf({ up: [1, 2] }), [1])).toContain('1 would remain')
  expect(
    quorumRisk({ ...survey, quorum: { leader: 1, voters: IDS, caughtUp: [1, 2] } }, [2]),
  ).toContain('needs 2')
  expect(quorumRisk({ ...survey, quorum: null }, [])).toContain('no leader')
})

it('lossProbability() matches the copysets paper', () => {
  expect(lossProbability([3, 3, 3, 3, 3, 3], { brokers: 9, failures: 3 })).toBeCloseTo(6 / 84, 9)
  expect(lossProbability([3], { brokers: 3, failures: 2 })).toBe(0)
  expect(lossProbability([1, 1, 1], { brokers: 3, failures: 1 })).toBeCloseTo(1, 9)
})
