// Wires the parts of links on one broker, and checks and audits the requests to them.
//
// The right to change links is ClusterAction on the cluster, which Alter does not imply. A link
// acts as the brokers do: it creates topics and moves groups, whatever its author may do with them.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { attempt, catchUpAs, demand, record } from '../../../broker/admin/actor.ts'
import { remembering, type UsedRights } from '../../../broker/admin/actor.ts'
import type { Service } from '../../../broker/assembly/services.ts'
import type { ImageDelta } from '../../../cluster/image-delta.ts'
import type { Replica } from '../../../replication/replica.ts'
import { Operation, ResourceType } from '../../../security/acl/acl.ts'
import type { Rights } from '../../../security/acl/guard.ts'
import { NO_AUDIT } from '../../../security/audit/audit-event.ts'
import { checkRequest } from '../core/requests.ts'
import type { LinkStatus } from '../ports/links.ts'
import type { LinkDeps } from './context.ts'
import { Copiers } from './copy/copiers.ts'
import { serveEndings } from './copy/endings.ts'
import { serveGroups } from './groups.ts'
import { hasMark } from './marks.ts'
import { Orders } from './orders.ts'
import { Origin } from './origin.ts'
import { serveReceipts, type ReceiptTasks } from './receipts.ts'
import { refusalsIn } from './revocations.ts'
import { Stewards } from './steward/stewards.ts'
import { Tasks, expected } from './tasks.ts'

/** The links of one broker. */
export class LinkService implements Service {
  readonly tasks: Tasks
  readonly #deps: LinkDeps
  readonly #copiers: Copiers
  readonly #origin: Origin
  readonly #receipts: ReceiptTasks
  readonly #stewards: Stewards
  readonly #orders: Orders
  #isClosed = false

  constructor(deps: LinkDeps) {
    const tasks = new Tasks(deps)
    const endings = serveEndings(deps, tasks)
    const writeProgress = serveGroups(deps, tasks)
    this.tasks = tasks
    this.#deps = deps
    this.#copiers = new Copiers(deps, tasks)
    this.#origin = new Origin(deps, tasks, endings)
    this.#receipts = serveReceipts(deps, tasks)
    this.#stewards = new Stewards(
      {
        ...deps,
        endings,
        writeProgress,
        receipts: this.#receipts,
        exchange: this.#copiers.exchange,
      },
      tasks,
    )
    this.#orders = new Orders({ ...deps, endings, stewards: this.#stewards })
  }

  start(): void {
    this.#stewards.start()
    this.onMetadata(null)
  }

  onMetadata(delta: ImageDelta | null): void {
    if (this.#isClosed) return
    this.#copiers.follow(delta)
    this.#stewards.follow()
  }

  close(): void {
    this.#isClosed = true
    this.#copiers.close()
    this.#stewards.close()
  }

  /** See `Hold.compactionLimit`. */
  compactionLimit(replica: Replica): number {
    return Math.min(this.#copiers.revocableFrom(replica), this.#origin.neededFrom(replica))
  }

  /** Describes a link for another service. */
  async status(name: string): Promise<LinkStatus | undefined> {
    return (await this.#orders.run({ action: 'status', name }))[0]
  }

  /**
   * Runs a request of the Links API for a principal. A LinkRequest resolves to a list of
   * LinkStatus. Throws a KafkaError. After REQUEST_TIMED_OUT or OPERATION_NOT_ATTEMPTED, repeat the
   * request.
   */
  run(body: unknown, access: Rights): Promise<unknown> {
    return this.#run(body, remembering(access)).catch((error: unknown) => {
      throw error instanceof KafkaError
        ? error
        : new KafkaError(ErrorCode.REQUEST_TIMED_OUT, expected(error).message)
    })
  }

  async #run(body: unknown, access: UsedRights): Promise<unknown> {
    const actor = { access, audit: this.#deps.audit?.log ?? NO_AUDIT }
    // Links poll their source, so an allowed read is not audited.
    const mayRead = [Operation.DESCRIBE, Operation.CLUSTER_ACTION].some((one) =>
      access.allows(one, ResourceType.CLUSTER),
    )
    if (!mayRead) demand(actor, Operation.DESCRIBE)
    const request = checkRequest(body)
    if (request.action === 'history') return hasMark(this.#deps, request.mark)
    if (request.action === 'handover') return this.#stewards.handover(request.name)
    if (request.action === 'copies') return this.#stewards.copies()
    if (request.action === 'refusals') {
      if (!access.allows(Operation.DESCRIBE, ResourceType.CLUSTER)) return null
      const echoes = await this.#stewards.echoes(request.clusterId)
      await this.#deps.log.fresh.catchUp()
      return refusalsIn(this.#deps.member.image(), echoes)
    }
    if ('version' in request) return this.#origin.topics(request, access)
    if (request.action === 'moment') return this.#origin.moment(request, access)
    if (request.action === 'compaction') return this.#origin.compaction(request, access)
    if (request.action === 'receipts') return this.#receipts.read(request, access)
    if (request.action === 'list' || request.action === 'status') return this.#orders.run(request)
    demand(actor, Operation.CLUSTER_ACTION)
    const { action, name } = request
    if ('topicIds' in request) {
      const { changed: topics, moving } = await this.#origin.fence(request, access)
      if (topics.length > 0) await record(actor, () => [[`Link:${name}`, 0, { action, topics }]])
      return moving
    }
    const { options, here, acceptLoss, acceptSource, credentials, dryRun } = request
    const controller = this.#deps.member.controllerFor(access)
    const order = { ...request, controller, demandAcls: () => demand(actor, Operation.ALTER) }
    if (dryRun === true) return this.#orders.run(order)
    const hasCredentials = credentials !== undefined
    const content = { action, options, here, acceptLoss, acceptSource, hasCredentials }
    const work = catchUpAs(access, this.#deps).then(() => this.#orders.run(order))
    const result = await attempt(actor, work, `Link:${name}`, content)
    await record(actor, () => [[`Link:${name}`, 0, content]])
    return result
  }
}
