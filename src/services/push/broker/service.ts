// Serves the requests for pushes, over Kafka and HTTP: it checks the rights, acts and audits. The
// right is Alter on `/pushes/NAME`, which no right on topics includes, because a push can send a
// topic's records anywhere, and reach what the brokers reach.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { attempt, catchUpAs, demand, demandGuarded, record } from '../../../broker/admin/actor.ts'
import { remembering, type UsedRights } from '../../../broker/admin/actor.ts'
import { hasCode } from '../../../broker/cluster-log/partition-lookup.ts'
import type { ImageDelta } from '../../../cluster/image-delta.ts'
import { decodeValues, encodeValues } from '../../../cluster/member/forward/plain-data.ts'
import { pushOf, pushesOf, type StoredPush } from '../../../cluster/pushes.ts'
import { RACE_ATTEMPTS_MAX } from '../../../flow/retry-policies.ts'
import { Operation, PUSH_PREFIX, ResourceType } from '../../../security/acl/acl.ts'
import type { Rights } from '../../../security/acl/guard.ts'
import { NO_AUDIT } from '../../../security/audit/audit-event.ts'
import type { Identity } from '../../../security/identity.ts'
import type { QueueLeaderDeps } from '../../queues/broker/leader/context.ts'
import { checkRequest, invalid } from '../core/orders.ts'
import { shownUrl } from '../core/receiver.ts'
import type { PushActions, PushRequest, PushResult, PushStatus } from '../ports/pushes.ts'
import { Attempts } from './attempt.ts'
import { RUN_TASK, type Json, type PushDeps } from './context.ts'
import { post } from './courier.ts'
import { alter, create, remove, resume, store, topicOf } from './definitions.ts'
import type { DefinitionDeps } from './definitions.ts'
import { Owner } from './owner.ts'
import { offsetsAt, pendingSkips, queueOf, storeLosses } from './progress.ts'
import { replay } from './replay.ts'
import { unmeasured } from './run.ts'
import { obstacleOf, routeOf, secretOf, standbyOf } from './standing.ts'
import { expected, runTask, type Tasks } from './tasks.ts'

type Named = Exclude<PushRequest, { action: 'list' }>

const LIST_MS = 2000
const DEAD_JOBS_DEFAULT = 100
/** The actions that only look, and those that let records out. */
const LOOKING: readonly string[] = ['describe', 'dead']
const SENDING: readonly string[] = ['create', 'alter', 'resume', 'replay']

/** The members of a request that the audit log may have. */
function audited(request: Named): object {
  const { action, topic, from, options, url, secrets, headers } = request as PushRequest<'create'>
  const { skip } = request as PushRequest<'resume'>
  const shown = {
    skip,
    url: URL.canParse(url) ? shownUrl(url) : undefined,
    secrets: secrets?.length,
  }
  return { action, topic, from, options, ...shown, headers: headers && Object.keys(headers).length }
}

/** The pushes of the cluster, as one broker serves them. */
export class PushService {
  readonly #deps: DefinitionDeps
  readonly #owner: Owner

  constructor(broker: PushDeps) {
    const attempts = new Attempts(broker.ports, broker.settings)
    this.#deps = { ...broker, attempts }
    this.#owner = new Owner(broker, attempts)
  }

  start(): void {
    this.#owner.start()
  }

  onMetadata(delta: ImageDelta): void {
    this.#owner.follow(delta)
  }

  close(): Promise<void> {
    return this.#owner.close()
  }

  /** Serves `onGone` of the queues. */
  readonly onGone: QueueLeaderDeps['onGone'] = async (...loss) =>
    (await storeLosses(this.#deps, ...loss).catch(expected)) === undefined

  /** Serves `RUN_TASK`. */
  async serve({ body }: Json): Promise<Json> {
    const [name, input, version] = decodeValues(body) as [keyof Tasks, never, number]
    if (this.#deps.member.image().version < version) await this.#deps.log.fresh.catchUp()
    return { body: encodeValues([await this.#owner.tasks[name](input)]) }
  }

  /** Validates and runs a request. Throws a KafkaError. After REQUEST_TIMED_OUT, repeat it. */
  async run<Action extends keyof PushActions>(
    request: PushRequest<Action>,
    access: Rights,
  ): Promise<PushResult<Action>> {
    try {
      return (await this.#run(checkRequest(request), remembering(access))) as PushResult<Action>
    } catch (error) {
      if (error instanceof KafkaError) throw error
      throw new KafkaError(ErrorCode.REQUEST_TIMED_OUT, expected(error).message)
    }
  }

  async #run(request: PushRequest, access: UsedRights): Promise<unknown> {
    const { member, audit } = this.#deps
    if (request.action === 'list') return this.#list(access)
    const { action, name } = request
    const looks = LOOKING.includes(action)
    if (!looks) demandGuarded({ access, image: () => member.image() })
    const operation = looks ? Operation.DESCRIBE : Operation.ALTER
    if (!access.check(operation, ResourceType.TOPIC, PUSH_PREFIX + name)) {
      const right = `${looks ? 'Describe' : 'Alter'} on Topic:${PUSH_PREFIX}NAME`
      const text = `Authorization failed: this needs ${right}.`
      throw new KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED, text)
    }
    const act = async (): Promise<unknown> => {
      for (let attempts = 1; ; attempts++) {
        await catchUpAs(access, this.#deps)
        const { topic } = request.action === 'create' ? request : this.#find(name)
        if (SENDING.includes(action)) demand({ access }, Operation.READ, ResourceType.TOPIC, topic)
        try {
          return await this.#act(request, access.identity)
        } catch (error) {
          if (attempts === RACE_ATTEMPTS_MAX || !hasCode(error, ErrorCode.OPERATION_NOT_ATTEMPTED))
            throw error
        }
      }
    }
    if (looks || ('dryRun' in request && request.dryRun)) return act()
    const [actor, content] = [{ access, audit: audit?.log ?? NO_AUDIT }, audited(request)]
    const result = await attempt(actor, act(), `Push:${name}`, content)
    await record(actor, () => [[`Push:${name}`, ErrorCode.NONE, content]])
    return result
  }

  #find(name: string): StoredPush {
    const push = pushOf(this.#deps.member.image(), name)
    if (push !== undefined) return push
    throw new KafkaError(ErrorCode.RESOURCE_NOT_FOUND, `There is no push ${name}.`)
  }

  async #act(request: Named, identity: Identity): Promise<PushResult<Named['action']>> {
    const deps = this.#deps
    if (request.action === 'create') return create(deps, request, identity)
    const push = this.#find(request.name)
    const image = deps.member.image()
    const [{ name }, queue] = [push, queueOf(push)]
    switch (request.action) {
      case 'describe':
        return runTask(deps, name, 'describe', { name }).catch((error: unknown) =>
          this.#unreached(push, expected(error).message),
        )
      case 'alter':
        return alter(deps, push, request, identity)
      case 'pause':
        return store(deps, { ...push, paused: `${identity.principal} has paused it` })
      case 'resume':
        return resume(deps, push, request)
      case 'delete':
        return remove(deps, push)
      case 'test':
        return this.#test(push)
      case 'dead': {
        const { from = 0, limit = DEAD_JOBS_DEFAULT } = request
        const { jobs, ...page } = await deps.queues.deadJobs(queue, { from, limit })
        return { ...page, jobs: jobs.map(({ key: _, value: __, headers: ___, ...job }) => job) }
      }
      case 'drop': {
        const topic = topicOf(deps, push.topic)
        const cleared = { topicId: topic.id, offsets: await offsetsAt(deps, topic, 'start') }
        const records = await deps.queues.dropDead(queue)
        if (records === null)
          throw new KafkaError(ErrorCode.POLICY_VIOLATION, 'Replayed jobs are not settled yet.')
        await deps.member.controller.alterPush({ name, seen: push.lost, cleared })
        return { records }
      }
      case 'replay': {
        const standby = standbyOf(image, push.topic)
        if (standby !== null) throw new KafkaError(ErrorCode.POLICY_VIOLATION, `${standby}.`)
        if (push.skipped?.length) {
          await store(deps, { ...push, skipped: await pendingSkips(deps, push) })
          await deps.log.fresh.catchUp()
        }
        if (request.from === 'dead') return { records: await deps.queues.retryDead(queue) }
        return replay(deps, this.#find(name), request.from)
      }
    }
  }

  async #test(push: StoredPush): Promise<PushResult<'test'>> {
    const { member, ports } = this.#deps
    const { name, topic } = push
    const secret = secretOf(member.image(), name)
    if (secret === null) throw invalid(`${obstacleOf(this.#deps, push, secret)?.reason}.`)
    if (!this.#deps.settings.read.boolean('push.enable'))
      throw new KafkaError(ErrorCode.POLICY_VIOLATION, 'This broker has push.enable=false.')
    const value = new TextEncoder().encode(JSON.stringify({ type: 'stratalog.test', push: name }))
    const place = { partition: -1, offset: -1, timestampMs: Math.floor(ports.clock.wallMs()) }
    const records = [{ ...place, deliveries: 1, key: null, value, headers: [] }]
    const route = routeOf(member.image(), push, secret)
    return (await post(this.#deps, route, { topic, records })).attempt
  }

  async #list(access: Rights): Promise<PushStatus[]> {
    const { member, log } = this.#deps
    await log.fresh.catchUp()
    const image = member.image()
    const pushes = pushesOf(image).filter(({ name }) =>
      access.allows(Operation.DESCRIBE, ResourceType.TOPIC, PUSH_PREFIX + name),
    )
    const ids = pushes.length === 0 ? [] : image.liveBrokers().map(({ id }) => id)
    const task = { body: encodeValues(['list', null, 0]) }
    const { responses } = await member.peers.callAll(RUN_TASK, ids, task, { timeoutMs: LIST_MS })
    const found = [...responses.values()].flatMap(
      ({ body }) => decodeValues(body)[0] as PushStatus[],
    )
    const byRevision = new Map(found.map((status) => [`${status.name} ${status.revision}`, status]))
    return pushes.map(
      (push) =>
        byRevision.get(`${push.name} ${push.revision}`) ??
        this.#unreached(push, 'Its broker has not reported it'),
    )
  }

  #unreached(push: StoredPush, reason: string): PushStatus {
    const secret = secretOf(this.#deps.member.image(), push.name)
    const obstacle = obstacleOf(this.#deps, push, secret)
    return unmeasured(push, obstacle ?? { state: 'unknown', reason }, -1)
  }
}
