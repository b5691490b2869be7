// Idempotent produce over HTTP. The log deduplicates by producer id, epoch and sequence (KIP-98),
// and that state survives leader changes. The gateway hashes the client's identifier into a
// producer id, so it needs no state of its own.
//
// - `Idempotency-Key` identifies one request to a topic. Its records form one batch per partition
//   from a single-use producer, at epoch 0 and sequence 0. A retry gets the original offsets. The
//   gateway reads the original back and rejects the retry if the records differ.
// - `Producer-Id`, `Producer-Epoch` and `Producer-Seq` number requests, as in the Durable Streams
//   protocol, but the log numbers records. The first record is therefore appended alone at the
//   request's sequence, which detects gaps, duplicates and stale epochs. The rest follow in a batch
//   keyed by id, epoch and sequence. After a failure between the two, the client's retry appends
//   the rest. Both are compared with their originals. Clients must await each response, or two
//   requests may interleave.
//
// A producer id is 2^52 plus 52 bits of a SHA-256, whereas brokers allocate ids from 0. The log
// remembers a producer's last five requests. It evicts the producer after an idle period of
// `producer.id.expiration.ms` (one day), or after 10,000 newer producers. An unknown producer may
// start at any sequence, except for a few seconds after a failover or a rejected earlier request.
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError } from '../../src/base/errors.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import { UNCOMMITTED } from '../../src/ports/upstream.ts'
import type { Appended, AppendPlace, Place, TopicInfo, Upstream } from '../../src/ports/upstream.ts'
import { BatchWriter } from '../../src/record/batch-writer.ts'
import { compareBatch } from '../../src/record/compare.ts'
import { producerIdFrom } from '../../src/record/named-producers.ts'
import type { SectionSource } from '../../src/record/section.ts'
import { ProblemError, badRequest } from '../problems.ts'
import { parseUnsigned } from '../query.ts'
import type { Records } from './records.ts'

/** Maximum length of an Idempotency-Key or Producer-Id. */
const NAME_LENGTH_MAX = 256
const EPOCH_MAX = 0x7fff
const SEQUENCE_MAX = 0x7fffffff

/** The identity by which a request is deduplicated. */
export type Idempotency =
  | { readonly kind: 'key'; readonly name: string }
  | {
      readonly kind: 'producer'
      readonly name: string
      readonly epoch: number
      readonly seq: number
    }

/** Parses the idempotency headers. Returns null without them. Throws a 400 problem if invalid. */
export function parseIdempotency(header: (name: string) => string | undefined): Idempotency | null {
  const key = header('idempotency-key')
  const id = header('producer-id')
  const epoch = header('producer-epoch')
  const seq = header('producer-seq')
  if (id === undefined && epoch === undefined && seq === undefined) {
    return key === undefined ? null : { kind: 'key', name: checkedName('Idempotency-Key', key) }
  }
  if (key !== undefined) throw badRequest('Send an Idempotency-Key or a Producer-Id, not both.')
  if (id === undefined || epoch === undefined || seq === undefined) {
    throw badRequest('Producer-Id, Producer-Epoch and Producer-Seq must be sent together.')
  }
  return {
    kind: 'producer',
    name: checkedName('Producer-Id', id),
    epoch: checkedNumber('Producer-Epoch', epoch, EPOCH_MAX),
    seq: checkedNumber('Producer-Seq', seq, SEQUENCE_MAX),
  }
}

function checkedName(header: string, name: string): string {
  if (name.length > 0 && name.length <= NAME_LENGTH_MAX) return name
  throw badRequest(`${header} must have 1 to ${NAME_LENGTH_MAX} characters.`)
}

function checkedNumber(header: string, text: string, max: number): number {
  const value = parseUnsigned(text)
  if (value !== null && value <= max) return value
  throw badRequest(`${header} must be an integer from 0 to ${max}.`)
}

/** The ports that an idempotent append uses. */
export interface OnceDeps extends SectionSource {
  readonly upstream: Pick<Upstream, 'append' | 'read'>
  readonly crypto: Pick<Crypto, 'crc32c' | 'sha256'>
}

/** The destination of an idempotent append. */
export interface OnceTarget {
  readonly to: AppendPlace
  /** Unlike the topic's name, its ids are never reused. The retry id is the same in a mirror. */
  readonly topic: Pick<TopicInfo, 'id' | 'retryId'>
  readonly batchBytesMax: number
}

/** Appends `records` unless an earlier request did. Returns one result per batch. */
export async function appendOnce(
  deps: OnceDeps,
  target: OnceTarget,
  idempotency: Idempotency,
  records: Records,
): Promise<Appended[]> {
  const { to, topic, batchBytesMax } = target
  const topicId = topic.retryId ?? topic.id
  const deriveId = (...names: string[]): number =>
    producerIdOf(deps.crypto, [idempotency.kind, topicId, idempotency.name, ...names])
  const batch = new BatchWriter(deps.crypto)
  if (idempotency.kind === 'key') {
    fillWhole(batch, records, 0, batchBytesMax)
    return [await appendKeyed(deps, to, batch, deriveId())]
  }
  const { epoch, seq } = idempotency
  // A size limit of 0 admits exactly one record, which carries the request's sequence.
  const rest = records.fill(batch, 0, 0)
  const first = batch.finish({ producerId: deriveId(), producerEpoch: epoch, baseSequence: seq })
  if (rest === records.end) return [await appendCompared(deps, to, first, sequenceReused)]
  const others = new BatchWriter(deps.crypto)
  fillWhole(others, records, rest, batchBytesMax)
  const appended = await appendCompared(deps, to, first, sequenceReused)
  const restId = deriveId(String(epoch), String(seq))
  return [appended, await appendKeyed(deps, to, others, restId)]
}

/** Appends the batch of a single-use producer. Throws a 422 problem if its key was reused. */
async function appendKeyed(
  deps: OnceDeps,
  to: AppendPlace,
  batch: BatchWriter,
  producerId: number,
): Promise<Appended> {
  const bytes = batch.finish({ producerId, producerEpoch: 0, baseSequence: 0 })
  try {
    return await appendCompared(deps, to, bytes, keyReused)
  } catch (error) {
    // A sequence error means that the original had a different number of records.
    const isReused =
      error instanceof KafkaError && error.code === ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    throw isReused ? keyReused() : error
  }
}

/** Appends a batch. Throws `reused` if the log takes it for a duplicate of other records. */
async function appendCompared(
  deps: OnceDeps,
  to: AppendPlace,
  bytes: Uint8Array,
  reused: () => ProblemError,
): Promise<Appended> {
  const appended = await deps.upstream.append(to, bytes)
  if (appended.isDuplicate && !(await matchesOriginal(deps, to, appended.baseOffset, bytes))) {
    throw reused()
  }
  return appended
}

/** Whether the records still stored at `baseOffset` match those in `bytes`. */
async function matchesOriginal(
  deps: OnceDeps,
  from: Place,
  baseOffset: number,
  bytes: Uint8Array,
): Promise<boolean> {
  try {
    const request = { from: baseOffset, bytesMax: 1, waitMs: 0 }
    // The original may lie behind another producer's open transaction.
    const found = await deps.upstream.read(from, request, UNCOMMITTED)
    try {
      return compareBatch(found.parts, baseOffset, bytes, deps) !== 'different'
    } finally {
      found.release()
    }
  } catch (error) {
    if (error instanceof KafkaError && error.code === ErrorCode.OFFSET_OUT_OF_RANGE) return true
    throw error
  }
}

/** Throws a 413 problem unless `records` fit in one batch, as an idempotent request requires. */
export const checkFitsOneBatch = (
  { crypto }: Pick<OnceDeps, 'crypto'>,
  records: Records,
  batchBytesMax: number,
): void => fillWhole(new BatchWriter(crypto), records, 0, batchBytesMax)

/** Adds all records from the cursor `at`. Throws a 413 problem unless they fit. */
export function fillWhole(
  batch: BatchWriter,
  records: Records,
  at: number,
  batchBytesMax: number,
): void {
  if (records.fill(batch, at, batchBytesMax) === records.end) return
  throw new ProblemError({
    status: 413,
    type: 'too-large',
    title: 'Too large',
    detail: `The records for one partition must fit in one batch of ${batchBytesMax} bytes.`,
    extensions: { bytesMax: batchBytesMax },
  })
}

const keyReused = (): ProblemError =>
  new ProblemError({
    status: 422,
    type: 'key-reused',
    title: 'Idempotency key reused',
    detail: 'The key was first sent with different records: use a new key for new records.',
  })

const sequenceReused = (): ProblemError =>
  new ProblemError({
    status: 422,
    type: 'key-reused',
    title: 'Sequence number reused',
    detail: 'The Producer-Seq was first sent with different records: use the next one.',
  })

/** Hashes a client's identifiers into a producer id. */
const producerIdOf = (crypto: Pick<Crypto, 'sha256'>, names: readonly string[]): number =>
  producerIdFrom(crypto.sha256(new TextEncoder().encode(JSON.stringify(names))))
