// Tests that followers serve the replica id of Kafka's inspection tools.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { Api, fetchBody } from '../broker/requests.ts'
import { decodeBatches } from '../simulator/records.ts'
import { scenario } from './scenario.ts'

test.each([
  [13, { replicaId: -2 }, {}, 0],
  [16, { replicaState: { replicaId: -2, replicaEpoch: -1 } }, {}, 0],
  [13, { replicaId: -2 }, { 'read.quorum': '2' }, 0],
  [13, { replicaId: -1 }, {}, ErrorCode.NOT_LEADER_OR_FOLLOWER],
])('A follower answers Fetch v%i with %j on a topic with %j', (version, id, configs, code) =>
  scenario({ configs }, async (it, cluster) => {
    await it.produce('a')
    await cluster.sleep(1000)
    const body = { ...fetchBody(it.topic, 0, {}), ...id }
    const { responses } = await cluster.client.call(3, Api.fetch, version, body)
    const [data] = responses[0]?.partitions ?? []
    expect(data?.errorCode).toBe(code)
    const values = decodeBatches(data?.records ?? null, 0).records.map(({ value }) => value)
    expect(values).toEqual(code === 0 ? ['a'] : [])
  })(),
)
