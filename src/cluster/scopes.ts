// The settings of groups, client metrics subscriptions and client addresses. Like properties, they
// are stored as the settings of a broker id that no client can name: `SCOPE/NAME`. They therefore
// need no record type of their own, and older gateways can still read the bucket snapshots.
import type { ClusterImage, ConfigMap } from './image.ts'

/** A kind of resource that exists for as long as it has a setting. */
export type Scope = 'group' | 'client-metrics' | 'ip'

/** The owner id of a resource's settings in the metadata. */
export const scopedId = (scope: Scope, name: string): string => `${scope}/${name}`

/** Whether an owner id belongs to a scope instead of a broker. */
export const isScopedId = (id: string): boolean => id.includes('/')

/** The settings of one resource. The map keeps its identity until they change. */
export const scopedConfigs = (image: ClusterImage, scope: Scope, name: string): ConfigMap =>
  image.brokerConfigs(scopedId(scope, name))

const sortedNames = new WeakMap<object, Partial<Record<Scope, readonly string[]>>>()

/** The sorted names of a scope. The array keeps its identity until any stored setting changes. */
export function scopedNames({ state }: ClusterImage, scope: Scope): readonly string[] {
  const cached = sortedNames.get(state.brokerConfigs) ?? {}
  sortedNames.set(state.brokerConfigs, cached)
  const prefix = scopedId(scope, '')
  return (cached[scope] ??= [...state.brokerConfigs.keys()]
    .filter((id) => id.startsWith(prefix))
    .map((id) => id.slice(prefix.length))
    .sort())
}
