// Handles the writes of a table. Every route becomes a list of changes, which `commit` applies.
// A condition or an increment reveals what a key holds, so it needs the right to read as well.
import type { Context } from 'hono'
import { callerOf } from '../../../../edge/auth/guard.ts'
import { readBody } from '../../../../edge/body.ts'
import { badRequest } from '../../../../edge/problems.ts'
import { enumParameter, integerParameter } from '../../../../edge/query.ts'
import { isUnconditional } from '../core/conflicts/modes.ts'
import { ABSENT, type Change, type Written } from '../ports/tables.ts'
import { forwardWrite, type TableDeps } from './forward.ts'
import { writeOrStore, type Once } from './intake.ts'
import { checkedType, parseChanges } from './json-in.ts'
import { TTL, checkedStep, conditionOf, keyOf, tableOf } from './parameters.ts'
import { CONDITION_FAILED, JSON_HEADERS, responseOf, resultProblem } from './responses.ts'

type Result = Written['results'][number]

const reveals = ({ kind, ifRevision }: Change): boolean =>
  kind === 'increment' || ifRevision !== undefined

function commit(
  services: TableDeps,
  context: Context,
  changes: readonly Change[],
  { requestId, sentMs }: Once,
): Promise<Written> {
  const table = tableOf(context)
  const caller = callerOf(context)
  if (caller !== undefined && changes.some(reveals)) caller.check('read', table)
  // A client that relies on these headers would double an increment.
  if (context.req.header('producer-id') !== undefined)
    throw badRequest('A table takes no Producer-Id: use an Idempotency-Key or a condition.')
  if (requestId !== undefined && (changes.length > 1 || !changes.every(isUnconditional))) {
    throw badRequest(
      'An Idempotency-Key covers only one put or delete without a condition: omit it, and make ' +
        'the write safe to repeat with a revision as its condition.',
    )
  }
  const isAtomic = enumParameter(context, 'atomic', ['true', 'false'], 'true') === 'true'
  const call = { table, requestId, sentMs, isAtomic }
  return services.deps.tables?.write(call, changes) ?? forwardWrite(services, call, changes)
}

function resultJson({ revision, isFailed, value }: Result): string {
  const extra = isFailed ? ',"failed":true' : value === null ? '' : `,"value":${value}`
  return `"revision":${revision === ABSENT ? 'null' : revision}${extra}`
}

const bodyOf = ({ deps }: TableDeps, context: Context): Promise<Uint8Array> =>
  readBody(context, { compression: deps.compression, bodyBytesMax: deps.limits.bodyBytesMax })

/** Applies a change to the key in the path. */
async function change(
  services: TableDeps,
  context: Context,
  { kind, value, by }: Pick<Change, 'kind' | 'value' | 'by'>,
): Promise<Response> {
  const key = keyOf(context)
  const ifRevision = conditionOf(context)
  const ttlMs = integerParameter(context, 'ttlMs', TTL) ?? undefined
  const seen = context.req.header('stratalog-context')
  callerOf(context)?.charge('produce', key.length)
  const changes = [{ kind, key, value, by, ifRevision, ttlMs, context: seen }]
  const write = (once: Once): Promise<Written> => commit(services, context, changes, once)
  const written = await writeOrStore(services, context, changes, write)
  if (written instanceof Response) return written
  const { isApplied, results } = written
  const result = results[0] as Result
  const etag = result.revision === ABSENT ? {} : { etag: `"${result.revision}"` }
  if (!isApplied) return resultProblem({ ...CONDITION_FAILED, headers: etag }, resultJson(result))
  return responseOf(`{${resultJson(result)}}`, { ...JSON_HEADERS, ...etag })
}

/** Handles `PUT …/keys/{key}`. */
export async function put(services: TableDeps, context: Context): Promise<Response> {
  const type = context.req.header('content-type') ?? ''
  const contentType = type === '' ? null : checkedType(type)
  const value = { bytes: await bodyOf(services, context), contentType }
  return change(services, context, { kind: 'put', value })
}

/** Handles `DELETE …/keys/{key}`. */
export const remove = (services: TableDeps, context: Context): Promise<Response> =>
  change(services, context, { kind: 'delete' })

/** Handles `POST …/increment/{key}`. */
export async function increment(services: TableDeps, context: Context): Promise<Response> {
  if (/\w/.test(new TextDecoder().decode(await bodyOf(services, context)))) {
    throw badRequest('An increment takes its step in the query, such as ?by=5.')
  }
  const by = checkedStep(context.req.query('by') ?? '1')
  return change(services, context, { kind: 'increment', by })
}

/** Handles `POST …/batch`. */
export async function batch(services: TableDeps, context: Context): Promise<Response> {
  if (conditionOf(context) !== undefined || context.req.header('stratalog-context') !== undefined) {
    throw badRequest("A batch takes 'ifRevision' and 'context' in its changes, not in headers.")
  }
  const changes = parseChanges(await bodyOf(services, context))
  const write = (once: Once): Promise<Written> => commit(services, context, changes, once)
  const written = await writeOrStore(services, context, changes, write)
  if (written instanceof Response) return written
  const { isApplied, results } = written
  const member = `"results":[{${results.map(resultJson).join('},{')}}]`
  if (!isApplied) return resultProblem(CONDITION_FAILED, member)
  return responseOf(`{${member}}`, JSON_HEADERS)
}
