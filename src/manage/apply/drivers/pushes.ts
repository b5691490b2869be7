// Reads and writes the definitions of pushes. Files never undo a pause or move a push's position.
// An item's secret is the JSON of its `PushTarget`. An item without one, as in an export, leaves
// the secrets, the fixed headers and the URL's query as they are.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { decodeValues, encodeValues } from '../../../cluster/member/forward/plain-data.ts'
import { PUSH_DEFAULTS } from '../../../services/push/ports/pushes.ts'
import type {
  PushChanged,
  PushDefinition,
  PushTarget,
} from '../../../services/push/ports/pushes.ts'
import { PUSHES, listPushes, requestPush, servesPushes } from '../../client/admin/pushes.ts'
import type { Client } from '../../client/client.ts'
import { isCreation, type Change, type Driver, type Fields, type Run } from '../model.ts'
import { send } from './batches.ts'

type Shown = Pick<PushDefinition, 'topic' | 'url' | 'headerNames' | 'secretCount'>

const jsonOf = (value: unknown): string =>
  JSON.stringify(value, typeof value === 'object' ? Object.keys(value ?? {}).sort() : undefined)

/** Returns the fields of a push. Each option that differs from its default is JSON. */
export function pushFields(push: Shown, options: object): Fields {
  const defaults = new Map<string, unknown>(Object.entries(PUSH_DEFAULTS))
  const own = Object.entries(options).filter(
    ([name, x]) => jsonOf(x) !== jsonOf(defaults.get(name)),
  )
  const { origin, pathname } = new URL(push.url)
  const headers = push.headerNames.map((name) => name.toLowerCase()).sort()
  return {
    topic: push.topic,
    to: origin + pathname,
    ...Object.fromEntries(own.map(([name, value]) => [name, jsonOf(value)])),
    ...(push.secretCount > 0 && { secrets: String(push.secretCount) }),
    ...(headers.length > 0 && { headers: headers.join() }),
  }
}

/** Returns the options among the fields of a push. */
export const pushOptions = (fields: Fields): object =>
  Object.fromEntries(
    Object.entries(fields)
      .filter(([name]) => name in PUSH_DEFAULTS)
      .map(([name, text]) => [name, JSON.parse(text) as unknown]),
  )

/** Asks the brokers whether a push has this target. They tell only a user who may change it. */
async function compare(client: Client, name: string, secret: string): Promise<object> {
  const request = { ...(JSON.parse(secret) as PushTarget), name, dryRun: true }
  try {
    const { changes } = await requestPush(client, 'alter', request)
    return { hasSecret: changes.every((one) => one === 'author') }
  } catch (error) {
    if (error instanceof KafkaError) return {}
    throw error
  }
}

/** Throws if the caller may not describe a push. A listing hides it, as if it were gone. */
async function demandSight(client: Client, name: string): Promise<void> {
  if (!(await servesPushes(client))) return
  await requestPush(client, 'describe', { name }).catch((error: unknown) => {
    if (!(error instanceof KafkaError) || error.code !== ErrorCode.RESOURCE_NOT_FOUND) throw error
  })
}

function requestOf({ name, item, state }: Change): object {
  if (item === undefined) return { action: 'delete', name }
  const { fields, secret = '{}', defaults } = item
  const options = { ...PUSH_DEFAULTS, ...pushOptions(fields) }
  const change = { ...(JSON.parse(secret) as object), name, options }
  if (state !== undefined) return { ...change, action: 'alter' }
  // The default is the end too, but it keeps the progress that a link has copied.
  const from = defaults?.['from'] === 'end' ? undefined : (defaults?.['from'] ?? undefined)
  const place = from && /^\d/.test(from) ? { timeMs: Date.parse(from) } : from
  return { ...change, action: 'create', topic: fields['topic'], from: place }
}

async function order(run: Run, change: Change, dryRun: boolean): Promise<void> {
  const body = encodeValues([{ ...requestOf(change), ...(dryRun && { dryRun }) }])
  const request = async (): Promise<{ errorCode: number }[]> => {
    const outcome = await run.client.callAny(PUSHES, { body })
    if (!dryRun && outcome.errorCode === ErrorCode.NONE)
      for (const note of (decodeValues(outcome.body)[0] as PushChanged).notes)
        run.warn?.(change, note)
    // The same run may create the topic.
    const isDeclared = run.declared?.has(`topic ${change.item?.fields['topic']}`)
    const isEarly = isDeclared && outcome.errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    return [isEarly ? { errorCode: ErrorCode.NONE } : outcome]
  }
  await send(run, [change], request, change.item ? {} : { doneCode: ErrorCode.RESOURCE_NOT_FOUND })
}

/** Pushes. Their deletion loses their progress and their dead jobs, so it needs consent. */
export const pushes: Driver = {
  holdsData: true,
  renewsId: isCreation,
  async read({ client }, wanted) {
    const states = []
    for (const push of await listPushes(client)) {
      const { name, options, createdMs, state } = push
      const secret = wanted?.get(name)?.secret
      const known = secret !== undefined && (await compare(client, name, secret))
      // A blocked push has drifted. The change gives it the secrets and the rights of this run.
      const fields = { ...pushFields(push, options), ...(state === 'blocked' && { state }) }
      const warning = state === 'paused' ? 'it is paused, which files do not undo' : undefined
      states.push({ type: 'push' as const, name, id: String(createdMs), fields, warning, ...known })
    }
    const listed = new Set(states.map(({ name }) => name))
    for (const [name, item] of wanted ?? [])
      if (item === null && !listed.has(name)) await demandSight(client, name)
    return states
  },
  async check(run, changes) {
    const isServed = await servesPushes(run.client)
    for (const change of changes.filter(({ item }) => item !== undefined)) {
      const edits = (name: string): boolean => change.edits.some(({ field }) => field === name)
      if (!isServed) run.fail(change, 'these brokers have no pushes; upgrade them')
      else if (change.state && edits('topic'))
        run.fail(change, 'a push keeps its topic; give the new push another name', 'topic')
      else if (edits('to') && change.item?.secret === undefined)
        run.fail(change, 'a new receiver needs secrets', 'to')
      else await order(run, change, true)
    }
  },
  async write(run, changes) {
    for (const change of changes) await order(run, change, false)
    const repairs = changes.filter(({ item, state }) => item && state?.fields['state'])
    for (const { name, state, reason } of repairs.length > 0 ? await listPushes(run.client) : []) {
      const change = repairs.find((one) => one.name === name)
      if (change && state === 'blocked') run.fail(change, `it stays blocked: ${reason}`)
    }
  },
}
