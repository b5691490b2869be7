// Aborts hanging transactions: those that are open on a partition, but that no coordinator will
// end. They remain after a restore, after a loss of records, or if verification is off. Each would
// block `read_committed` consumers forever, and in Kafka it does until an operator aborts it.
//
// A leader asks all coordinators about each transaction that stays open between two scans. The
// partition joined that transaction before the question, so a coordinator that does not know it
// never will. A deposed coordinator might not know it either, so each must prove that it leads.
// So must the partition's leader afterwards, because the marker may have gone to its successor.
// A write during the question voids the result, because it may belong to the next transaction.
// The producer is fenced first, because it may take the records for a part of its transaction.
import { forEachInSteps, inSlices, type Steps } from '../../../base/slices.ts'
import type { Cancel } from '../../../ports/clock.ts'
import type { Partition } from '../../../replication/partition.ts'
import type { Branch } from '../core/state.ts'
import type { TransactionDeps } from './context.ts'
import type { TransactionCoordinator } from './coordinator.ts'
import type { Grants } from './grants.ts'
import type { Integrity } from './integrity.ts'
import type { MarkerWriter } from './marker-writer.ts'
import { FIND_BRANCHES } from './methods.ts'

/** Interval of the scans. */
const SCAN_MS = 1000
/** Maximum transactions in one question. The others follow in further calls. */
const QUESTION_MAX = 10_000
const WORK = 'find hanging transactions'

/** Dependencies of HangingTransactions. */
export interface HangingDeps extends TransactionDeps {
  readonly coordinator: TransactionCoordinator
  readonly grants: Grants
  readonly markers: MarkerWriter
  readonly integrity: Integrity
}

interface Open extends Branch {
  readonly leader: Partition
  readonly producerEpoch: number
  readonly firstOffset: number
  /** When a scan first saw it, in monotonic time. */
  readonly seenMs: number
}

/** Changes with each write of the transaction. Null once it has ended. */
function progressOf({ leader, producerId, firstOffset }: Open): string | null {
  const open = leader.log.state.producers.openTransaction(producerId)
  if (open?.transactionStart !== firstOffset) return null
  return `${open.producerEpoch}/${open.lastSequence}/${open.lastTimestamp}`
}

/** The leaders of `branches` that cannot prove that they still lead. */
async function deposedLeaders(
  { log }: TransactionDeps,
  branches: readonly Open[],
): Promise<Set<Partition>> {
  const leaders = [...new Set(branches.map(({ leader }) => leader))]
  // The write quorum of an `available` topic may lack the successor, so only the metadata can tell.
  const isCurrent =
    leaders.some(({ mayLoseRecords }) => mayLoseRecords) &&
    (await log.fresh.catchUp().then(
      () => true,
      () => false,
    ))
  const leads = await Promise.all(leaders.map((leader) => leader.confirmEpoch()))
  return new Set(leaders.filter((one, at) => !leads[at] || (one.mayLoseRecords && !isCurrent)))
}

/** Watches the open transactions of the partitions that this broker leads. */
export class HangingTransactions {
  readonly #deps: HangingDeps
  #open = new Map<string, Open>()
  #cancel: Cancel | null = null
  #isResolving = false

  constructor(deps: HangingDeps) {
    this.#deps = deps
  }

  start(): void {
    const { ports, supervisor } = this.#deps
    this.#cancel = ports.clock.after(SCAN_MS, () =>
      supervisor.watch(WORK, inSlices(ports.clock, this.#round(), WORK)),
    )
  }

  close(): void {
    this.#cancel?.()
    this.#cancel = null
  }

  /** The transactions that have been open here for more than `ageMs`. */
  olderThan(ageMs: number): Branch[] {
    const beforeMs = this.#deps.ports.clock.monotonicMs() - ageMs
    return [...this.#open.values()].filter(({ seenMs }) => seenMs < beforeMs)
  }

  /** Only the search for partitions with transactions pauses, so a scan sees one moment. */
  *#round(): Steps<void> {
    const leaders: Partition[] = []
    yield* forEachInSteps(this.#deps.partitions.open(), (leader) => {
      if (leader.log.state.producers.parts.open.count > 0) leaders.push(leader)
    })
    if (this.#cancel === null) return
    this.start()
    this.#scan(leaders)
  }

  #scan(leaders: readonly Partition[]): void {
    const { ports, supervisor } = this.#deps
    const nowMs = ports.clock.monotonicMs()
    const before = this.#open
    this.#open = new Map()
    for (const leader of leaders) {
      const { producers } = leader.log.state
      const { open } = producers.parts
      if (!leader.isOpen || leader.rules.readOnly?.isCopy === true) continue
      const { topicId, topic, index: partition } = leader
      for (const { producerId, firstOffset, markerOffset } of open.spans) {
        if (markerOffset >= 0) continue
        const key = `${topicId}/${partition}/${firstOffset}`
        const seenMs = before.get(key)?.seenMs ?? nowMs
        const producer = { producerId, producerEpoch: producers.epochOf(producerId) }
        this.#open.set(key, { leader, topic, partition, ...producer, firstOffset, seenMs })
      }
    }
    const suspects = [...this.#open.values()].filter(({ seenMs }) => seenMs < nowMs)
    if (suspects.length === 0 || this.#isResolving) return
    this.#isResolving = true
    const resolving = this.#resolve(suspects).finally(() => (this.#isResolving = false))
    supervisor.watch('abort hanging transactions', resolving)
  }

  async #resolve(suspects: Open[]): Promise<void> {
    const { grants, integrity, markers } = this.#deps
    const isQuiet = ({ leader, producerId }: Open): boolean =>
      markers.queuedOffsets(leader, producerId) === null
    while (suspects.length > 0) {
      const unknown = await this.#unknown(suspects.splice(0, QUESTION_MAX), false)
      const confirmed = unknown.length === 0 ? [] : await this.#unknown(unknown, true)
      const hanging = confirmed.filter(isQuiet)
      const before = hanging.map(progressOf)
      if (hanging.length === 0 || !(await integrity.revoke(hanging))) continue
      await Promise.all(
        hanging.flatMap((branch, at) => {
          const { leader, producerId } = branch
          if (progressOf(branch) !== before[at] || !isQuiet(branch)) return []
          grants.end(producerId, Infinity)
          return markers.abortOlder(leader, producerId, Infinity) ?? []
        }),
      )
    }
  }

  /** Returns the unchanged open ones that no coordinator knows. All must respond. */
  async #unknown(branches: readonly Open[], confirms: boolean): Promise<Open[]> {
    const { coordinator, member } = this.#deps
    const shards = [...(coordinator.topic?.partitions.values() ?? [])]
    const brokers = [...new Set(shards.map(({ leader }) => leader))]
    const before = branches.map(progressOf)
    const calls = brokers.map((id) =>
      member.peers.tryCall(FIND_BRANCHES, id, { branches, confirms }),
    )
    const responses = await Promise.all(calls)
    const searched = new Set(responses.flatMap((response) => response?.searched ?? []))
    if (searched.size < shards.length) return []
    const known = new Set(responses.flatMap((response) => response?.known ?? []))
    const deposed = confirms ? await deposedLeaders(this.#deps, branches) : null
    return branches.filter((branch, at) => {
      const isUnchanged = before[at] !== null && before[at] === progressOf(branch)
      return !known.has(at) && isUnchanged && deposed?.has(branch.leader) !== true
    })
  }
}
