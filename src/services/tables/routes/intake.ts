// Accepts puts and deletes while no broker responds, for tables with siblings or last write wins.
// The table's mode then comes from the bucket's metadata snapshot. The gateway checks all that it
// can without the key's state, because an acknowledged write must not be rejected later.
//
// A write gets a request id before it goes to a broker. It can then go to the intake even if its
// outcome is unknown, because the leader applies only one copy. It also gets a time, after which
// the leader refuses it. The 202 waits until then, so a stalled copy cannot replace the next write.
import type { Context } from 'hono'
import { callOf } from '../../../../edge/deadline.ts'
import type { GatewayDeps } from '../../../../edge/deps.ts'
import { ProblemError, badRequest, problemOf } from '../../../../edge/problems.ts'
import { parseIdempotency } from '../../../../edge/produce/exactly-once.ts'
import { afterOf, modeOf, tooLarge } from '../../../../edge/produce/produce.ts'
import { isUnknownTopic } from '../../../../edge/produce/result.ts'
import { parseUnsigned } from '../../../../edge/query.ts'
import type { CachedTopic } from '../../../../edge/topic-cache.ts'
import { responseOfError } from '../../../../edge/upstream/responses.ts'
import { hex } from '../../../base/bytes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import { sleep } from '../../../flow/backoff.ts'
import { markInDoubt } from '../../../record/named-producers.ts'
import { timeAfter, type IntakeStore } from '../../../tier/intake/inbox.ts'
import { rebindContext } from '../core/conflicts/context.ts'
import { checkMode, isUnconditional, type Mode } from '../core/conflicts/modes.ts'
import { encodeWrite, producerOf } from '../core/conflicts/stored-write.ts'
import { partitionOf } from '../core/record.ts'
import { SENT_AGE_MS_MAX } from '../ports/tables.ts'
import type { Change, TableCall, Written } from '../ports/tables.ts'
import { SENT_HEADER, type TableDeps } from './forward.ts'
import { tableOf, wordOf } from './parameters.ts'
import { HEADERS } from './responses.ts'

/** The room that the leader's headers need in the record. */
const HEADERS_BYTES_MAX = 1024
/** The difference between the clocks of a gateway and a leader that keeps writes in order. */
const SKEW_MS_MAX = 1000
/** Keys share the memory of their receipts in this many groups for each table. */
const KEY_GROUPS = 4096
const SKEWED =
  "This gateway's clock is over a second from a broker's, so table writes from the intake can " +
  'lose their order: synchronize the clocks'
const RULE =
  'Only a single put or delete without a condition, on a table with siblings or last write wins, ' +
  'can wait in the intake of a gateway with a store.'

/** Returns the client's Idempotency-Key. Throws a 400 problem if it is invalid. */
const requestIdOf = ({ req }: Context): string | undefined =>
  parseIdempotency((name) => (name === 'idempotency-key' ? req.header(name) : undefined))?.name

/** The options of a write that may arrive twice. */
export type Once = Pick<TableCall, 'requestId' | 'sentMs'>

/** The memory of one gateway. */
interface Memory {
  /** The last receipt for each group of keys with last write wins. */
  readonly receipts: Map<string, string>
  hasWarned: boolean
}

const memories = new WeakMap<IntakeStore, Memory>()

function memoryOf(inbox: IntakeStore): Memory {
  const memory = memories.get(inbox) ?? { receipts: new Map(), hasWarned: false }
  memories.set(inbox, memory)
  return memory
}

const groupOf = (context: Context, { key }: Change): string =>
  `${tableOf(context)}/${partitionOf(key, KEY_GROUPS)}`

/**
 * Runs `write`, or stores a single change in the intake and returns a 202 response with its
 * receipt.
 */
export async function writeOrStore(
  services: TableDeps,
  context: Context,
  changes: readonly Change[],
  write: (once: Once) => Promise<Written>,
  isRepeated = false,
): Promise<Written | Response> {
  const { deps } = services
  const [change, second] = changes
  const [way, after] = [modeOf(context), afterOf(context)]
  const inbox = way === 'direct' ? undefined : deps.inbox
  const isStorable = inbox && change && second === undefined && isUnconditional(change)
  const table = isStorable ? await findTable(services, context) : null
  if (!isStorable || table === null) {
    if (way === 'intake') throw badRequest(RULE)
    if (after !== undefined) throw behindIntake()
    if (deps.inbox !== undefined) await checkDrained(deps.inbox, context, changes)
    const sentMs = parseUnsigned(context.req.header(SENT_HEADER) ?? '') ?? undefined
    const writing = write({ requestId: requestIdOf(context), sentMs })
    return inbox === undefined ? writing : writing.catch(explain)
  }
  const requestId = requestIdOf(context) ?? hex(deps.crypto.randomBytes(16))
  const tried =
    way === 'append' && after === undefined
      ? await tryBrokers(deps, memoryOf(inbox), (sentMs) => write({ requestId, sentMs }))
      : { acceptedMs: timeAfter(after, deps.clock.wallMs()), failure: null, expiredMs: 0 }
  if ('results' in tried) return tried
  const { acceptedMs, failure, expiredMs } = tried
  try {
    const { topic } = table
    const isUnanswered = failure instanceof OperatingError && responseOfError(failure) === null
    if (!isUnanswered) await services.topics.confirm(topic, callOf(context, deps.clock))
    const { id, formerIds = [] } = topic.info
    const bound = rebindContext({ id, formerIds }, change)
    checkMode(table, bound)
    topic.checkWritable()
    const producerId = producerOf(deps.crypto, requestId, bound)
    const bytes = encodeWrite({ change: bound, acceptedMs, producerId }, deps)
    if (bytes.length + HEADERS_BYTES_MAX > topic.batchBytesMax) throw tooLarge(topic)
    if (isUnknown(failure)) markInDoubt(bytes)
    const partition = partitionOf(change.key, topic.info.partitions)
    const receipt = await inbox.put(table.id, [{ partition, bytes }], after)
    if (table.conflicts === 'last-write-wins') {
      memoryOf(inbox).receipts.set(groupOf(context, change), receipt)
      const leftMs = expiredMs - deps.clock.monotonicMs()
      if (isUnknown(failure) && leftMs > 0) await sleep(deps.clock, leftMs)
    }
    const location = `/v1/receipts/${receipt}`
    return context.json({ receipt, state: 'pending' }, 202, { ...HEADERS, location })
  } catch (error) {
    if (isUnknown(failure)) throw failure
    if (!isUnknownTopic(error) || isRepeated) throw error
    // The name may belong to a new table.
    return writeOrStore(services, context, changes, write, true)
  }
}

/** A write that no broker has confirmed. */
interface Unconfirmed {
  /** The wall time of the last attempt. The write must not win against those that came later. */
  readonly acceptedMs: number
  readonly failure: unknown
  /** The monotonic time from which no leader applies that attempt. */
  readonly expiredMs: number
}

/** Sends a write with its time. Throws unless it succeeds or may go to the intake. */
async function tryBrokers(
  { clock, log }: GatewayDeps,
  memory: Memory,
  write: (sentMs?: number) => Promise<Written>,
): Promise<Written | Unconfirmed> {
  for (let attempt = 1, isTimed = true; ; attempt++) {
    const [acceptedMs, beganMs] = [clock.wallMs(), clock.monotonicMs()]
    try {
      return await write(isTimed ? acceptedMs : undefined)
    } catch (failure) {
      const isLate = problemOf(failure)?.extensions?.['kafkaError'] === 'INVALID_TIMESTAMP'
      if (!isLate || !isTimed) {
        // An attempt without a time never expires.
        if (!isOutage(failure) || (!isTimed && isUnknown(failure))) throw failure
        return { acceptedMs, failure, expiredMs: beganMs + SENT_AGE_MS_MAX + SKEW_MS_MAX }
      }
    }
    const isSkewed = clock.monotonicMs() - beganMs < SENT_AGE_MS_MAX - SKEW_MS_MAX
    isTimed = !isSkewed && attempt === 1
    if (isSkewed && !memory.hasWarned) log?.('warn', 'configuration warning', { about: SKEWED })
    memory.hasWarned ||= isSkewed
  }
}

/** Throws `retry` if a change would read a key before this gateway's write to it has arrived. */
async function checkDrained(
  inbox: IntakeStore,
  context: Context,
  changes: readonly Change[],
): Promise<void> {
  const { receipts } = memoryOf(inbox)
  if (receipts.size === 0) return
  const groups = changes.flatMap((one) => (isUnconditional(one) ? [] : groupOf(context, one)))
  const waiting = Map.groupBy(groups, (group) => receipts.get(group))
  for (const [receipt, own] of waiting) {
    if (receipt === undefined) continue
    if ((await inbox.status(receipt))?.state === 'pending') throw behindIntake()
    for (const group of own) if (receipts.get(group) === receipt) receipts.delete(group)
  }
}

const behindIntake = (): OperatingError =>
  new OperatingError('retry', `An earlier write waits in the intake: retry later. ${RULE}`)

const isUnknown = (failure: unknown): boolean => problemOf(failure)?.status === 504

/** Returns the request's table if its writes may wait in the intake. */
async function findTable(
  { topics }: TableDeps,
  context: Context,
): Promise<(Mode & { readonly topic: CachedTopic }) | null> {
  const topic = await topics.find(tableOf(context)).catch((error: unknown) => {
    if (error instanceof KafkaError) return null
    throw error
  })
  if (topic === null || wordOf(topic.info.settings, 'table.enable') !== 'true') return null
  const conflicts = wordOf(topic.info.settings, 'table.conflicts')
  const takesIntake = conflicts === 'siblings' || conflicts === 'last-write-wins'
  return takesIntake ? { id: topic.info.id, conflicts, topic } : null
}

function isOutage(error: unknown): boolean {
  if (error instanceof OperatingError) return error.kind === 'retry' || error.kind === 'fenced'
  const status = problemOf(error)?.status
  return status === 503 || status === 504
}

/** Throws the error of a write, and says why the intake has not taken it. */
function explain(error: unknown): never {
  const problem = problemOf(error)
  if (problem?.status !== 503 || !isOutage(error)) throw error
  const detail = `${problem.detail.replace(/\.$/, '')}. ${RULE}`
  throw new ProblemError({ ...problem, detail }, error)
}
