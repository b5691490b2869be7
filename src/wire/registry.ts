// Looks up Kafka APIs by key and selects their header versions. The registry lists everything the
// codec supports. The broker's handlers decide which APIs and versions are actually served.
import { assert } from '../base/assert.ts'
import { ownMessages } from './cluster-admin.ts'
import { allMessages } from './messages/all.ts'
import type { Schema } from './schema.ts'

/** The schemas and version range of one broker API. */
export interface Api {
  readonly key: number
  readonly name: string
  readonly request: Schema<unknown>
  readonly response: Schema<unknown>
  /** First version that can be decoded, inclusive. */
  readonly min: number
  /** Last version that can be decoded, inclusive. */
  readonly max: number
  /** The minimum version reported in ApiVersions. It is below `min` only for Produce. */
  readonly advertisedMin: number
  /** First version with tagged fields and header v2; null where there is none. */
  readonly flexibleFrom: number | null
}

const PRODUCE_KEY = 0
const API_VERSIONS_KEY = 18

const byKey: (Api | undefined)[] = []

for (const [name, request, response] of [...allMessages, ...ownMessages]) {
  const { key, min, max, flexibleFrom } = request
  assert(key !== null, 'A request has no API key')
  // librdkafka disables compression unless the Produce range starts at 0 (KAFKA-18659). Versions 0
  // to 2 are therefore advertised, although they are rejected.
  const advertisedMin = key === PRODUCE_KEY ? 0 : min
  byKey[key] = { key, name, request, response, min, max, advertisedMin, flexibleFrom }
}

/** Returns the broker API with this key, or undefined if there is none. */
export const apiOf = (key: number): Api | undefined => byKey[key]

/** Returns 2 if the request header has tagged fields, otherwise 1. Kafka 4.0 removed version 0. */
export const requestHeaderVersion = (api: Api, version: number): 1 | 2 =>
  api.flexibleFrom !== null && version >= api.flexibleFrom ? 2 : 1

/**
 * Returns 1 if the response header has tagged fields, otherwise 0. ApiVersions always uses 0,
 * because the client parses it before it knows the broker's versions (KIP-511).
 */
export const responseHeaderVersion = (api: Api, version: number): 0 | 1 =>
  api.key !== API_VERSIONS_KEY && api.flexibleFrom !== null && version >= api.flexibleFrom ? 1 : 0
