// A call that is repeated after a failover succeeds only if its own change has happened.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { correctRetried } from '../../../src/cluster/member/forward/retried-results.ts'
import { SimCluster } from '../../simulator/cluster.ts'

test('a repeated creation does not claim a topic with other settings', () =>
  SimCluster.run({ brokers: 1 }, async (c) => {
    const { member } = c.machine(1).broker
    const before = member.image()
    const wanted = (value: string) => {
      const configs = [{ name: 'retention.ms', value }]
      return [{ name: 't', partitions: 1, replicas: 1, assignments: [], configs }]
    }
    await member.controller.createTopics(wanted('5000'), false)
    const repeat = async (value: string): Promise<unknown> => {
      const result = await member.controller.createTopics(wanted(value), false)
      const images = { before, after: member.image() }
      return correctRetried('createTopics', [wanted(value), false], result, images)
    }
    expect(await repeat('5000')).toMatchObject([{ code: ErrorCode.NONE }])
    expect(await repeat('9000')).toMatchObject([{ code: ErrorCode.TOPIC_ALREADY_EXISTS }])
  }))
