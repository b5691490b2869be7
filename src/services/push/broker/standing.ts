// Decides from the metadata whether a push may deliver in this cluster. It runs with the rights of
// its author, and only for as long as the login with which that author has stored it would last.
import { endOfLogin, type Login } from '../../../cluster/security/revoked.ts'
import { storesAhead } from '../../../cluster/decide/history.ts'
import type { ClusterImage, TopicImage } from '../../../cluster/image.ts'
import { retryIdOf } from '../../../cluster/links/retries.ts'
import { isCopy, roleOf } from '../../../cluster/links/state.ts'
import { PUSHES, type StoredPush } from '../../../cluster/pushes.ts'
import { Operation, PUSH_PREFIX, ResourceType } from '../../../security/acl/acl.ts'
import type { Identity } from '../../../security/identity.ts'
import type { PushDefinition, PushStatus, PushTarget } from '../ports/pushes.ts'
import type { PushDeps } from './context.ts'
import type { Plan } from './courier.ts'

/** The part of a push that never leaves the brokers' metadata. */
export interface Secret extends PushTarget {
  readonly identity: Identity
  readonly login: Login
}

/** Why a push does not deliver. */
export type Obstacle = Pick<PushStatus, 'state' | 'reason'>

/** Returns the secret of a push, unless a restore has lost it. */
export const secretOf = ({ security }: ClusterImage, name: string): Secret | null =>
  JSON.parse(security.secrets.get(PUSHES + name) ?? 'null') as Secret | null

/** Returns a push as clients see it. */
export function shown(stored: StoredPush): PushDefinition {
  const { start: _, past: __, cleared: ___, ended: ____, ...rest } = stored
  const { additions: _____, skipped: ______, ...push } = rest
  return push
}

/** Returns where and how a push sends. A record's id has the retry id, which regions share. */
export function routeOf(
  image: ClusterImage,
  { topic, options }: StoredPush,
  { url, secrets, headers }: Secret,
): Pick<Plan, 'receiver' | 'options' | 'retryId'> {
  const id = image.topicByName(topic)?.id ?? ''
  const receiver = { url, secrets, headers, isBatched: options.batch > 1 }
  // The first push has finalized level 5, so the broker is not held back.
  return { receiver, options, retryId: retryIdOf(image, roleOf(image, id), true) ?? id }
}

/** Returns why the author's login has ended, or null. */
export const endOf = ({ member, ports }: PushDeps, { identity, login }: Secret): string | null =>
  endOfLogin(member.image().security, identity, login, ports.clock.wallMs())

/**
 * Returns the right that an author lacks, or null. Only the cluster's ACLs and roles count. No
 * broker learns when a provider takes a role away, so such a role can deny, but not allow.
 */
export function lackOf(
  { authorizer }: PushDeps,
  { name, topic }: Pick<StoredPush, 'name' | 'topic'>,
  identity: Identity,
): string | null {
  const { roles, ...own } = identity
  const may = (operation: number, resource: string): boolean =>
    (roles ? [identity, own] : [identity]).every((one) =>
      authorizer.allows(one, operation, ResourceType.TOPIC, resource),
    )
  if (!may(Operation.ALTER, PUSH_PREFIX + name)) return `Alter on Topic:${PUSH_PREFIX}${name}`
  return may(Operation.READ, topic) ? null : `Read on Topic:${topic}`
}

/** Returns why another cluster delivers a topic's records, or null. */
export function standbyOf(image: ClusterImage, topic: string): string | null {
  const role = roleOf(image, image.topicByName(topic)?.id ?? '')
  if (role === undefined || role.state === 'writable') return null
  return isCopy(role)
    ? `${topic} is a mirror of the link ${role.link}. The push takes over when that link does`
    : `The link ${role.link} has moved ${topic} to another cluster`
}

/** Returns why new records may get offsets that a push has settled, or null. */
export function reuseOf({ settings }: PushDeps, topic: TopicImage): string | null {
  if (settings.topic(topic.configs).replicationMode !== 'available') return null
  const cause = 'A failover would reuse offsets, and the push would skip their new records'
  return `${cause}. Give ${topic.name} another replication.mode than available`
}

/** Returns the obstacle that a user must hear of first, or null if the push may deliver. */
export function obstacleOf(
  deps: PushDeps,
  push: StoredPush,
  secret: Secret | null,
): Obstacle | null {
  const { name, topic, author, paused } = push
  const image = deps.member.image()
  const blocked = (reason: string): Obstacle => ({ state: 'blocked', reason })
  const alter = `stratalog push alter ${name}`
  if (secret === null) {
    const more = push.headerNames.length > 0 ? ' --headers-file FILE' : ''
    const remedy = `Run '${alter} --to URL --secret-file FILE${more}', with the URL's query`
    return blocked(`A restore has lost its secrets. ${remedy}`)
  }
  const ended = push.ended ?? endOf(deps, secret)
  if (ended !== null)
    return blocked(`The login of ${author} has ended: ${ended}. Take it over with '${alter}'`)
  const lack = lackOf(deps, push, secret.identity)
  if (lack !== null)
    return blocked(`${author} lacks ${lack}. Grant it, or take over with '${alter}'`)
  const found = image.topicByName(topic)
  const fault = found ? reuseOf(deps, found) : `The topic ${topic} does not exist`
  if (fault !== null) return blocked(fault)
  if (storesAhead(image).length > 0)
    return blocked('Another copy of this cluster has written to the bucket, and may deliver too')
  if (!deps.settings.read.boolean('push.enable')) return blocked('Its broker has push.enable=false')
  if (paused === 'gone') {
    const reason = `The receiver responded with 410. Run 'stratalog push resume ${name}'`
    return { state: 'gone', reason }
  }
  if (paused !== null) return { state: 'paused', reason: paused }
  const standby = standbyOf(image, topic)
  return standby === null ? null : { state: 'standby', reason: standby }
}

/** Tells the author of a change why the push still sends nothing. */
export function obstacleNotes(deps: PushDeps, push: StoredPush, secret: Secret | null): string[] {
  const obstacle = obstacleOf(deps, push, secret)
  return obstacle === null ? [] : [`It sends nothing yet. ${obstacle.reason}`]
}
