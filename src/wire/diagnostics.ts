// A broker's report for `stratalog doctor`. It is a tagged field of DescribeReplicas, so an older
// broker omits it instead of closing the connection. Add new fields as tagged fields.
import type { MachineFacts } from '../ports/machine.ts'
import type { Field } from './schema.ts'

/** A test of the internal connection to another broker. */
export interface ConnectionReport {
  readonly to: number
  /** The shortest time of an empty call, or -1 if one failed. */
  readonly roundTripMs: number
  /** The shortest time of a call with `BULK_BYTES`, or -1 if it failed. */
  readonly bulkMs: number
  readonly error: string | null
}

/** The payload that `bulkMs` refers to. */
export const BULK_BYTES = 262_144

/** The facts that only a broker can gather. */
export interface Diagnostics {
  readonly version: string
  /** The broker's wall clock when it received the request, and when it responded. */
  readonly receivedMs: number
  readonly respondedMs: number
  readonly machine: MachineFacts | null
  readonly links: readonly ConnectionReport[]
  /** The topics whose last archive attempt failed on this broker. */
  readonly unarchivableTopics: readonly string[]
  /** The topics that are archived only to the default store, inside the data directory. */
  readonly locallyArchivedTopics: readonly string[]
}

// Sizes are floats, because elastic file systems report more than 2^53 bytes.
const volumeFields: readonly Field[] = [
  ['directory', 'string'],
  ['type', 'string'],
  ['mountPoint', 'string'],
  ['mountOptions', '[]string'],
  ['totalBytes', 'float64'],
  ['freeBytes', 'float64'],
  ['reserveBytes', 'float64'],
  ['freeInodes', 'float64'],
  ['writeError', 'string', { nullFrom: 0 }],
  ['syncMs', 'float64'],
  ['writeBytesPerSecond', 'float64'],
]
const limitFields: readonly Field[] = [
  ['descriptorsMax', 'float64'],
  ['hasFewDescriptors', 'bool'],
  ['memoryBytes', 'float64'],
  ['memoryNeededBytes', 'float64'],
]
const certificateFields: readonly Field[] = [
  ['usedBy', 'string'],
  ['subject', 'string'],
  ['notBeforeMs', 'float64'],
  ['renewAfterMs', 'float64'],
  ['notAfterMs', 'float64'],
]
const machineFields: readonly Field[] = [
  ['volume', 'struct', { fields: volumeFields, nullFrom: 0 }],
  ['limits', 'struct', { fields: limitFields }],
  ['certificates', '[]struct', { fields: certificateFields }],
]
const linkFields: readonly Field[] = [
  ['to', 'int32'],
  ['roundTripMs', 'float64'],
  ['bulkMs', 'float64'],
  ['error', 'string', { nullFrom: 0 }],
]

/** The fields of `Diagnostics`. */
export const diagnosticsFields: readonly Field[] = [
  ['version', 'string'],
  ['receivedMs', 'float64'],
  ['respondedMs', 'float64'],
  ['machine', 'struct', { fields: machineFields, nullFrom: 0 }],
  ['links', '[]struct', { fields: linkFields }],
  ['unarchivableTopics', '[]string'],
  ['locallyArchivedTopics', '[]string'],
]
