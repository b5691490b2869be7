// Encodes the keys and values of `__transaction_state` in Kafka's format, so that Kafka's tools can
// read them. Both start with their version. Values are written as version 1. Keys of another
// version are skipped, as Kafka does after a downgrade.
import { FormatError } from '../../../base/errors.ts'
import { Reader } from '../../../base/reader.ts'
import { Writer } from '../../../base/writer.ts'
import type { KeyValue } from '../../../coordinator/batches.ts'
import { decode, encode } from '../../../wire/codec.ts'
import {
  transactionLogKey,
  transactionLogValue,
} from '../../../wire/messages/internal/transaction-log.ts'
import type { Input, Schema } from '../../../wire/schema.ts'
import { STATUSES, topicsOf, type Transaction } from './state.ts'

function versioned<T>(schema: Schema<T>, value: Input<T>): Uint8Array {
  const writer = new Writer(64)
  writer.int16(schema.max)
  encode(schema, schema.max, value, writer)
  return writer.bytes()
}

/** Encodes the state of an id, or a tombstone for null. */
export function encodeRecord(transactionalId: string, state: Transaction | null): KeyValue {
  const key = versioned(transactionLogKey, { transactionalId })
  if (state === null) return { key, value: null }
  const topics = topicsOf(state).map((one) => ({ topic: one.topic, partitionIds: one.partitions }))
  const value = versioned(transactionLogValue, {
    producerId: state.producerId,
    previousProducerId: state.previousProducerId,
    nextProducerId: state.nextProducerId,
    producerEpoch: state.producerEpoch,
    transactionTimeoutMs: state.timeoutMs,
    transactionStatus: STATUSES.indexOf(state.status),
    transactionPartitions: state.status === 'Empty' ? null : topics,
    transactionLastUpdateTimestampMs: state.updatedMs,
    transactionStartTimestampMs: state.startedMs,
    clientTransactionVersion: state.version,
  })
  return { key, value }
}

/** Decodes a record, or returns null for an unknown key. Throws FormatError if it is malformed. */
export function decodeRecord({
  key,
  value,
}: KeyValue): { readonly transactionalId: string; readonly state: Transaction | null } | null {
  const keyReader = new Reader(key)
  if (keyReader.int16() !== transactionLogKey.max) return null
  const { transactionalId } = decode(transactionLogKey, transactionLogKey.max, keyReader)
  if (value === null) return { transactionalId, state: null }
  const reader = new Reader(value)
  const version = reader.int16()
  if (version < 0 || version > transactionLogValue.max) {
    throw new FormatError(`A transaction record has the unknown version ${version}`)
  }
  const stored = decode(transactionLogValue, version, reader)
  const status = STATUSES[stored.transactionStatus]
  if (status === undefined) throw new FormatError('A transaction record has an unknown state')
  const topics = stored.transactionPartitions ?? []
  const state: Transaction = {
    status,
    producerId: stored.producerId,
    producerEpoch: stored.producerEpoch,
    previousProducerId: stored.previousProducerId,
    nextProducerId: stored.nextProducerId,
    timeoutMs: stored.transactionTimeoutMs,
    partitions: new Map(topics.map(({ topic, partitionIds }) => [topic, new Set(partitionIds)])),
    startedMs: stored.transactionStartTimestampMs,
    updatedMs: stored.transactionLastUpdateTimestampMs,
    version: stored.clientTransactionVersion,
  }
  return { transactionalId, state }
}
