// Shared steps of the directed scenarios. A scenario is a plain function, so that a test can run it
// on the real code and the simulator lane on a mutant.
import { ResourceType } from '../../../src/cluster/decide/configs.ts'
import { Api } from '../../broker/requests.ts'
import { succeeded } from '../client.ts'
import type { SimCluster } from '../cluster.ts'

/** Scenarios by the sentence that each proves. */
export type Scenarios = Readonly<Record<string, () => Promise<void>>>

/** Sets the settings of a topic, or of all brokers if `topic` is empty. Null deletes one. */
export function alter(
  { client }: SimCluster,
  topic: string,
  values: Readonly<Record<string, string | null>>,
): Promise<unknown> {
  const configs = Object.entries(values).map(([name, value]) => ({
    name,
    value,
    configOperation: value === null ? 1 : 0,
  }))
  const resourceType = topic === '' ? ResourceType.BROKER : ResourceType.TOPIC
  const body = { resources: [{ resourceType, resourceName: topic, configs }] }
  return client.retry(async () => {
    const { responses } = await client.call(
      client.anyBroker(),
      Api.incrementalAlterConfigs,
      1,
      body,
    )
    return succeeded(responses[0])
  })
}
