// Creates, alters and deletes pushes for a caller whose rights are checked. Each change names the
// revision that it was based on, and throws OPERATION_NOT_ATTEMPTED if another has overtaken it.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { loginOf } from '../../../cluster/security/revoked.ts'
import type { Outcome } from '../../../cluster/decision.ts'
import { holdRefusal } from '../../../cluster/holds.ts'
import { deepEqual } from '../../../cluster/image-delta.ts'
import type { ClusterImage, TopicImage } from '../../../cluster/image.ts'
import { isCopy, linksOf, roleOf } from '../../../cluster/links/state.ts'
import { checkLevel, pushOf, type StoredPush } from '../../../cluster/pushes.ts'
import { OFFSETS_TOPIC, isHiddenTopic } from '../../../cluster/topic-name.ts'
import type { Identity } from '../../../security/identity.ts'
import { invalid } from '../core/orders.ts'
import { shownUrl } from '../core/receiver.ts'
import { PUSH_DEFAULTS } from '../ports/pushes.ts'
import type { PushChange, PushChanged, PushRequest } from '../ports/pushes.ts'
import type { PushDeps } from './context.ts'
import type { CourierDeps } from './courier.ts'
import { placeNotes } from './place-notes.ts'
import { deadTopicOf, offsetsAt, pendingSkips, startOf } from './progress.ts'
import { endOf, lackOf, obstacleNotes, reuseOf, secretOf, shown, standbyOf } from './standing.ts'
import type { Secret } from './standing.ts'
import { expected, runTask } from './tasks.ts'

/** Dependencies of the changes. */
export type DefinitionDeps = Omit<CourierDeps, 'memory'>

const SKIPS_MAX = 32
const NOWHERE = { topicId: '', offsets: [] }
/** The logins whose end brokers see. Others may rest on an auth file, even that of a gateway. */
const SEEN = /^(none|mTLS|PLAIN|SCRAM-.+|OAUTHBEARER)$/

/** Returns a topic that clients can read. */
export function topicOf({ member }: PushDeps, name: string): TopicImage {
  const topic = member.image().topicByName(name)
  if (topic !== undefined && !isHiddenTopic(name)) return topic
  throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, 'The topic does not exist.')
}

/** Stores a push. */
export async function store(
  { member }: PushDeps,
  push: StoredPush,
  secret?: Secret,
): Promise<PushChanged> {
  const { name, revision } = push
  const update = { name, revision, push, ...(secret && { secret: JSON.stringify(secret) }) }
  const stored = await member.controller.alterPush(update)
  return { push: shown(stored ?? push), changes: [], notes: [] }
}

/** Applies a change. No secret goes to a URL for which it was not given. */
function changed(
  deps: DefinitionDeps,
  [before, old]: readonly [StoredPush, Secret | null],
  change: PushChange,
  { principal, host, listener, mechanism, tokenId, certificateKey, roles }: Identity,
): { push: StoredPush; secret: Secret; changes: string[]; notes: string[] } {
  const kept = (change.url ?? old?.url) === old?.url ? old : null
  const { url = kept?.url, secrets = kept?.secrets, headers = kept?.headers ?? {} } = change
  if (url === undefined || secrets === undefined)
    throw invalid('Give the URL and the secret together, because the push keeps neither.')
  const fault = deps.attempts.faultOf({ url, secrets, headers })
  if (fault !== null) throw invalid(`${fault}.`)
  const identity = {
    principal,
    host,
    listener,
    mechanism,
    tokenId,
    ...(certificateKey !== undefined && { certificateKey }),
    ...(roles !== undefined && { roles }),
  }
  const login = loginOf(deps.member.image().security, identity)
  const secret = { url, secrets, headers, identity, login }
  const lack = lackOf(deps, before, identity)
  const refusal = !SEEN.test(mechanism)
    ? 'the removal of an API key or an issuer would not stop it, so log in as a user of the cluster'
    : lack === null
      ? endOf(deps, secret)
      : `the ACLs must give it ${lack}, and a provider's role does not count`
  if (refusal !== null) {
    const text = `A push cannot run as ${principal}: ${refusal}.`
    throw new KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED, text)
  }
  const options = { ...before.options, ...change.options }
  const names = { url: shownUrl(url), headerNames: Object.keys(headers).sort() }
  const push = { ...before, ...names, secretCount: secrets.length, options, author: principal }
  const was: Record<string, unknown> = { ...old, ...before.options, author: before.author }
  const changes = Object.entries({ url, secrets, headers, ...options, author: principal })
    .filter(([name, value]) => !deepEqual(value, was[name]))
    .map(([name]) => name)
  const dropped = change.headers === undefined && kept === null ? before.headerNames : []
  const notes =
    dropped.length > 0 ? [`It no longer sends these headers: ${dropped.join(', ')}`] : []
  return { push: { ...push, ended: null }, secret, changes, notes }
}

/** Serves `alter`. */
export async function alter(
  deps: DefinitionDeps,
  before: StoredPush,
  change: PushChange,
  identity: Identity,
): Promise<PushChanged> {
  const old = secretOf(deps.member.image(), before.name)
  const { push, secret, ...said } = changed(deps, [before, old], change, identity)
  said.notes.push(...obstacleNotes(deps, push, secret))
  if (change.dryRun === true) return { push: shown(push), ...said }
  const result = { ...(await store(deps, push, secret)), ...said }
  const isRepair = said.changes.some((name) => ['url', 'secrets', 'headers'].includes(name))
  const endsOrder = before.options.ordered && !push.options.ordered
  return isRepair || endsOrder ? hurried(deps, result, endsOrder) : result
}

/** Serves `create`. The start is fixed before it returns. */
export async function create(
  deps: DefinitionDeps,
  request: PushRequest<'create'>,
  identity: Identity,
): Promise<PushChanged> {
  const { member, ports, creator, log } = deps
  const { name, from } = request
  const topic = topicOf(deps, request.topic)
  const image = member.image()
  checkLevel(image, deps.settings.broker.finalizesFeatures)
  const reuse = reuseOf(deps, topic)
  if (reuse !== null) throw invalid(`${reuse}.`)
  const known = pushOf(image, name)
  const blank: StoredPush = {
    name,
    topic: topic.name,
    url: '',
    headerNames: [],
    secretCount: 0,
    author: '',
    createdMs: Math.floor(ports.clock.wallMs()),
    revision: 0,
    paused: null,
    lost: 0,
    options: PUSH_DEFAULTS,
    start: NOWHERE,
    past: NOWHERE,
    cleared: NOWHERE,
    ended: null,
  }
  const { push, secret, changes } = changed(deps, [blank, null], request, identity)
  if (known !== undefined) {
    const whole = { ...secret, name, options: push.options }
    const again = changed(deps, [known, secretOf(image, name)], whole, identity)
    const note = `It keeps its position. 'stratalog push replay ${name} --from start' moves it back`
    if (known.topic === topic.name && again.changes.length === 0)
      return { push: shown(known), changes: [], notes: from === undefined ? [] : [note] }
    throw new KafkaError(ErrorCode.DUPLICATE_RESOURCE, `Another push has the name ${name}.`)
  }
  const role = roleOf(image, topic.id)
  const inherits = isCopy(role) || (from === undefined && role?.parting !== undefined)
  const notes = [standbyOf(image, topic.name) ?? []].flat()
  // Without the source's progress, only the first record is sure to skip nothing.
  const isBlind = isCopy(role) && linksOf(image).get(role?.link ?? '')?.options.groups.length === 0
  if (isBlind && from !== undefined && from !== 'start')
    throw invalid('The link copies no groups, so a later start may skip undelivered records.')
  if (isBlind) notes.push('That link copies no groups, so the push will repeat all records')
  else if (inherits) notes.push('If a link has copied the progress of this name, it goes on there')
  const { isCompacting, minCompactionLagMs } = deps.settings.topic(topic.configs)
  if (isCompacting && minCompactionLagMs === 0)
    notes.push('Compaction can remove a record before its delivery. Set min.compaction.lag.ms')
  const first = from ?? (isBlind ? 'start' : 'end')
  notes.push(...(await placeNotes(deps, topic, first, 'create')))
  if (request.dryRun === true) return { push: shown(push), changes, notes }
  const place = { name, from: first, continues: inherits && from === undefined }
  const start = { topicId: topic.id, offsets: await startOf(deps, topic, place) }
  const hasPast = isCompacting && first !== 'end'
  const past = hasPast ? { ...start, offsets: await offsetsAt(deps, topic, 'end') } : NOWHERE
  if (image.topicByName(OFFSETS_TOPIC) === undefined) {
    await creator.createOne(OFFSETS_TOPIC)
    await log.fresh.catchUp()
  }
  // A push of this name may have left a state, if its last lease has raced its deletion.
  if (!inherits) await runTask(deps, name, 'forget', { name, topic: topic.name, revision: 0 })
  return { ...(await store(deps, { ...push, start, past }, secret)), changes, notes }
}

/** Serves `resume`. */
export async function resume(
  deps: DefinitionDeps,
  push: StoredPush,
  { skip }: PushRequest<'resume'>,
): Promise<PushChanged> {
  const next = { ...push, paused: null }
  if (skip !== undefined) {
    const { id: topicId, partitions } = topicOf(deps, push.topic)
    const at = { topicId, partition: skip.partition }
    if (!partitions.has(at.partition) || skip.offset >= (await deps.log.bounds(at)).end)
      throw invalid(`The topic ${push.topic} has no such record.`)
    // A replayed job looks settled, so a skip stays for as long as there is room.
    const { skipped = [] } = push
    const kept = skipped.length < SKIPS_MAX ? skipped : await pendingSkips(deps, push)
    if (kept.length >= SKIPS_MAX) throw invalid(`${SKIPS_MAX} skips still wait for their records.`)
    next.skipped = [...kept, { ...at, offset: skip.offset }]
  }
  const notes = obstacleNotes(deps, next, secretOf(deps.member.image(), push.name))
  return hurried(deps, { ...(await store(deps, next)), notes })
}

/** Adds to a stored change that the failed records come again now, as a repair calls for. */
async function hurried(
  deps: DefinitionDeps,
  result: PushChanged,
  endsOrder = false,
): Promise<PushChanged> {
  const { name } = result.push
  try {
    await deps.log.fresh.catchUp()
    await runTask(deps, name, 'hurry', { name, endsOrder })
    return result
  } catch (error) {
    const note = `Its failed records keep their waits: ${expected(error).message}`
    return { ...result, notes: [...result.notes, note] }
  }
}

/** Serves `delete`. After a failure the push stays paused. What a link has copied stays too. */
export async function remove(deps: DefinitionDeps, push: StoredPush): Promise<PushChanged> {
  const { member, log } = deps
  const { name, topic } = push
  const isOwn = (image: ClusterImage): boolean =>
    !isCopy(roleOf(image, image.topicByName(topic)?.id ?? ''))
  const check = (refusal: Outcome | null | undefined, text: string): void => {
    if (refusal && refusal.code !== ErrorCode.NONE)
      throw new KafkaError(refusal.code, `Cannot delete its dead jobs${text}: ${refusal.message}`)
  }
  const kept = deadTopicOf(deps, push)
  if (kept && isOwn(member.image())) check(holdRefusal(member.image(), kept), '')
  const paused = `Its deletion is not finished. Repeat 'stratalog push delete ${name}'`
  const result = await store(deps, { ...push, paused })
  const { revision } = result.push
  const dropJobs = async (): Promise<void> => {
    const dead = deadTopicOf(deps, push)
    const outcomes =
      dead && (await member.controller.deleteTopics([{ name: null, topicId: dead.id }]))
    check(outcomes?.[0], ', so the push is paused')
  }
  await log.fresh.catchUp()
  if (isOwn(member.image())) {
    await dropJobs()
    await runTask(deps, name, 'forget', { name, topic, revision })
    // A running request could add a job for as long as the push had its progress.
    await log.fresh.catchUp()
    await dropJobs()
  }
  await member.controller.alterPush({ name, revision, push: null })
  return { ...result, push: shown(push) }
}
