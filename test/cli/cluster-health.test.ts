// Tests the verdicts of `cluster status` and `cluster maintenance-check` on constructed surveys.
import { describe, expect, it } from 'vitest'
import { must } from '../../src/base/assert.ts'
import type { Reports, Survey } from '../../src/cli/client/cluster.ts'
import { replicaKey } from '../../src/cli/client/cluster.ts'
import {
  lossProbability,
  partitionHealth,
  partitionRisk,
  quorumRisk,
} from '../../src/cli/commands/cluster/health.ts'
import { rig } from '../cluster/decide/rig.ts'

interface Scene {
  readonly configs?: Record<string, string>
  readonly up?: number[]
  readonly notWhole?: number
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
  const reports = (highWatermark: number): Reports =>
    new Map(
      up.map((id) => [
        id,
        new Map([[replicaKey(topicId, 0), { ...common, highWatermark, isWhole: id !== notWhole }]]),
      ]),
    )
  return {
    image: r.image(),
    topics: new Map([
      [topicId, { topicId, ...r.settings.topic(new Map(Object.entries(configs))) }],
    ]),
    earlier: reports(100),
    reports: reports(200),
    quorum: { leader: 1, voters: IDS, caughtUp: IDS },
  }
}

describe('a partition', () => {
  it.each<[Scene, string, number[]]>([
    [{}, 'healthy', IDS],
    [{ end: 150 }, 'healthy', IDS],
    [{ end: 99 }, 'under-replicated', [3]],
    [{ notWhole: 2 }, 'under-replicated', [2]],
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
