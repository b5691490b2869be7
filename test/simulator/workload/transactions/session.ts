// One transactional producer on the wire, from its first InitProducerId until it is fenced. It
// speaks transaction version 1 or 2 (KIP-890), and may change that with each epoch bump.
//
// A second connection repeats some requests later, as a slow network does. Version 1 cannot tell
// a late request from one of the next transaction. It therefore repeats only acknowledged batches,
// and bumps its epoch after any request that may still arrive.
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import { KafkaError, OperatingError, asError } from '../../../../src/base/errors.ts'
import type { EndTxnResponse } from '../../../../src/wire/messages/26-end-txn.ts'
import { Api, produceBody } from '../../../broker/requests.ts'
import type { Completion, Send } from '../../../history/history.ts'
import { Violation } from '../../../support/violation.ts'
import { type SimClient, isRetriable, succeeded } from '../../client.ts'
import { pick } from '../../plan.ts'
import { type TextRecord, encodeBatch } from '../../records.ts'
import {
  type Destination,
  Router,
  type Surroundings,
  type Target,
  hasCode,
  sleep,
} from './surroundings.ts'

const REPEATED_SHARE = 0.03

/** Whether a broker has refused a request because its transaction or its producer has ended. */
export const isRefusal = (error: unknown): boolean =>
  hasCode(
    error,
    ErrorCode.PRODUCER_FENCED,
    ErrorCode.INVALID_PRODUCER_EPOCH,
    ErrorCode.INVALID_PRODUCER_ID_MAPPING,
    ErrorCode.INVALID_TXN_STATE,
    ErrorCode.TRANSACTION_ABORTABLE,
  )

/** A transactional id, which the sessions of one application share. */
export interface Identity {
  readonly key: string
  readonly keyType: 1
  /** Whether a second session or a late InitProducerId may fence the current session. */
  isContested: boolean
}

/** A consumer group. */
export interface Group {
  readonly key: string
  readonly keyType: 0
}

/** The records of one batch. */
export type Batch = readonly (TextRecord & { readonly send: Completion<Send> })[]

type Request<T = unknown> = (broker: number, client: SimClient) => Promise<T>

/** A producer. Its methods retry, and throw the error of a refusal. */
export class Session {
  readonly name: string
  readonly identity: Identity
  readonly timeoutMs: number
  readonly router: Router
  version: 1 | 2 = 2
  /** Whether `init` must precede the next transaction. */
  needsInit = true
  readonly #stage: Surroundings
  #producerId = -1
  #producerEpoch = -1
  readonly #sequences = new Map<Target, number>()

  constructor(stage: Surroundings, identity: Identity, name: string) {
    this.#stage = stage
    this.name = name
    this.identity = identity
    this.timeoutMs = Math.ceil(stage.timeoutMsMax * pick(stage.prng, [0.25, 0.5, 1]))
    this.router = new Router(stage)
  }

  /** Fences earlier sessions. Later calls bump the epoch, unless it is fenced itself (KIP-360). */
  async init(): Promise<void> {
    const { history, prng } = this.#stage
    const { identity } = this
    const init =
      this.#producerId < 0 ? history.invoke(this.name, identity.key, { kind: 'init' }) : null
    const body = { ...this.#producer, transactionTimeoutMs: this.timeoutMs }
    const response = await this.router.retry(identity, async (broker) => {
      const sent = this.router.client.call(broker, Api.initProducerId, 4, body)
      return succeeded(await noticingLoss(sent, () => (identity.isContested = true)))
    })
    init?.ok()
    this.#adopt(response)
    this.version = prng.chance(0.6) ? 2 : 1
    this.needsInit = false
  }

  /** Adds partitions to the transaction. In version 2 their leaders do that. */
  async add(targets: readonly Target[]): Promise<void> {
    if (this.version === 2) return
    const names = [...new Set(targets.map(({ topic }) => topic.name))]
    const body = {
      v3AndBelowTransactionalId: this.identity.key,
      v3AndBelowProducerId: this.#producerId,
      v3AndBelowProducerEpoch: this.#producerEpoch,
      v3AndBelowTopics: names.map((name) => ({
        name,
        partitions: targets.filter(({ topic }) => topic.name === name).map(({ index }) => index),
      })),
    }
    await this.#send(this.identity, async (broker, client) => {
      const response = await client.call(broker, Api.addPartitionsToTxn, 3, body)
      for (const { resultsByPartition } of response.resultsByTopicV3AndBelow) {
        for (const { partitionErrorCode: errorCode } of resultsByPartition)
          if (errorCode !== ErrorCode.OPERATION_NOT_ATTEMPTED) succeeded({ errorCode })
      }
    })
  }

  /** Pipelines batches. Throws a retriable error if it gives up, as after a delivery timeout. */
  async produce(target: Target, batches: readonly Batch[], failuresMax: number): Promise<void> {
    const stage = this.#stage
    // A broker lets an unknown producer of version 1 start at any sequence.
    let window = this.version === 1 && !this.#sequences.has(target) ? 1 : batches.length
    const left = batches.map((batch) => this.#produceRequest(target, batch))
    const attempt = async (broker: number): Promise<void> => {
      const isCurrent = stage.watchEpoch(broker, target)
      const sent = left
        .slice(0, window)
        .map((one) => one(broker, this.router.client).catch(asError))
      for (const result of await Promise.all(sent)) {
        if (hasCode(result, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)) {
          if (isCurrent())
            throw new Violation(`INV-40: ${target.name} rejects ${this.name}'s sequence`)
          throw new OperatingError('retry', 'The leader lacks earlier batches')
        }
        if (result instanceof Error) throw result
        for (const request of left.splice(0, 1)) this.#sometimesRepeat(target, request)
      }
      window = batches.length
    }
    while (left.length > 0) await this.router.retry(target, attempt, failuresMax)
  }

  /** Sends a batch that the network delays. The transaction must abort. */
  produceLate(target: Target, batch: Batch): void {
    if (this.version === 1) this.needsInit = true
    this.#delay(target, this.#produceRequest(target, batch))
  }

  /** Adds a group's offset to the transaction. The offset's metadata names the transaction. */
  async commitOffset(
    transaction: string,
    group: Group,
    target: Target,
    offset: number,
  ): Promise<void> {
    const { topic, index, name } = target
    const body = { ...this.#producer, groupId: group.key }
    if (this.version === 1) {
      await this.#send(this.identity, async (broker, client) =>
        succeeded(await client.call(broker, Api.addOffsetsToTxn, 3, body)),
      )
    }
    const version = this.version === 1 ? 3 : 5
    const partitions = [
      { partitionIndex: index, committedOffset: offset, committedMetadata: transaction },
    ]
    const topics = [{ name: topic.name, partitions }]
    const action = { kind: 'commit', group: group.key, offset, transaction } as const
    const commit = this.#stage.history.invoke(this.name, name, action)
    await this.#send(group, async (broker, client) => {
      const response = await client.call(broker, Api.txnOffsetCommit, version, {
        ...body,
        memberId: '',
        topics,
      })
      succeeded(response.topics[0]?.partitions[0])
    })
    commit.ok()
  }

  /** Commits or aborts. */
  async end(transaction: string, isCommit: boolean): Promise<void> {
    const response = await this.#send(this.identity, this.#endRequest(transaction, isCommit))
    if (this.version === 2) this.#adopt(response)
  }

  /** Sends a commit that the network delays. Only version 2 survives that. */
  commitLate(transaction: string): void {
    this.#delay(this.identity, this.#endRequest(transaction, true))
  }

  get #producer(): { transactionalId: string; producerId: number; producerEpoch: number } {
    return {
      transactionalId: this.identity.key,
      producerId: this.#producerId,
      producerEpoch: this.#producerEpoch,
    }
  }

  #adopt({ producerId, producerEpoch }: { producerId: number; producerEpoch: number }): void {
    if (producerId === this.#producerId && producerEpoch <= this.#producerEpoch)
      throw new Violation(
        `INV-43: ${this.name} got epoch ${producerEpoch} after ${this.#producerEpoch}`,
      )
    if (this.#producerId >= 0 && producerId !== this.#producerId)
      this.#stage.count('epoch overflow')
    this.#producerId = producerId
    this.#producerEpoch = producerEpoch
    this.#sequences.clear()
  }

  #produceRequest(target: Target, batch: Batch): Request {
    const baseSequence = this.#sequences.get(target) ?? 0
    this.#sequences.set(target, baseSequence + batch.length)
    const options = { ...this.#producer, baseSequence, transactional: true }
    const bytes = encodeBatch(batch, this.#stage.clock.wallMs(), options)
    const timeoutMs = this.router.client.requestTimeoutMs / 2
    const body = {
      ...produceBody(target.topic, bytes, { partition: target.index, timeoutMs }),
      transactionalId: this.identity.key,
    }
    const version = this.version === 1 ? 11 : 13
    let first: number | undefined
    return async (broker, client) => {
      const { responses } = await client.call(broker, Api.produce, version, body)
      const { baseOffset } = succeeded(responses[0]?.partitionResponses[0])
      if (first === undefined)
        for (const [i, { send }] of batch.entries()) send.ok({ offset: baseOffset + i })
      first ??= baseOffset
      if (baseOffset !== first)
        throw new Violation(
          `INV-40: a batch of ${this.name} is at ${first} and ${baseOffset} of ${target.name}`,
        )
    }
  }

  /** Each attempt is an operation of its own, because a refusal says nothing about the others. */
  #endRequest(transaction: string, isCommit: boolean): Request<EndTxnResponse> {
    const body = { ...this.#producer, committed: isCommit }
    const version = this.version === 1 ? 3 : 5
    return async (broker, client) => {
      const action = { kind: 'end', transaction, isCommit } as const
      const end = this.#stage.history.invoke(this.name, this.identity.key, action)
      try {
        const response = succeeded(await client.call(broker, Api.endTxn, version, body))
        end.ok()
        return response
      } catch (error) {
        if (isRefusal(error)) end.fail()
        throw error
      }
    }
  }

  async #send<T>(to: Destination, request: Request<T>): Promise<T> {
    const onLoss = (): unknown => (this.needsInit ||= this.version === 1)
    if (this.version === 2) this.#sometimesRepeat(to, request)
    return this.router.retry(to, (broker) =>
      noticingLoss(request(broker, this.router.client), onLoss),
    )
  }

  #sometimesRepeat(to: Destination, request: Request): void {
    if (this.#stage.prng.chance(REPEATED_SHARE)) this.#delay(to, request)
  }

  #delay(to: Destination, request: Request): void {
    const stage = this.#stage
    const { prng, requestMs } = stage
    const delayMs =
      prng.float() * pick(prng, [requestMs, 4 * requestMs, 20 * requestMs, this.timeoutMs])
    const deliver = async (): Promise<void> => {
      await sleep(stage, delayMs)
      const router = new Router(stage)
      try {
        await router.once(to, (broker) => request(broker, router.client))
      } catch (error) {
        const isExpected = hasCode(
          error,
          ErrorCode.CONCURRENT_TRANSACTIONS,
          ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
          ErrorCode.UNKNOWN_PRODUCER_ID,
        )
        if (!isExpected && !isRefusal(error) && !isRetriable(error)) throw error
      }
      router.client.disconnect()
      stage.count('late request')
    }
    stage.spawn(`late request ${prng.uint32()} of ${this.name}`, deliver())
  }
}

/** Calls `onLoss` if a request gets no response, and so may still arrive. */
function noticingLoss<T>(sent: Promise<T>, onLoss: () => void): Promise<T> {
  return sent.catch((error: unknown) => {
    if (!(error instanceof KafkaError)) onLoss()
    throw error
  })
}
