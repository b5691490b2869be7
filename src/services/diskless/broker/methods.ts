// The calls between brokers for diskless topics. Only ReadPack carries records, and it stays within
// a zone.
import type { OffsetAnswer, OffsetQuery } from '../../../broker/policies/routes.ts'
import type { PartitionIdentity } from '../../../log/store/log-host.ts'
import type { PeerMethod } from '../../../peer/calls.ts'
import { peerMethod } from '../../../peer/methods.ts'
import type { Need } from '../core/eras.ts'
import type { Reading, Span } from '../core/pack.ts'
import type { Epochs } from '../../../tier/manifest/departure.ts'
import type { Field } from '../../../wire/schema.ts'
import type { Placed } from '../../../broker/policies/storage.ts'

const TOPIC_ID: Field = ['topicId', 'uuid']
const list = (name: string, ...fields: Field[]): Field => [name, '[]struct', { fields }]
const TICKET: readonly Field[] = [
  ['client', 'int32'],
  ['broker', 'int32'],
  ['stamp', 'int64'],
  ['hasWaited', 'bool'],
  ['epochMax', 'int32'],
]

/** The fields that the placeholders of one call share. */
export interface Origin {
  readonly topicId: string
  /** The version of their Produce requests. */
  readonly version: number
  readonly transactionalId: string | null
}

/** The route by which a batch without a sequence number has come. See route-order.ts. */
export interface Ticket {
  /** A hash that stands for the producer. */
  readonly client: number
  /** The broker that took the batch, and the last metadata version that named it to the client. */
  readonly broker: number
  readonly stamp: number
  /** Whether the batch has waited for those of the client's other routes. */
  readonly hasWaited: boolean
  /** The last leader epoch that may append the batch. */
  readonly epochMax: number
}

/** The outcome of one placeholder. */
export interface Placement extends Placed {
  readonly code: number
  readonly message: string
}

/** Appends one placeholder to each of `indexes` in order, and waits for the write quorums. */
export const APPEND_PLACEHOLDERS: PeerMethod<
  Origin & {
    readonly indexes: readonly number[]
    readonly placeholders: Uint8Array
    /** `at` is a position in `indexes`. An older broker sends none, and ignores them. */
    readonly tickets: readonly { readonly at: number; readonly ticket: Ticket }[]
  },
  { readonly results: readonly Placement[] }
> = peerMethod(
  ['AppendPlaceholders', 200, 'calls'],
  [
    TOPIC_ID,
    ['version', 'int8'],
    ['transactionalId', 'string', { nullFrom: 0 }],
    ['indexes', '[]int32'],
    ['placeholders', 'bytes'],
    [
      'tickets',
      '[]struct',
      {
        tag: 0,
        fields: [
          ['at', 'int32'],
          ['ticket', 'struct', { fields: TICKET }],
        ],
      },
    ],
  ],
  [
    list(
      'results',
      ['baseOffset', 'int64'],
      ['logStartOffset', 'int64', { tag: 0 }],
      ['logAppendTimeMs', 'int64', { tag: 1, default: -1 }],
      ['code', 'int16', { tag: 2 }],
      ['message', 'string', { tag: 3 }],
    ),
  ],
)

/** Reads from the broker that caches a pack for its zone. No bytes mean that it declines. */
export const READ_PACK: PeerMethod<
  Omit<Span, 'pointers'> & Required<Reading>,
  { readonly bytes: Uint8Array }
> = peerMethod(
  ['ReadPack', 201, 'forward'],
  [
    TOPIC_ID,
    ['era', 'int64'],
    ['nonce', 'string'],
    ['isEncrypted', 'bool'],
    ['from', 'int32'],
    ['to', 'int32'],
    ['isArchiving', 'bool'],
  ],
  [['bytes', 'bytes']],
)

const EPOCH: readonly Field[] = [
  ['epoch', 'int32'],
  ['start', 'int64'],
]

/** A leader's report for the collector. */
export interface PartitionNeed extends Need {
  readonly topicId: string
  readonly index: number
  readonly logEnd: number
  readonly logStart: number
  /** The latest epochs. An older broker sends none. */
  readonly epochs: Epochs
  /** The stores of its packs. Each shows the offsets below `doneEnd` as archived or deleted. */
  readonly stores: readonly { readonly name: string; readonly doneEnd: number }[]
}

/** Reports the partitions that a broker leads and can vouch for. */
export const REPORT_NEEDS: PeerMethod<object, { readonly needs: readonly PartitionNeed[] }> =
  peerMethod(
    ['ReportPackNeeds', 202, 'forward'],
    [],
    [
      list(
        'needs',
        TOPIC_ID,
        ['index', 'int32'],
        ['leaderEpoch', 'int32'],
        ['oldestEra', 'int64'],
        ['logEnd', 'int64'],
        list('stores', ['name', 'string'], ['doneEnd', 'int64']),
        ['logStart', 'int64', { tag: 0 }],
        ['epochs', '[]struct', { tag: 1, fields: EPOCH }],
      ),
    ],
  )

/** Passes a client's query on to the leader. */
export const ASK_OFFSET: PeerMethod<OffsetQuery, OffsetAnswer> = peerMethod(
  ['AskOffset', 203, 'calls'],
  [
    ['topic', 'string'],
    ['index', 'int32'],
    ['currentLeaderEpoch', 'int32'],
    ['wanted', 'float64'],
    ['isEpoch', 'bool'],
    ['version', 'int16'],
    ['isCommitted', 'bool'],
  ],
  [
    ['errorCode', 'int16'],
    ['timestamp', 'int64'],
    ['offset', 'int64'],
    ['leaderEpoch', 'int32'],
  ],
)

/** Tells a broker to give a client the real leaders for a while, and to tell `others`. */
export const ROUTE_DIRECTLY: PeerMethod<
  { readonly client: string; readonly others: readonly number[] },
  object
> = peerMethod(
  ['RouteDirectly', 204, 'calls'],
  [
    ['client', 'string'],
    ['others', '[]int32'],
  ],
  [],
)

/** Asks whether a broker holds or has just failed an earlier batch of the same producer. */
export const FIND_PREDECESSOR: PeerMethod<
  { readonly topicId: string; readonly index: number; readonly placeholder: Uint8Array },
  { readonly isFound: boolean }
> = peerMethod(
  ['FindPredecessor', 209, 'calls'],
  [TOPIC_ID, ['index', 'int32'], ['placeholder', 'bytes']],
  [['isFound', 'bool']],
)

/** Has a broker try a store now. */
export const PROBE_STORE: PeerMethod<{ readonly store: string }, { readonly isReached: boolean }> =
  peerMethod(['ProbeStore', 215, 'calls'], [['store', 'string']], [['isReached', 'bool']])

/** A partition for which a client has a route with this stamp. */
export type RouteEnd = PartitionIdentity & Pick<Ticket, 'stamp'>

/** Waits for a client's batches that came by earlier routes. */
export const END_ROUTES: PeerMethod<
  { readonly client: number; readonly ends: readonly RouteEnd[] },
  object
> = peerMethod(
  ['EndRoutes', 216, 'calls'],
  [['client', 'int32'], list('ends', TOPIC_ID, ['index', 'int32'], ['stamp', 'int64'])],
  [],
)
