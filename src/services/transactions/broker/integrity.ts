// Keeps a transaction from committing without one of its parts. A partition can lose or abort its
// part behind the coordinator's back, so two calls connect them:
//
// - Before it decides a commit, the coordinator asks each leader whether its part is whole.
// - Before it aborts a part on its own, a leader asks the coordinators to fence the producer. If
//   they are unavailable, its marker still raises the producer's epoch, which the first call finds.
//
// Older brokers know neither call, so both wait for the cluster's feature level.
import { ErrorCode } from '../../../base/error-codes.ts'
import { leaderLookup } from '../../../broker/partitions/leader-lookup.ts'
import { CONSISTENCY_LEVEL, hasLevel } from '../../../cluster/decide/features.ts'
import { TRANSACTIONS_TOPIC } from '../../../cluster/topic-name.ts'
import { backoffMs, sleep } from '../../../flow/backoff.ts'
import { FAILOVER_RETRY } from '../../../flow/retry-policies.ts'
import { gapEnd } from '../../../log/partition/transactions.ts'
import type { Partition } from '../../../replication/partition.ts'
import { GAP_OFFSETS_MIN } from '../../../tier/bucket/offset-gap.ts'
import type { Condition } from '../core/shard.ts'
import type { Branch, Producer, Transaction } from '../core/state.ts'
import type { TransactionDeps } from './context.ts'
import { CHECK_BRANCHES, REVOKE_BRANCHES, type Revocation, type Revoked } from './methods.ts'

const { NONE, NOT_LEADER_OR_FOLLOWER, TRANSACTION_ABORTABLE } = ErrorCode

/** How long a commit waits for an unavailable partition. The client then repeats it. */
const CHECK_MS = 1000

/** Whether the partition has all that the producer wrote to it since monotonic time `beganMs`. */
function isWhole(leader: Partition, producer: Producer, beganMs: number): boolean {
  const { producers } = leader.log.state
  if (leader.rules.readOnly?.isCopy === true) return false
  if (producers.epochOf(producer.producerId) > producer.producerEpoch) return false
  const hasChanged = leader.leaderEpoch > 0 && leader.epochMs > beganMs
  if (leader.mayLoseRecords && hasChanged) return false
  const gap = gapEnd(leader.log, GAP_OFFSETS_MIN)
  if (gap === null) return true
  const open = producers.openTransaction(producer.producerId)
  // Without records, the producer has either written nothing or lost everything.
  if (open?.producerEpoch !== producer.producerEpoch) return !hasChanged
  return open.transactionStart >= gap - GAP_OFFSETS_MIN
}

/** Both sides of the two calls. */
export class Integrity {
  readonly #deps: TransactionDeps
  /** The partitions whose replication mode has been reported. */
  readonly #reported = new WeakSet<Partition>()

  /** `revokeHere` fences producers at this broker's coordinator. */
  constructor(deps: TransactionDeps, revokeHere: (request: Revocation) => Promise<Revoked>) {
    this.#deps = deps
    deps.member.peers.handle(REVOKE_BRANCHES, revokeHere)
    deps.member.peers.handle(CHECK_BRANCHES, async (request) => {
      const beganMs = deps.ports.clock.monotonicMs() - request.ageMs
      const codes = request.branches.map((branch) => this.#checkHere(branch, request, beganMs))
      return { codes: await Promise.all(codes) }
    })
  }

  /** Implements `ShardPorts.checkParts`. */
  async check(state: Transaction): Promise<Condition> {
    const { member, ports } = this.#deps
    const { producerId, producerEpoch } = state
    const deadlineMs = ports.clock.monotonicMs() + CHECK_MS
    const leaderOf = ({ topic, partition }: Branch): number | undefined =>
      member.image().topicByName(topic)?.partitions.get(partition)?.leader
    let left = [...state.partitions].flatMap(([topic, all]) =>
      Array.from(all, (partition) => ({ producerId, topic, partition })),
    )
    for (let attempt = 1; ; attempt++) {
      const ageMs = ports.clock.wallMs() - state.startedMs
      const calls = Array.from(Map.groupBy(left, leaderOf), async ([id, branches]) => {
        // A deleted topic has no leader, and the transaction ends without it.
        if (id === undefined || !this.#understands(id)) return []
        const request = { producerId, producerEpoch, ageMs, branches }
        const response = await this.#deps.member.peers.tryCall(CHECK_BRANCHES, id, request)
        return branches.map((branch, at) => ({ branch, code: response?.codes[at] }))
      })
      const results = (await Promise.all(calls)).flat()
      const broken = results.find(({ code }) => code === TRANSACTION_ABORTABLE)
      if (broken !== undefined) return broken.branch
      left = results.flatMap(({ branch, code }) => (code === NONE ? [] : [branch]))
      if (left.length === 0) return 'whole'
      if (ports.clock.monotonicMs() >= deadlineMs) return 'unknown'
      await sleep(ports.clock, backoffMs(attempt, FAILOVER_RETRY))
    }
  }

  /**
   * Has the available coordinators fence these producers and abort their transactions. Resolves to
   * false if one of the branches has already committed.
   */
  async revoke(branches: Revocation['branches']): Promise<boolean> {
    const shards = this.#deps.member.image().topicByName(TRANSACTIONS_TOPIC)?.partitions.values()
    const brokers = new Set(Array.from(shards ?? [], ({ leader }) => leader))
    const asked = [...brokers].filter((id) => this.#understands(id))
    const { peers } = this.#deps.member
    const calls = asked.map((id) => peers.tryCall(REVOKE_BRANCHES, id, { branches }))
    const responses = await Promise.all(calls)
    return !responses.some((response) => response?.hasCommitted)
  }

  #understands(brokerId: number): boolean {
    const { member } = this.#deps
    return brokerId === member.peers.selfId || hasLevel(member.image(), CONSISTENCY_LEVEL)
  }

  async #checkHere({ topic, partition }: Branch, by: Producer, beganMs: number): Promise<number> {
    const leader = await leaderLookup(this.#deps.partitions).byName(topic, partition)
    if (typeof leader === 'number') return leader
    if (!leader.isOpen || leader.isIsolated) return NOT_LEADER_OR_FOLLOWER
    if (leader.mayLoseRecords && !this.#reported.has(leader)) {
      this.#reported.add(leader)
      this.#deps.ports.telemetry.log('warn', 'transaction.unprotected', { topic, partition })
    }
    return isWhole(leader, by, beganMs) ? NONE : TRANSACTION_ABORTABLE
  }
}
