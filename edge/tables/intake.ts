// Accepts puts and deletes while no broker responds, for tables with siblings or last write wins.
// The table's mode then comes from the bucket's metadata snapshot. The gateway checks all that it
// can without the key's state, because an acknowledged write must not be rejected later.
//
// A write gets a request id before it goes to a broker. It can then go to the intake even if its
// outcome is unknown, because the leader applies only one copy.
import type { Context } from 'hono'
import { hex } from '../../src/base/bytes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import type { Change, Written } from '../../src/ports/gateway/tables.ts'
import { checkMode, isUnconditional, type Mode } from '../../src/table/conflicts/modes.ts'
import { encodeWrite, producerOf } from '../../src/table/conflicts/stored-write.ts'
import { partitionOf } from '../../src/table/record.ts'
import { ProblemError, badRequest, problemOf } from '../problems.ts'
import { parseIdempotency } from '../produce/exactly-once.ts'
import { modeOf, tooLarge } from '../produce/produce.ts'
import type { CachedTopic } from '../topic-cache.ts'
import type { TableDeps } from './forward.ts'
import { tableOf, wordOf } from './parameters.ts'
import { HEADERS } from './responses.ts'

/** The room that the leader's headers need in the record. */
const HEADERS_BYTES_MAX = 1024
const RULE =
  'Only a single put or delete without a condition, on a table with siblings or last write wins, ' +
  'can wait in the intake of a gateway with a store.'

/** Returns the client's Idempotency-Key. Throws a 400 problem if it is invalid. */
const requestIdOf = ({ req }: Context): string | undefined =>
  parseIdempotency((name) => (name === 'idempotency-key' ? req.header(name) : undefined))?.name

/**
 * Runs `write`, or stores a single change in the intake and returns a 202 response with its
 * receipt.
 */
export async function writeOrStore(
  services: TableDeps,
  context: Context,
  [change, second]: readonly Change[],
  write: (requestId: string | undefined) => Promise<Written>,
): Promise<Written | Response> {
  const { deps } = services
  const way = modeOf(context)
  const inbox = way === 'direct' ? undefined : deps.inbox
  const isStorable = inbox && change && second === undefined && isUnconditional(change)
  const table = isStorable ? await findTable(services, context) : null
  if (!isStorable || table === null) {
    if (way === 'intake') throw badRequest(RULE)
    const writing = write(requestIdOf(context))
    return inbox === undefined ? writing : writing.catch(explain)
  }
  const requestId = requestIdOf(context) ?? hex(deps.crypto.randomBytes(16))
  // A write that has waited for a broker must not win against those that came meanwhile.
  const acceptedMs = deps.clock.wallMs()
  let failure: unknown = null
  try {
    if (way === 'append') return await write(requestId)
  } catch (error) {
    if (!isOutage(error)) throw error
    failure = error
  }
  try {
    checkMode(table, change)
    const { topic } = table
    const producerId = producerOf(deps.crypto, requestId, change)
    const bytes = encodeWrite({ change, acceptedMs, producerId }, deps)
    if (bytes.length + HEADERS_BYTES_MAX > topic.batchBytesMax) throw tooLarge(topic)
    const partition = partitionOf(change.key, topic.info.partitions)
    const receipt = await inbox.put(table.id, [{ partition, bytes }])
    const location = `/v1/receipts/${receipt}`
    return context.json({ receipt, state: 'pending' }, 202, { ...HEADERS, location })
  } catch (error) {
    throw problemOf(failure)?.status === 504 ? failure : error
  }
}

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
