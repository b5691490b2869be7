// Lists, creates, changes, describes and deletes tables. A table is a topic, so these handlers work
// on the Upstream port and need the same rights as Kafka's admin requests.
import type { Context } from 'hono'
import { callerOf, changeBy, checkAllowed, may } from '../../../../edge/auth/guard.ts'
import { readBody } from '../../../../edge/body.ts'
import { callOf } from '../../../../edge/deadline.ts'
import type { GatewayDeps } from '../../../../edge/deps.ts'
import type { JsonReader } from '../../../../edge/json/json-reader.ts'
import { JSON_TYPE } from '../../../../edge/media-types.ts'
import { ProblemError, badRequest, type Problem } from '../../../../edge/problems.ts'
import { PARTITION_MAX } from '../../../../edge/query.ts'
import { readSetting } from '../../../../edge/routes/topics.ts'
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import type { Call, NewTopicInfo, TopicCondition, TopicInfo } from '../../../ports/upstream.ts'
import { indexesFault, indexesOf } from '../core/indexes.ts'
import { forwardRead, send, type TableDeps } from './forward.ts'
import { parseObject, readInteger } from './json-in.ts'
import { TTL, readOf, tableOf, wordOf } from './parameters.ts'
import { HEADERS, unknownTable } from './responses.ts'

const BODY_BYTES_MAX = 256 * 1024
const COUNT = { min: 1, max: PARTITION_MAX }
/** A table cannot grow, so its default spreads evenly over two, three or six brokers. */
const PARTITIONS_DEFAULT = 6
const REQUIRED = { 'cleanup.policy': 'compact', 'table.enable': 'true' }
/** A new table overrides weaker defaults of the brokers. */
const DURABLE: Readonly<Record<string, string>> = {
  'ack.after': 'fsync',
  'unclean.leader.election.enable': 'false',
}
const DEFAULTS: Readonly<Record<string, string>> = {
  'table.conflicts': 'ordered',
  'table.ttl.ms': '0',
  'table.history.ms': '0',
  'table.indexes': '',
}

const EXISTS: Problem = {
  status: 412,
  type: 'table-exists',
  title: 'The name is taken',
  detail: 'A table or topic of this name exists, and nothing has changed: use another name.',
}

const OTHER_INDEXES: Problem = {
  status: 412,
  type: 'condition-failed',
  title: 'Condition failed',
  detail: 'The indexes have changed meanwhile, so nothing has changed: look at them again.',
  headers: HEADERS,
}

const isTable = ({ settings }: TopicInfo): boolean => wordOf(settings, 'table.enable') === 'true'

const pathsOf = (items: readonly string[]): Record<string, string> =>
  Object.fromEntries(indexesOf(items).map(({ name, path }) => [name, path]))

function toJson({ name, partitions, replicas = 1, settings: own }: TopicInfo): object {
  const settings = { ...DEFAULTS, ...own }
  const items = settings['table.indexes']?.match(/[^,\s]+/g) ?? []
  return {
    name,
    partitions,
    replicas,
    conflicts: wordOf(settings, 'table.conflicts'),
    ttlMs: Number(settings['table.ttl.ms']),
    historyMs: Number(settings['table.history.ms']),
    indexes: pathsOf(items),
  }
}

/** Handles `GET /v1/tables`. */
export async function list({ deps }: TableDeps, context: Context): Promise<Response> {
  const all = await deps.upstream.topics(callOf(context, deps.clock))
  const visible = all.filter((topic) => isTable(topic) && may(context, 'list', topic.name))
  return context.json(visible.map(toJson), 200, HEADERS)
}

/** Handles `GET /v1/tables/{table}`. */
export async function describe(services: TableDeps, context: Context): Promise<Response> {
  const { tables } = services.deps
  if (tables === undefined) return forwardRead(services, context, {})
  const info = await tables.describe(readOf(context))
  const indexes = Object.fromEntries(info.indexes.map(({ name, path }) => [name, path]))
  return context.json({ ...info, indexes }, 200, HEADERS)
}

/** Handles `DELETE /v1/tables/{table}`. */
export async function drop({ deps, topics }: TableDeps, context: Context): Promise<Response> {
  const name = tableOf(context)
  const topic = await deps.upstream.topic(name)
  if (topic === null || !isTable(topic)) throw unknownTable()
  await deps.upstream.deleteTopic(name, changeBy(context), context.req.query('id') ?? topic.id)
  await callerOf(context)?.changed(`Topic:${name}`, 'deleted')
  topics.invalidate(name)
  return context.body(null, 204, HEADERS)
}

/** Handles `PUT /v1/tables/{table}`. Omitted members keep their values. */
export async function define({ deps, topics }: TableDeps, context: Context): Promise<Response> {
  const name = tableOf(context)
  if (!may(context, 'alter', name)) checkAllowed(context, 'create', name)
  const options = { compression: deps.compression, bodyBytesMax: BODY_BYTES_MAX }
  const { wanted, expected } = parseDefinition(name, await readBody(context, options))
  topics.invalidate(name)
  let topic = await deps.upstream.topic(name)
  const hasCondition = Object.keys(expected).length > 0
  if (topic === null && !hasCondition && context.req.header('if-match') === undefined) {
    const created = await create(deps, context, wanted)
    if (created !== null) return context.json(toJson(created), 201, HEADERS)
    topic = await deps.upstream.topic(name)
  }
  if (topic === null) throw unknownTable()
  if (!may(context, 'list', name)) checkAllowed(context, 'alter', name)
  if (context.req.header('if-none-match') === '*') throw new ProblemError(EXISTS)
  if (Object.keys(wanted.settings).some((setting) => !(setting in DEFAULTS))) {
    checkAllowed(context, 'settings', name)
  }
  checkFixed(topic, wanted)
  const current = { ...DEFAULTS, ...topic.settings }
  const changed = Object.entries({ ...wanted.settings, ...REQUIRED }).filter(
    // A table must set its policy itself, and the topic may only have inherited it.
    ([setting, value]) => current[setting] !== value || (setting in REQUIRED && !isTable(topic)),
  )
  const settings = { ...wanted.settings, ...(!isTable(topic) && REQUIRED) }
  if (changed.length > 0 || hasCondition) checkAllowed(context, 'alter', name)
  // Only the controller knows that a setting is unchanged: this broker may lag.
  if (hasCondition || (Object.keys(settings).length > 0 && may(context, 'alter', name))) {
    await configure(deps, topic, { settings, expected }, changeBy(context))
  }
  if (changed.length > 0) {
    const text = `changed ${JSON.stringify(Object.fromEntries(changed))}`
    await callerOf(context)?.changed(`Topic:${name}`, text)
  }
  return context.json(toJson({ ...topic, settings: { ...current, ...settings } }), 200, HEADERS)
}

/** Returns null if another request has created the topic first. */
async function create(
  { upstream }: GatewayDeps,
  context: Context,
  wanted: NewTopicInfo,
): Promise<TopicInfo | null> {
  checkAllowed(context, 'create', wanted.name)
  const settings = { ...DURABLE, ...wanted.settings, ...REQUIRED }
  const requested = { partitions: PARTITIONS_DEFAULT, ...wanted, settings }
  try {
    const topic = await upstream.createTopic(requested, changeBy(context))
    await callerOf(context)?.changed(`Topic:${wanted.name}`, `created ${JSON.stringify(requested)}`)
    // An older broker hides the settings from a user who may only create.
    return { ...topic, settings: { ...settings, ...topic.settings } }
  } catch (error) {
    if (error instanceof KafkaError && error.code === ErrorCode.TOPIC_ALREADY_EXISTS) return null
    throw error
  }
}

async function configure(
  deps: GatewayDeps,
  { name, id }: TopicInfo,
  { settings, expected }: Pick<NewTopicInfo, 'settings'> & { readonly expected: TopicCondition },
  call: Call,
): Promise<void> {
  if (deps.upstream.configureTopic !== undefined) {
    return deps.upstream
      .configureTopic(name, settings, { id, ...expected }, call)
      .catch((error: unknown) => {
        const isUnmet =
          error instanceof KafkaError && error.code === ErrorCode.OPERATION_NOT_ATTEMPTED
        throw isUnmet ? new ProblemError(OTHER_INDEXES) : error
      })
  }
  const ifIndexes = expected.indexes && pathsOf(expected.indexes)
  const request = {
    method: 'PUT',
    path: `/v1/tables/${name}`,
    type: JSON_TYPE,
    headers: { ...call.headers, 'if-match': '*' },
    body: JSON.stringify({ settings, ifId: expected.id, ifIndexes }),
    isIdempotent: ifIndexes === undefined,
    call,
  } as const
  if ((await send(deps, request, [412])).status === 412) throw new ProblemError(OTHER_INDEXES)
}

/** Throws a 409 problem if the topic differs in something that this route cannot change. */
function checkFixed(topic: TopicInfo, wanted: NewTopicInfo): void {
  const { partitions, replicas = 1, settings } = topic
  let detail: string
  if (!isTable(topic) && settings['cleanup.policy'] !== 'compact') {
    detail = 'A topic of this name exists. Set its cleanup.policy to compact, or use another name.'
  } else if (partitions !== (wanted.partitions ?? partitions)) {
    detail =
      `It has ${partitions} partitions, and keys cannot move to others. ` +
      "Omit 'partitions', or copy the keys to a new table."
  } else if (replicas !== (wanted.replicas ?? replicas)) {
    detail = `Its replication factor is ${replicas}. Omit 'replicas', or reassign its partitions.`
  } else return
  throw new ProblemError({
    status: 409,
    type: 'table-differs',
    title: 'Table exists with a different definition',
    detail,
    extensions: { partitions, replicas },
  })
}

function parseDefinition(
  name: string,
  body: Uint8Array,
): { wanted: NewTopicInfo; expected: TopicCondition } {
  const expected: { id?: string; indexes?: string[] } = {}
  const counts: { partitions?: number; replicas?: number } = {}
  const settings = new Map<string, string>()
  parseObject(body, (reader) => ({
    partitions: () => (counts.partitions = readInteger(reader, COUNT)),
    replicas: () => (counts.replicas = readInteger(reader, COUNT)),
    conflicts: () => settings.set('table.conflicts', reader.string()),
    ttlMs: () => settings.set('table.ttl.ms', String(readInteger(reader, TTL))),
    historyMs: () => settings.set('table.history.ms', String(readInteger(reader, TTL))),
    indexes: () => settings.set('table.indexes', readIndexes(reader).join(',')),
    ifId: () => (expected.id = reader.string()),
    ifIndexes: () => (expected.indexes = readIndexes(reader)),
    settings: () => reader.object((setting) => settings.set(setting, readSetting(reader))),
  }))
  for (const [setting, value] of Object.entries(REQUIRED)) {
    if ((settings.get(setting) ?? value) === value) settings.delete(setting)
    else throw badRequest(`A table has ${setting}=${value}: omit the setting.`)
  }
  return { wanted: { name, ...counts, settings: Object.fromEntries(settings) }, expected }
}

/** Returns the items of `table.indexes`. */
function readIndexes(reader: JsonReader): string[] {
  const items: string[] = []
  reader.object((index) => {
    const item = `${index}:${reader.string()}`
    if (indexesFault([item]) === null) return items.push(item)
    throw badRequest(`The index "${index}" needs a name such as sku and a path such as $.a[*].b`)
  })
  const fault = indexesFault(items)
  if (fault !== null) throw badRequest(`'indexes' is invalid: ${fault}.`)
  return items
}
