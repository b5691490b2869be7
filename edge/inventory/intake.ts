// Reports the intake of one store from two listings and a few receipts. It reads no records. A
// store's cursor may contain a key, which would name a hidden topic, so the report is truncated
// instead.
import type { Context } from 'hono'
import { FormatError } from '../../src/base/errors.ts'
import type { ListedObject } from '../../src/ports/object-store.ts'
import { CLUSTER_NAME } from '../../src/security/acl/acl.ts'
import { listAll } from '../../src/tier/bucket/bulk-operations.ts'
import {
  INTAKE_PREFIX,
  REJECTED_PREFIX,
  parseIntakeKey,
  receiptKey,
  type IntakeName,
} from '../../src/tier/intake/intake-keys.ts'
import { decodeReceipts } from '../../src/tier/intake/receipt.ts'
import { checkAllowed, may } from '../auth/guard.ts'
import type { GatewayDeps } from '../deps.ts'
import { openStore, topicsOf, type OpenStore } from './stores.ts'
import type { IntakeReport, IntakeTotals, Rejection } from './types.ts'

/** With the object that shows that there are more, a listing takes five requests. */
const OBJECTS_MAX = 4_999
const REJECTIONS_MAX = 12
const WHY_LENGTH_MAX = 1_000

interface Found extends IntakeName, ListedObject {
  readonly topic: string | null
}

/** Counts the waiting and the rejected objects of the topics that the caller may see. */
export async function intake(context: Context, deps: GatewayDeps): Promise<IntakeReport> {
  const ports = openStore(context, deps)
  const only = context.req.query('topic')
  if (only !== undefined) checkAllowed(context, 'list', only)
  const topics = await topicsOf(context, deps, only)
  const names = new Map(topics.map(({ id, name }) => [id, name]))
  const isVisible = (topic: string | null): boolean =>
    topic === null ? may(context, 'monitor', CLUSTER_NAME) : may(context, 'list', topic)
  let isCut = false
  const list = async (prefix: string): Promise<Found[]> => {
    const found: Found[] = []
    let count = 0
    const own = only === undefined ? '' : `${topics[0]?.id ?? ''}/`
    for await (const object of listAll(ports.store, prefix + own)) {
      if (count++ === OBJECTS_MAX) break
      const name = parseIntakeKey(object.key)
      if (name !== null) found.push({ ...object, ...name, topic: names.get(name.topicId) ?? null })
    }
    isCut ||= count > OBJECTS_MAX
    return found.filter(({ topic }) => isVisible(topic))
  }
  const [waiting, rejected] = await Promise.all([list(INTAKE_PREFIX), list(REJECTED_PREFIX)])
  // A reason may quote a record.
  const newest = rejected
    .filter(({ topic }) => topic !== null && may(context, 'read', topic))
    .sort((a, b) => b.madeMs - a.madeMs)
    .slice(0, REJECTIONS_MAX)
  const rejections = await Promise.all(newest.map((found) => rejectionOf(ports, found)))
  return { waiting: byTopic(waiting), rejected: byTopic(rejected), rejections, isCut }
}

const byTopic = (objects: readonly Found[]): IntakeTotals[] =>
  Array.from(
    Map.groupBy(objects, ({ topic }) => topic),
    ([topic, own]) => ({
      topic,
      objects: own.length,
      bytes: own.reduce((sum, { size }) => sum + size, 0),
      oldestMs: Math.min(...own.map(({ madeMs }) => madeMs)),
      newestMs: Math.max(...own.map(({ madeMs }) => madeMs)),
    }),
  ).sort((a, b) => a.oldestMs - b.oldestMs)

async function rejectionOf({ store }: OpenStore, found: Found): Promise<Rejection> {
  const { topic, key, madeMs, size: bytes } = found
  const known = { topic: topic ?? '', key, madeMs, bytes, requests: null, why: null }
  const stored = await store.get(receiptKey(found))
  if (stored === null) return known
  try {
    const refused = decodeReceipts(stored.bytes).filter((one) => one.state === 'rejected')
    const why = refused[0]?.why.substring(0, WHY_LENGTH_MAX) ?? null
    return { ...known, requests: refused.length, why }
  } catch (error) {
    if (error instanceof FormatError) return known
    throw error
  }
}
