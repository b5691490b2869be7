// The health verdict names transactions that have outlasted their timeout.
import { expect, test } from 'vitest'
import {
  describeReplicasRequest,
  describeReplicasResponse,
} from '../../../src/wire/cluster-admin.ts'
import { world } from './producer.ts'

const DESCRIBE = { request: describeReplicasRequest, response: describeReplicasResponse }

test(
  'every broker names an overdue transaction until its marker is written',
  world({ configs: { 'min.insync.replicas': '3' } }, async (it, c) => {
    const producer = await it.producer(2, 'app', 5000)
    await producer.send(it.topic, 'a')
    const coordinator = await producer.coordinator()
    const down = c.machine((coordinator % 3) + 1)
    const found = async (): Promise<unknown[]> => {
      const verdicts = await Promise.all(c.running.map(({ broker }) => broker.probes.verdict()))
      return verdicts.flatMap(({ problems }) =>
        problems.filter(({ kind }) => kind === 'overdue-transaction'),
      )
    }
    down.kill()
    await c.sleep(10_000)
    expect(await found()).toEqual([])
    await c.sleep(6000)
    const overdue = { count: 1, examples: ['id "app"'] }
    const problem = { ...overdue, broker: coordinator, severity: 'fail' }
    expect(await found()).toMatchObject([problem, problem])
    expect(await c.client.call(coordinator, DESCRIBE, 0, {})).toMatchObject({ overdue })
    await down.start()
    expect(await it.committed()).toEqual([])
    await c.sleep(1000)
    expect(await found()).toEqual([])
  }),
)
