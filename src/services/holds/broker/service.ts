// Serves the requests for holds, over Kafka and HTTP: it checks the right, asks the controller and
// audits. The right is Alter on `/holds/TOPIC`, which no right on the topic itself includes.
import { hex } from '../../../base/bytes.ts'
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { attempt, catchUpAs, demand, demandGuarded, record } from '../../../broker/admin/actor.ts'
import { remembering, type UsedRights } from '../../../broker/admin/actor.ts'
import { orKafkaError } from '../../../broker/admin/request-error.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import { holdsOf } from '../../../cluster/holds.ts'
import type { TopicImage } from '../../../cluster/image.ts'
import { roleOf } from '../../../cluster/links/state.ts'
import { isHiddenTopic } from '../../../cluster/topic-name.ts'
import { HOLD_PREFIX, Operation, ResourceType } from '../../../security/acl/acl.ts'
import type { Rights } from '../../../security/acl/guard.ts'
import { NO_AUDIT } from '../../../security/audit/audit-event.ts'
import type { Confirmation } from '../core/verdict.ts'
import { REASON_LENGTH_MAX } from '../ports/holds.ts'
import type { HoldList, HoldResult, TopicHold } from '../ports/holds.ts'
import { confirm, confirmHere } from './confirmation.ts'
import type { ConfirmRequest } from './methods.ts'

const ID_BYTES = 6
const CAUSES_MAX = 10
/** Control characters could forge lines in a terminal. */
const REASON = new RegExp(`^[^\\p{Cc}\\p{Zl}\\p{Zp}]{1,${REASON_LENGTH_MAX}}$`, 'u')

const invalid = (text: string): KafkaError => new KafkaError(ErrorCode.INVALID_REQUEST, text)

/** The holds of the cluster, as one broker serves them. Each method throws a KafkaError. */
export class HoldService {
  readonly #broker: Shared

  constructor(broker: Shared) {
    this.#broker = broker
  }

  /** Serves a HoldRequest that is not validated yet. */
  run(request: unknown, access: Rights): Promise<HoldList> {
    const { action, topic, reason, id } = Object(request) as Record<string, unknown>
    if (typeof topic === 'string') {
      if (action === 'list') return this.list(topic, access)
      if (action === 'hold' && typeof reason === 'string') return this.hold(topic, reason, access)
      if (action === 'release' && (typeof id === 'string' || id === undefined))
        return this.release(topic, id, access)
    }
    return Promise.reject(invalid('The request must list, set or release the holds of a topic.'))
  }

  /** Needs DescribeConfigs on the topic, or Describe on its holds. */
  async list(name: string, rights: Rights): Promise<HoldList> {
    const access = remembering(rights)
    if (!access.allows(Operation.DESCRIBE, ResourceType.TOPIC, HOLD_PREFIX + name))
      demand({ access }, Operation.DESCRIBE_CONFIGS, ResourceType.TOPIC, name)
    await this.#find(name, access)
    return { holds: holdsOf(this.#broker.member.image(), name) }
  }

  /** Sets a hold unless the caller has set it before, and confirms it. */
  async hold(name: string, text: string, rights: Rights): Promise<HoldResult> {
    const access = remembering(rights)
    const { member, ports, settings } = this.#broker
    const topic = await this.#allowed(name, access)
    const [author, reason] = [access.identity.principal, text.trim()]
    if (!REASON.test(reason))
      throw invalid(`A reason is one line of 1 to ${REASON_LENGTH_MAX} characters.`)
    if (isHiddenTopic(name)) throw invalid(`Only the brokers manage ${name}: it takes no hold.`)
    const key = new TextEncoder().encode(JSON.stringify([member.image().clusterId, author, reason]))
    const id = hex(ports.crypto.sha256(key).subarray(0, ID_BYTES))
    const wanted = { id, reason, author, sinceMs: Math.floor(ports.clock.wallMs()) }
    await this.#commit(topic, wanted, false, access)
    const { unconfirmed, warnings } = await confirm(this.#broker, { name, id })
    if (unconfirmed.length > 0) {
      const causes = unconfirmed.toSpliced(CAUSES_MAX).join('. ')
      const text = `The hold ${id} is stored, but not in force everywhere. ${causes}.`
      throw new KafkaError(ErrorCode.NOT_ENOUGH_REPLICAS, `${text} Repeat the request.`)
    }
    const holds = holdsOf(member.image(), name)
    const hold = holds.find((one) => one.id === id)
    if (hold === undefined) throw invalid('The hold has just been released.')
    const gaps: string[] = []
    if (!settings.topic(topic.configs).isArchiving)
      gaps.push(`${name} is not archived, so a restore would bring back none of its records`)
    const { shares = {} } = roleOf(member.image(), topic.id) ?? {}
    if (Object.values(shares).some(({ state }) => state !== 'ended'))
      gaps.push(
        `${name} is shared, and the hold covers only this cluster; set it in the others too`,
      )
    return { hold, holds, warnings: [...warnings, ...gaps] }
  }

  /** Releases the hold `id`. Without one, the topic must have one hold, and it the caller's. */
  async release(name: string, id: string | undefined, rights: Rights): Promise<HoldResult> {
    const access = remembering(rights)
    const { member } = this.#broker
    const topic = await this.#allowed(name, access)
    const holds = holdsOf(member.image(), name)
    const isMeant = (one: TopicHold): boolean =>
      id === undefined
        ? holds.length === 1 && one.author === access.identity.principal
        : one.id === id
    const hold = holds.find(isMeant)
    if (hold === undefined) {
      const known = holds.map((one) => `${one.id} by ${one.author} (${one.reason})`).join(', ')
      const text =
        known === '' ? `${name} has no hold.` : `Name one of these holds by its id: ${known}.`
      throw new KafkaError(ErrorCode.RESOURCE_NOT_FOUND, text)
    }
    await this.#commit(topic, hold, true, access)
    return { hold, holds: holdsOf(member.image(), name), warnings: [] }
  }

  /** Serves `CONFIRM`. */
  confirmHere(request: ConfirmRequest): Promise<Confirmation> {
    return confirmHere(this.#broker, request)
  }

  #allowed(name: string, access: UsedRights): Promise<TopicImage> {
    demandGuarded({ access, image: () => this.#broker.member.image() })
    if (access.check(Operation.ALTER, ResourceType.TOPIC, HOLD_PREFIX + name))
      return this.#find(name, access)
    const text = `Authorization failed: this needs Alter on the topic ${HOLD_PREFIX}TOPIC.`
    throw new KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED, text)
  }

  /** Old metadata could show a held topic as free. */
  async #find(name: string, access: UsedRights): Promise<TopicImage> {
    const failure = await orKafkaError(catchUpAs(access, this.#broker))
    if (failure instanceof KafkaError) throw failure
    const topic = this.#broker.member.image().topicByName(name)
    if (topic !== undefined) return topic
    throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, 'The topic does not exist.')
  }

  async #commit(
    topic: TopicImage,
    hold: TopicHold,
    isRelease: boolean,
    access: UsedRights,
  ): Promise<void> {
    const { member, audit, ports } = this.#broker
    const actor = { access, audit: audit?.log ?? NO_AUDIT }
    const resource = `Topic:${topic.name}`
    const content = { action: isRelease ? 'release' : 'hold', ...hold }
    const change = member.controllerFor(access).alterHold({ topicId: topic.id, hold, isRelease })
    await attempt(actor, change, resource, content)
    await record(actor, () => [[resource, ErrorCode.NONE, content]])
    const fields = { topic: topic.name, id: hold.id, by: access.identity.principal }
    ports.telemetry.log('info', isRelease ? 'hold released' : 'hold set', fields)
  }
}
