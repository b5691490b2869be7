// Admits a transactional write only if its partition is part of the producer's open transaction
// (KIP-890). No marker would ever end any other write. The first write asks the coordinator, which
// verifies the partition or, in version 2, adds it. Later writes rely on the grant (grants.ts).
//
// The partitions of one request share one call. A verification also grants the transaction's other
// partitions on this broker, so pipelined requests need no call of their own.
import { ErrorCode } from '../../../base/error-codes.ts'
import * as header from '../../../record/header.ts'
import type { TransactionCheck } from '../../../broker/policies/appends.ts'
import type { Partition, Refusal } from '../../../replication/partition.ts'
import type { TransactionDeps } from './context.ts'
import type { TransactionCoordinator } from './coordinator.ts'
import type { Claim, Grants } from './grants.ts'
import type { MarkerWriter } from './marker-writer.ts'
import { INQUIRE } from './methods.ts'

const { COORDINATOR_NOT_AVAILABLE, INVALID_TXN_STATE, TRANSACTION_ABORTABLE } = ErrorCode

/** The first Produce versions that know TRANSACTION_ABORTABLE, and that add partitions. */
const ABORTABLE_FROM = 11
const ADDS_FROM = 12
/** How long a denial waits for its batch, and how many are kept. A full table is cleared. */
const DENIAL_MS = 1000
const DENIALS_MAX = 100_000

const NOT_ADDED = 'The partition is not part of an open transaction of this producer'
const MESSAGES: Readonly<Record<number, string>> = {
  [TRANSACTION_ABORTABLE]: NOT_ADDED,
  [ErrorCode.INVALID_PRODUCER_EPOCH]: 'The transaction timed out, or a newer producer has its id',
  [ErrorCode.INVALID_PRODUCER_ID_MAPPING]: 'The transactional id has another producer id, or none',
  [ErrorCode.INVALID_REQUEST]: 'The transactional id is invalid, or the transaction is too large',
}
const UNVERIFIED: Refusal = {
  code: ErrorCode.NOT_ENOUGH_REPLICAS,
  message: 'The transaction coordinator has not confirmed the partition yet: retry',
}

/** Dependencies of Verifier. */
export interface VerifierDeps extends TransactionDeps {
  readonly coordinator: TransactionCoordinator
  readonly grants: Grants
  readonly markers: MarkerWriter
}

const claimOf = (batch: Uint8Array, transactionalId: string, version: number): Claim => ({
  transactionalId,
  producerId: header.producerId(batch, 0),
  producerEpoch: header.producerEpoch(batch, 0),
  adds: version >= ADDS_FROM,
})

const keyOf = ({ producerId, producerEpoch, adds, transactionalId }: Claim): string =>
  `${producerId}/${producerEpoch}/${adds}/${transactionalId}`

const denialKey = ({ producerId, producerEpoch }: Claim, { topicId, index }: Partition): string =>
  `${producerId}/${producerEpoch}/${topicId}/${index}`

/** Verifies the transactional writes to the partitions that this broker leads. */
export class Verifier implements TransactionCheck {
  readonly #deps: VerifierDeps
  /** The calls that still take partitions. */
  readonly #calls = new Map<string, { leaders: Set<Partition>; done: Promise<void> }>()
  readonly #denials = new Map<string, { readonly code: number; readonly untilMs: number }>()

  constructor(deps: VerifierDeps) {
    this.#deps = deps
  }

  prepare(to: Partition, batch: Uint8Array, id: string, version: number): Promise<void> | null {
    return this.#prepare(claimOf(batch, id, version), to)
  }

  refusal(to: Partition, batch: Uint8Array, id: string, version: number): Refusal | null {
    const code = this.#decide(claimOf(batch, id, version), to)
    if (code === ErrorCode.NONE) return null
    if (code === COORDINATOR_NOT_AVAILABLE) return UNVERIFIED
    const isUnknown = code === TRANSACTION_ABORTABLE && version < ABORTABLE_FROM
    return { code: isUnknown ? INVALID_TXN_STATE : code, message: MESSAGES[code] ?? null }
  }

  /**
   * Verifies a write that is not a produced batch. Call the result once, in the turn of the write.
   * It returns 0, COORDINATOR_NOT_AVAILABLE for a retry, or one of the codes of MESSAGES.
   */
  async guard(claim: Claim, topic: string, index: number): Promise<() => number> {
    const { partitions } = this.#deps
    const entry = partitions.byName(topic)
    const leader = entry === null ? undefined : await partitions.lead(entry, index)
    if (leader === undefined) return () => ErrorCode.NOT_COORDINATOR
    await this.#prepare(claim, leader)
    return () => this.#decide(claim, leader)
  }

  #isAllowed(claim: Claim, leader: Partition): boolean {
    const { grants, settings, coordinator } = this.#deps
    if (grants.allows(claim, leader)) return true
    // No marker can end the writes of a producer without an id or epoch.
    if (claim.producerId < 0 || claim.producerEpoch < 0) return false
    return !claim.adds && !settings.broker.verifiesTransactions && coordinator.topic !== undefined
  }

  #denial(key: string): number | undefined {
    const denial = this.#denials.get(key)
    const nowMs = this.#deps.ports.clock.monotonicMs()
    return denial !== undefined && nowMs <= denial.untilMs ? denial.code : undefined
  }

  #decide(claim: Claim, leader: Partition): number {
    if (this.#isAllowed(claim, leader)) return ErrorCode.NONE
    const key = denialKey(claim, leader)
    const code = this.#denial(key)
    this.#denials.delete(key)
    return code ?? COORDINATOR_NOT_AVAILABLE
  }

  #prepare(claim: Claim, leader: Partition): Promise<void> | null {
    if (this.#isAllowed(claim, leader)) return null
    if (this.#denial(denialKey(claim, leader)) !== undefined) return null
    const key = keyOf(claim)
    let call = this.#calls.get(key)
    if (call === undefined) {
      const leaders = new Set<Partition>()
      const done = Promise.resolve().then(() => {
        this.#calls.delete(key)
        return this.#ask(claim, [...leaders])
      })
      call = { leaders, done }
      this.#calls.set(key, call)
    }
    call.leaders.add(leader)
    return call.done
  }

  /** Leaves a grant or a denial for each of the partitions. */
  async #ask(claim: Claim, leaders: readonly Partition[]): Promise<void> {
    const { coordinator, grants, markers, member, partitions, ports } = this.#deps
    // A marker may have gone to another broker, unless this one has led since before the call.
    const image = member.image()
    const watch = grants.watch(claim)
    const topics = Array.from(
      Map.groupBy(leaders, ({ topic }) => topic),
      ([topic, all]) => ({ topic, partitions: all.map(({ index }) => index) }),
    )
    const brokerId = coordinator.brokerOf(claim.transactionalId)
    const response = await member.peers.tryCall(INQUIRE, brokerId, {
      ...claim,
      topics,
    })
    const confirmed = (response?.topics ?? []).flatMap(({ topic, partitions: indexes }) => {
      const topicId = image.topicByName(topic)?.id ?? ''
      return indexes.flatMap((index) => partitions.get(topicId, index) ?? [])
    })
    const aborts = confirmed.flatMap(
      (leader) => markers.abortOlder(leader, claim.producerId, claim.producerEpoch) ?? [],
    )
    const isClean = aborts.length === 0 || (await Promise.all(aborts)).every((code) => code === 0)
    const led = confirmed.filter(
      ({ topicId, index, leaderEpoch, isOpen }) =>
        isClean && isOpen && image.partition(topicId, index)?.leaderEpoch === leaderEpoch,
    )
    const isCurrent = watch.grant(response?.stamp ?? -1, led)
    const untilMs = ports.clock.monotonicMs() + DENIAL_MS
    const listed = new Set(confirmed)
    for (const leader of leaders) {
      if (grants.allows(claim, leader)) continue
      const isMissing = isCurrent && !claim.adds && leader.isOpen && !listed.has(leader)
      const code = response?.code === 0 && isMissing ? TRANSACTION_ABORTABLE : response?.code
      if (this.#denials.size >= DENIALS_MAX) this.#denials.clear()
      this.#denials.set(denialKey(claim, leader), { code: denialCode(code), untilMs })
    }
  }
}

/** Translates the coordinator's error for the writer. */
function denialCode(code: number | undefined): number {
  if (code === ErrorCode.PRODUCER_FENCED) return ErrorCode.INVALID_PRODUCER_EPOCH
  return code !== undefined && code in MESSAGES ? code : COORDINATOR_NOT_AVAILABLE
}
