// VerifyReplicas, one of Stratalog's own APIs. It starts a scrub of one broker and polls its
// progress. cluster-admin.ts describes the conventions of these APIs.
import type { Field, Schema } from './schema.ts'

/** Starts a scrub if `scrubId` is -1. Otherwise polls one, which keeps it running. */
export interface VerifyReplicasRequest {
  readonly scrubId: number
  /** Null for all files of the broker. */
  readonly topic: string | null
}

/** A damaged file, or replicas that differ. */
export interface ScrubFinding {
  /** The broker that has the damage, or -1 if no majority tells which one it is. */
  readonly broker: number
  /** Empty and -1 for a file that belongs to no partition. */
  readonly topic: string
  readonly partition: number
  /** Relative to the data directory. Empty if the finding concerns the whole replica. */
  readonly path: string
  /** `found`, `repairing`, `repaired` or `unrepairable`. */
  readonly state: string
  readonly reason: string
}

/** Work that a scrub had to leave out. */
export interface ScrubOmission {
  readonly topic: string
  readonly partition: number
  readonly reason: string
}

/** The progress of a scrub. The lists are empty until it is done, and may be cut short. */
export interface VerifyReplicasResponse {
  readonly errorCode: number
  readonly errorMessage: string | null
  readonly scrubId: number
  readonly isDone: boolean
  readonly replicas: number
  readonly replicasDone: number
  readonly bytesRead: number
  readonly findings: readonly ScrubFinding[]
  readonly omissions: readonly ScrubOmission[]
}

const VERIFY_REPLICAS = { key: 1004, min: 0, max: 0, flexibleFrom: 0 }

const omissionFields: readonly Field[] = [
  ['topic', 'string'],
  ['partition', 'int32'],
  ['reason', 'string'],
]
const findingFields: readonly Field[] = [
  ...omissionFields,
  ['broker', 'int32'],
  ['path', 'string'],
  ['state', 'string'],
]

/** VerifyReplicasRequest, version 0. */
export const verifyReplicasRequest: Schema<VerifyReplicasRequest> = {
  name: 'VerifyReplicasRequest',
  ...VERIFY_REPLICAS,
  fields: [
    ['scrubId', 'int32', { default: -1 }],
    ['topic', 'string', { nullFrom: 0, default: null }],
  ],
}

/** VerifyReplicasResponse, version 0. */
export const verifyReplicasResponse: Schema<VerifyReplicasResponse> = {
  name: 'VerifyReplicasResponse',
  ...VERIFY_REPLICAS,
  fields: [
    ['errorCode', 'int16'],
    ['errorMessage', 'string', { nullFrom: 0, default: null }],
    ['scrubId', 'int32'],
    ['isDone', 'bool'],
    ['replicas', 'int32'],
    ['replicasDone', 'int32'],
    ['bytesRead', 'int64'],
    ['findings', '[]struct', { fields: findingFields }],
    ['omissions', '[]struct', { fields: omissionFields }],
  ],
}
