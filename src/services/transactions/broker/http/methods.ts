// The calls between brokers that run an HTTP transaction.
import type { PeerMethod } from '../../../../peer/calls.ts'
import { peerMethod } from '../../../../peer/methods.ts'
import type { Field } from '../../../../wire/schema.ts'
import type { Transaction, TransactionResult } from '../../ports/transactor.ts'
import type { Session } from '../methods.ts'

/** The offsets of a transaction, with its producer. */
export type Commit = Session & Pick<Transaction, 'group' | 'offsets'>

const PLACE: readonly Field[] = [
  ['topic', 'string'],
  ['partition', 'int32'],
]
const OFFSET: readonly Field[] = [...PLACE, ['offset', 'int64'], ['metadata', 'string']]
const OFFSETS: readonly Field[] = [
  ['group', 'string'],
  ['offsets', '[]struct', { fields: [...OFFSET, ['expected', 'int64']] }],
]
const CONFLICTS: Field = ['conflicts', '[]struct', { fields: OFFSET }]

/** Forwards a transaction to the broker that has its key. */
export const TRANSACT: PeerMethod<Transaction, TransactionResult> = peerMethod(
  ['ForwardTransaction', 95, 'forward'],
  [
    ['key', 'string'],
    ['digest', 'string'],
    ['batches', '[]struct', { fields: [...PLACE, ['batch', 'bytes']] }],
    ...OFFSETS,
  ],
  [
    ['state', 'string'],
    ['ranges', '[]struct', { fields: [...PLACE, ['baseOffset', 'int64'], ['endOffset', 'int64']] }],
    CONFLICTS,
  ],
)

/** Adds offsets to a transaction at the group's coordinator. */
export const COMMIT_IF: PeerMethod<Commit, Pick<TransactionResult, 'conflicts'>> = peerMethod(
  ['CommitOffsetsIf', 96, 'forward'],
  [['transactionalId', 'string'], ['producerId', 'int64'], ['producerEpoch', 'int16'], ...OFFSETS],
  [CONFLICTS],
)
