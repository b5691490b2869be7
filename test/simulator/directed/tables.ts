// A scenario in which the deletion of a table cannot reach the broker that serves it.
import { strictEqual } from 'node:assert'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { Api } from '../../broker/requests.ts'
import { SimTable } from '../../services/tables/broker/support.ts'
import { SimCluster } from '../cluster.ts'
import type { Scenarios } from './support.ts'

/** The scenarios by title. */
export const TABLE_SCENARIOS: Scenarios = {
  'A table that a cut-off broker serves is not deleted': () =>
    SimCluster.run({}, async (cluster) => {
      const { member } = cluster.machine(1).broker
      const controller = member.controllerId
      const holder = (controller % 3) + 1
      const table = await SimTable.create(cluster, { replicas: [[holder]] })
      await table.put('key', 'value')
      cluster.isolate([holder])
      const request = { topicNames: ['table'], timeoutMs: 10_000 }
      const { responses } = await cluster.client.call(controller, Api.deleteTopics, 5, request)
      strictEqual(responses[0]?.errorCode, ErrorCode.NOT_ENOUGH_REPLICAS)
      cluster.heal()
      await cluster.sleep(10_000)
      strictEqual(await table.get('key'), 'value')
    }),
}
