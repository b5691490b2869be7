// An idempotent producer with up to five batches in flight. It repeats every unacknowledged batch
// in order until it succeeds. It sometimes repeats an acknowledged one, as if the response was
// lost.
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { OperatingError, asError } from '../../../src/base/errors.ts'
import { Api } from '../../broker/requests.ts'
import type { Completion, Send } from '../../history/history.ts'
import { Violation } from '../../support/violation.ts'
import { errorOf, succeeded } from '../client.ts'
import { encodeBatch } from '../records.ts'
import type { TextRecord } from '../records.ts'
import { mayLose } from '../run.ts'
import type { Partition, Run } from '../run.ts'
import { Route } from './route.ts'

/** One slot of the broker's window of five is left for the repeated batch. */
const NEW_BATCHES_MAX = 4
const KEYS = 24
const TOMBSTONE_SHARE = 0.2

interface Batch {
  readonly bytes: Uint8Array
  readonly sends: readonly Completion<Send>[]
  readonly createdAtMs: number
  /** -1 until it is acknowledged. */
  baseOffset: number
}

/** Creates a unique record, padded with spaces, and records the start of its send. */
export function newRecord(
  run: Run,
  client: string,
  partition: Partition,
): TextRecord & { readonly send: Completion<Send> } {
  const value = `v${run.history.operations.length}`
  const { storage, hasTombstones } = partition.topic.plan
  const slot = run.prng.below(1 + run.prng.below(KEYS))
  const deletions = partition.deletions.get(slot) ?? 0
  const key = `k${slot}.${deletions}`
  const isTombstone = hasTombstones === true && run.prng.chance(TOMBSTONE_SHARE)
  if (isTombstone) partition.deletions.set(slot, deletions + 1)
  const send = run.history.invoke(client, partition.name, {
    kind: 'send',
    value,
    ...(storage === 'compacted' && { key }),
    ...(isTombstone && { isTombstone }),
  })
  return { key, value: value.padEnd(run.prng.below(run.plan.valueBytes)), isTombstone, send }
}

/** Produces to one partition. */
export class Producer {
  readonly #run: Run
  readonly #partition: Partition
  readonly #name: string
  readonly #route: Route
  #producerId = -1
  #sequence = 0
  #window: Batch[] = []
  #previous: Batch | undefined

  constructor(run: Run, partition: Partition, name: string) {
    this.#run = run
    this.#partition = partition
    this.#name = name
    this.#route = new Route(run, partition)
  }

  start(): void {
    this.#run.spawn(
      this.#name,
      this.#route.repeat(this.#name, () => this.#step()),
    )
  }

  async #step(): Promise<void> {
    const run = this.#run
    const { topic, index } = this.#partition
    const { client } = this.#route
    if (this.#producerId < 0) await this.#initialize()
    const leader = await this.#route.leader()
    if (this.#window.length === 0) this.#fillWindow()
    const isCurrent = run.watchEpoch(leader, topic.topicId, index)
    const options = { partition: index, timeoutMs: client.requestTimeoutMs / 2 }
    const requests = []
    for (const batch of this.#window) {
      requests.push({
        batch,
        response: client.produceTo(leader, topic, batch.bytes, options).catch(asError),
      })
      if (run.prng.chance(0.5)) await run.cluster.sleep(run.prng.float() * run.plan.syncMs)
    }
    let failure: Error | undefined
    for (const request of requests) {
      const response = await request.response
      if (response instanceof Error) failure ??= response
      else if (response.errorCode === ErrorCode.NONE)
        this.#acknowledge(request.batch, response.baseOffset)
      else if (failure === undefined) failure = this.#errorOf(response, isCurrent())
    }
    if (failure !== undefined) throw failure
    if (run.prng.chance(run.plan.diskless ? 0.2 : 0.02)) this.#producerId = -1
  }

  /** A sequence error is fatal, unless records are gone or a deposed leader has sent it. */
  #errorOf(response: { errorCode: number }, isCurrent: boolean): Error {
    if (response.errorCode !== ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER) return errorOf(response)
    if (mayLose(this.#partition.topic)) this.#producerId = -1
    else if (isCurrent)
      return new Violation(`INV-40: ${this.#name} got ${errorOf(response).message}`)
    return new OperatingError('retry', 'The leader lacks earlier batches')
  }

  async #initialize(): Promise<void> {
    const { client } = this.#route
    const { producerIds } = this.#run
    const body = { transactionalId: null, transactionTimeoutMs: 1000 }
    const { producerId } = succeeded(
      await client.call(client.anyBroker(), Api.initProducerId, 2, body),
    )
    if (producerIds.has(producerId))
      throw new Violation(`INV-40: producer id ${producerId} was issued twice`)
    producerIds.add(producerId)
    this.#producerId = producerId
    this.#sequence = 0
    this.#window = []
    this.#previous = undefined
  }

  #fillWindow(): void {
    const run = this.#run
    const mayRepeat = !mayLose(this.#partition.topic) && run.prng.chance(0.3)
    if (this.#previous !== undefined && mayRepeat) this.#window.push(this.#previous)
    // A broker lets an unknown producer start at any sequence, so the first batch travels alone.
    // A diskless topic must keep the order even so, because any upload may fail.
    const isAlone = this.#sequence === 0 && this.#partition.topic.plan.storageMode === undefined
    const limit = isAlone ? 1 : NEW_BATCHES_MAX
    for (let left = 1 + run.prng.below(1 + run.prng.below(limit)); left > 0; left--) {
      const records = Array.from({ length: run.prng.between(1, 4) }, () =>
        newRecord(run, this.#name, this.#partition),
      )
      const producer = {
        producerId: this.#producerId,
        producerEpoch: 0,
        baseSequence: this.#sequence,
      }
      const bytes = encodeBatch(records, run.cluster.clock.wallMs(), producer)
      const sends = records.map(({ send }) => send)
      this.#sequence += records.length
      this.#window.push({ bytes, sends, createdAtMs: run.cluster.nowMs, baseOffset: -1 })
    }
  }

  #acknowledge(batch: Batch, baseOffset: number): void {
    const partition = this.#partition
    if (this.#window[0] === batch) this.#previous = this.#window.shift()
    if (batch.baseOffset < 0) {
      batch.baseOffset = baseOffset
      for (const [i, send] of batch.sends.entries()) send.ok({ offset: baseOffset + i })
      partition.acknowledgedEnd = baseOffset + batch.sends.length
      if (partition.topic.plan.retentionMs !== undefined)
        partition.batches.push({ baseOffset, createdAtMs: batch.createdAtMs })
      this.#run.count(`batch in ${this.#run.phase}`)
    } else if (batch.baseOffset !== baseOffset && !mayLose(partition.topic)) {
      throw new Violation(
        `INV-40: a repeat of ${this.#name} got offset ${baseOffset} instead of ${batch.baseOffset}`,
      )
    }
  }
}
