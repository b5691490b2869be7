// Adds a group's offsets to a transaction, on the condition that its current offsets are the
// expected ones. Two workers that have processed the same input expect the same offset, so only the
// first commits. The second waits for the first one's outcome, and takes over if that is an abort.
//
// The group's coordinator checks the condition and writes the offsets in one turn.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { backoffMs, sleep } from '../../../../flow/backoff.ts'
import { TURN_RETRY } from '../../../../flow/retry-policies.ts'
import type { GroupOffset } from '../../../../ports/upstream.ts'
import { Groups, groupError, type GroupsDeps } from '../../../groups/broker/upstream.ts'
import { commitInTransaction, fetchOffsets } from '../../../groups/core/offset-service.ts'
import type { CommitItem } from '../../../groups/core/offset-service.ts'
import { ANY_OFFSET, type ConditionalOffset } from '../../ports/transactor.ts'
import type { TransactionDeps } from '../context.ts'
import type { Transactions } from '../transactions.ts'
import { COMMIT_IF, type Commit } from './methods.ts'

/** How long a commit waits for the outcome of another transaction with the same partitions. */
const PENDING_WAIT_MS = 3_000
const OUTSIDER = { memberId: '', instanceId: null }
const { NONE, UNSTABLE_OFFSET_COMMIT } = ErrorCode

/** Dependencies of ConditionalOffsets. */
export interface ConditionalOffsetsDeps extends TransactionDeps, Pick<GroupsDeps, 'queueStates'> {
  readonly transactions: Transactions
}

type Item = CommitItem & ConditionalOffset

/** Commits offsets in transactions, for the groups of all brokers. */
export class ConditionalOffsets {
  readonly #deps: ConditionalOffsetsDeps
  readonly #groups: Groups

  constructor(deps: ConditionalOffsetsDeps) {
    const { member, ports } = deps
    this.#deps = deps
    const image: typeof member.image = () => member.image()
    this.#groups = new Groups({ ...deps, peers: member.peers, clock: ports.clock, image })
  }

  /** Accepts the calls of other brokers. */
  start(): void {
    this.#deps.member.peers.handle(COMMIT_IF, async (commit) => ({
      conflicts: await this.#commitHere(commit),
    }))
  }

  /** Returns the current offsets that are not as expected. If there are any, it commits nothing. */
  async commit(commit: Commit): Promise<readonly GroupOffset[]> {
    if (commit.offsets.length === 0) return []
    const target = await this.#groups.coordinatorOf(commit.group)
    // A second attempt would wait for the pending offsets of the first.
    return (await this.#deps.log.atLeader(target, COMMIT_IF, commit, 'single attempt')).conflicts
  }

  async #commitHere(commit: Commit): Promise<readonly GroupOffset[]> {
    const {
      log,
      ports: { clock },
    } = this.#deps
    const items = await log.fresh.confirm(async () => this.#groups.itemsOf(commit.offsets))
    const untilMs = clock.monotonicMs() + PENDING_WAIT_MS
    for (let attempt = 1; ; attempt++) {
      await this.#groups.awaitCoordinator(commit.group, undefined)
      const outcome = await this.#attempt(commit, items)
      if (typeof outcome !== 'number') return outcome
      if (outcome !== UNSTABLE_OFFSET_COMMIT || clock.monotonicMs() > untilMs)
        throw groupError(outcome)
      await sleep(clock, backoffMs(attempt, TURN_RETRY))
    }
  }

  /** Returns the conflicts, or an error code. */
  async #attempt(commit: Commit, items: readonly Item[]): Promise<readonly GroupOffset[] | number> {
    const { groups, transactions } = this.#deps
    const groupId = commit.group
    const located = groups.locate(groupId)
    if (typeof located === 'number') return located
    const { shard } = located
    const conditions = items.filter(({ expected }) => expected !== ANY_OFFSET)
    const storedAt = ({ topic, partition }: Item): unknown =>
      shard.get(groupId)?.offsets.get(topic, partition)
    const compared = conditions.map(storedAt)
    const conflicts = await this.#compare(groupId, conditions)
    if (typeof conflicts === 'number' || conflicts.length > 0) return conflicts
    const recheck = (): number => {
      const isSame = (item: Item, at: number): boolean =>
        storedAt(item) === compared[at] && !shard.pending.has({ ...item, groupId })
      if (groups.locate(groupId) !== located || !conditions.every(isSame))
        return UNSTABLE_OFFSET_COMMIT
      // Kafka lets any transaction move the offsets of a group's members. A gateway never does.
      return (
        shard.get(groupId)?.group.checkCommit(OUTSIDER, -1, located.now(), false, { items: [] }) ??
        NONE
      )
    }
    const producer = transactions.forOffsets(commit, true)
    const verify = async (index: number): Promise<() => number> => {
      const verdict = await producer.verify(index)
      return () => verdict() || recheck()
    }
    const unknownGroupCode = ErrorCode.GROUP_ID_NOT_FOUND
    const request = {
      groupId,
      member: OUTSIDER,
      generation: -1,
      retentionMs: -1,
      unknownGroupCode,
      items,
    }
    const codes = await commitInTransaction(groups, request, { ...producer, verify })
    return codes.find((code) => code !== NONE) ?? []
  }

  /** Compares the offsets as they are in this turn. Returns the conflicts, or an error code. */
  async #compare(group: string, conditions: readonly Item[]): Promise<GroupOffset[] | number> {
    if (conditions.length === 0) return []
    const wanted = conditions.map((item) => ({ ...item, partitions: [item.partition] }))
    const { code, topics } = await fetchOffsets(this.#deps.groups, group, wanted, true)
    const found = topics.flatMap(({ topic, partitions }) =>
      partitions.map((one) => ({ topic, ...one })),
    )
    const failure = code || found.find((one) => one.code !== NONE)?.code
    return failure ?? found.filter(({ offset }, at) => offset !== conditions[at]?.expected)
  }
}
