// Client quotas as the metadata stores them (KIP-13, KIP-55, KIP-124).

/** The enforced quotas and their names in Kafka's protocol. */
export const QUOTA_KEYS = {
  produce: 'producer_byte_rate',
  fetch: 'consumer_byte_rate',
  request: 'request_percentage',
} as const

/** The only quota of an IP address: new connections per second (KIP-612). */
export const CONNECTION_RATE = 'connection_creation_rate'

/** A metered resource: bytes produced, bytes fetched, or milliseconds spent on requests. */
export type QuotaKind = keyof typeof QUOTA_KEYS

/** The clients that a quota covers. Null is the default for all names. One field may be absent. */
export interface QuotaEntity {
  readonly user?: string | null
  readonly clientId?: string | null
}

/** The limit of one entity for one of QUOTA_KEYS. */
export interface Quota {
  readonly entity: QuotaEntity
  readonly key: string
  readonly value: number
}

/** Returns a string that is equal for equal entities, and only for those. */
const entityKey = ({ user, clientId }: QuotaEntity): string => JSON.stringify({ user, clientId })

/** Sorts the components of an entity as Kafka lists them: the client id before the user. */
export const sortedEntity = <Part extends { readonly entityType?: string | undefined }>(
  parts: readonly Part[],
): Part[] => parts.toSorted((a, b) => ((a.entityType ?? '') < (b.entityType ?? '') ? -1 : 1))

/** Identifies a quota in the metadata. */
export const quotaKey = ({ entity, key }: Omit<Quota, 'value'>): string => entityKey(entity) + key
