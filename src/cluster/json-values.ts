// Stores JSON in the metadata, as the settings of broker ids that no client can name. Such an id is
// an owner. A release that does not know an owner still replicates and snapshots its values.
import type { ClusterImage, ConfigMap } from './image.ts'
import type { MetadataRecord } from './records.ts'

const parsed = new WeakMap<ConfigMap, ReadonlyMap<string, unknown>>()

/** The values of an owner by name. They are parsed once for each change. */
export function valuesOf<T>(image: ClusterImage, owner: string): ReadonlyMap<string, T> {
  const configs = image.brokerConfigs(owner)
  let values = parsed.get(configs)
  if (values === undefined) {
    values = new Map(Array.from(configs, ([name, text]) => [name, JSON.parse(text) as unknown]))
    parsed.set(configs, values)
  }
  return values as ReadonlyMap<string, T>
}

/** The ids of the topics whose owner with this prefix is among `owners`. */
export const topicsAmong = (owners: readonly string[], prefix: string): string[] =>
  owners.flatMap((owner) => (owner.startsWith(prefix) ? owner.substring(prefix.length) : []))

/** Stores `value`, or removes it if it is null. */
export const valueRecord = (ownerId: string, name: string, value: unknown): MetadataRecord => ({
  kind: 'config',
  owner: 'broker',
  ownerId,
  name,
  value: value === null ? null : JSON.stringify(value),
})
