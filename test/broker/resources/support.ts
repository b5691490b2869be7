// Requests for the settings of groups, subscriptions and loggers.
import type { Input } from '../../../src/wire/schema.ts'
import type { SimClient } from '../../simulator/client.ts'
import type { Caller, Pair } from '../fixture.ts'
import { Api } from '../requests.ts'

/** Kafka's resource types. */
export const [LOGGER, SUBSCRIPTION, GROUP] = [8, 16, 32]

/** Sends all requests of a simulated client to one broker. */
export const via = (client: SimClient, broker = 1): Caller => ({
  call: <Q, R>(api: Pair<Q, R>, version: number, body: Input<Q>) =>
    client.call(broker, api, version, body),
})

/** Sets values, deletes those that are null, and returns the error code. */
export async function alter(
  client: Caller,
  [resourceType, resourceName]: readonly [number, string],
  values: Readonly<Record<string, string | null>>,
  { validateOnly = false, operation = 0 } = {},
): Promise<number | undefined> {
  const configs = Object.entries(values).map(([name, value]) => {
    return { name, value, configOperation: value === null ? 1 : operation }
  })
  const resources = [{ resourceType, resourceName, configs }]
  const { responses } = await client.call(Api.incrementalAlterConfigs, 1, {
    resources,
    validateOnly,
  })
  return responses[0]?.errorCode
}

/** Returns each setting as `VALUE from SOURCE`. */
export async function described(
  client: Caller,
  [resourceType, resourceName]: readonly [number, string],
): Promise<Record<string, string>> {
  const resources = [{ resourceType, resourceName, configurationKeys: null }]
  const { results } = await client.call(Api.describeConfigs, 4, { resources })
  const configs = results[0]?.configs ?? []
  return Object.fromEntries(configs.map((c) => [c.name, `${c.value} from ${c.configSource}`]))
}

/** Lists the names of one resource type. */
export async function listed(client: Caller, type: number): Promise<string[]> {
  const response = await client.call(Api.listConfigResources, 1, { resourceTypes: [type] })
  return response.configResources.map(({ resourceName }) => resourceName)
}

/** Sets or removes the connection rate of an address, and returns the error code. */
export async function limit(
  client: Caller,
  entityName: string | null,
  value: number | null,
  key = 'connection_creation_rate',
): Promise<number | undefined> {
  const ops = [{ key, value: value ?? 0, remove: value === null }]
  const entries = [{ entity: [{ entityType: 'ip', entityName }], ops }]
  return (await client.call(Api.alterClientQuotas, 1, { entries })).entries[0]?.errorCode
}
