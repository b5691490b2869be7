// An actor is a principal together with the broker's components. This file holds the checks and the
// audit that all operations of Admin share.
import { ErrorCode, errorName } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type { Outcome } from '../../cluster/decision.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type { QuorumStatus } from '../../cluster/member/methods.ts'
import { guardedBroker } from '../../cluster/security/policies.ts'
import { authorOf, demandAuthor } from '../../cluster/security/revoked.ts'
import type { Settings } from '../../config/settings.ts'
import type { Clock } from '../../ports/clock.ts'
import type { LogLevels, Telemetry } from '../../ports/telemetry.ts'
import type { Requester } from '../../ports/upstream.ts'
import { CLUSTER_NAME, ResourceType } from '../../security/acl/acl.ts'
import { denialOf, type Denial, type Rights } from '../../security/acl/guard.ts'
import { NO_AUDIT, type Audit } from '../../security/audit/audit-event.ts'
import type { GroupCoordinator } from '../../services/groups/core/coordinator.ts'
import type { QueueStateService } from '../../services/queues/broker/state/service.ts'
import type { TransactionService } from '../../services/transactions/broker/service.ts'
import type { Notices, OverdueReport, LossQuery, LossReport } from '../../wire/cluster-admin.ts'
import type { Diagnostics } from '../../wire/diagnostics.ts'
import type { Balancer } from '../balance/balancer.ts'
import type { HealthProbes } from '../health/probes.ts'
import type { LeaderLookup } from '../partitions/leader-lookup.ts'
import type { Partitions } from '../partitions/partitions.ts'
import type { Scrubber } from '../scrub/scrubber.ts'
import type { Authentication } from '../security/authentication.ts'
import { orKafkaError } from './request-error.ts'

/** The broker components that Admin uses. */
export interface AdminDeps {
  /** This broker's node id. */
  readonly selfId: number
  readonly clock: Clock
  readonly telemetry: Pick<Telemetry, 'log'>
  readonly logLevels?: LogLevels | undefined
  readonly settings: Settings
  readonly controller: ControllerApi
  /** See `ClusterMember.controllerFor`. */
  readonly controllerFor: (by: Requester) => ControllerApi
  readonly audit: Audit
  readonly authentication: Authentication
  readonly partitions: Partitions
  readonly leaders: LeaderLookup
  readonly groups: GroupCoordinator
  readonly queueStates: Readonly<Record<'service' | 'offered', () => Promise<QueueStateService>>>
  readonly transactions: { service(): Promise<TransactionService> }
  readonly balancer: Pick<Balancer, 'rebalance'>
  /** Goes on with the buckets that are ahead of the disks. */
  readonly adopt: (isDryRun: boolean, controller: ControllerApi) => Promise<readonly Outcome[]>
  /** Lists the placeholders of a partition whose records no store has. */
  readonly findLosses: (query: LossQuery | null | undefined) => Promise<LossReport>
  readonly scrubber: Pick<Scrubber, 'verify' | 'poll'>
  readonly probes: Pick<HealthProbes, 'verdict'>
  /** Absolute path of the data directory. */
  readonly directory: string
  readonly image: () => ClusterImage
  readonly describeQuorum: () => Promise<QuorumStatus>
  readonly overdue: () => OverdueReport | null
  readonly stuck: () => OverdueReport | null
  readonly notices: () => Notices | null
  /** See `Tiering.firstClaims`. */
  readonly firstClaims: () => Promise<void> | undefined
  readonly diagnose: () => Promise<Diagnostics>
  /** Returns the volume's total and free bytes. Unknown values are -1. */
  readonly volume: () => Promise<{ readonly totalBytes: number; readonly usableBytes: number }>
  /** Returns the topic's current archiving error, or null. */
  readonly archivingError: (topic: string) => string | null
  /** Returns why the topic's stores or its cold class do not fit, or null. */
  readonly tierWarning?: (topic: string) => string | null
  /** Returns why a reader of the topic waits for a thaw, or null. */
  readonly offlineStatus?: (topic: string) => string | null
  /** Returns what an operator should know of the topic's Iceberg table, or null. */
  readonly icebergStatus?: (topic: string) => string | null
}

/** A principal's rights, and the components `Used` through which it acts. */
export type Actor<Used extends keyof AdminDeps = keyof AdminDeps> = Pick<AdminDeps, Used> & {
  readonly access: Rights
}

/** Throws unless the principal may perform an operation, by default on the cluster. */
export function demand(
  { access }: Actor<never>,
  operation: number,
  type: number = ResourceType.CLUSTER,
  name?: string,
): void {
  const denial = access.denial(operation, type, name)
  if (denial !== null) throw new KafkaError(denial.errorCode, denial.errorMessage)
}

/** Throws if this broker lacks an authorizer that another has. It would hand out logins there. */
export function demandGuarded({ access, image }: Actor<'image'>): void {
  const id = access.isEnabled ? undefined : guardedBroker(image())
  if (id === undefined) return
  const text = `This broker lacks authorizer.class.name. Send the request to broker ${id}.`
  throw new KafkaError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, text)
}

type Right = Parameters<Rights['allows']>

/** The rights of a request that may change the metadata. */
export type UsedRights = Rights & Required<Requester>

/**
 * Returns the same rights. Their `verify` throws if one that they have allowed is gone. An isolated
 * broker admits a request under old metadata, so each change runs it under confirmed metadata.
 */
export function remembering(access: Rights): UsedRights {
  const used: Right[] = []
  const { identity, action, isEnabled } = access
  const noted = (right: Right, isAllowed: boolean): boolean => {
    if (isAllowed && isEnabled) used.push(right)
    return isAllowed
  }
  const verify = (): void => {
    const lost = used.find((right) => !access.allows(...right))
    if (lost === undefined) return
    const [operation, resourceType, name = CLUSTER_NAME] = lost
    access.record({ operation, resourceType, name }, false)
    const { errorCode, errorMessage } = denialOf(identity, operation, resourceType)
    throw new KafkaError(errorCode, errorMessage)
  }
  return {
    identity,
    action,
    isEnabled,
    allows: (...right) => noted(right, access.allows(...right)),
    check: (...right) => noted(right, access.check(...right)),
    denial(...right) {
      const denial = access.denial(...right)
      noted(right, denial === null)
      return denial
    },
    record: (attempt, isAllowed) => access.record(attempt, isAllowed),
    verify: isEnabled ? verify : undefined,
  }
}

/** Catches up with the metadata, and throws if that has ended the request's login or a right. */
export async function catchUpAs(
  by: Requester,
  {
    member,
    log,
  }: {
    readonly member: { image(): ClusterImage }
    readonly log: { readonly fresh: { catchUp(): Promise<void> } }
  },
): Promise<void> {
  const author = authorOf(member.image().security, by.identity)
  await log.fresh.catchUp()
  demandAuthor(member.image().security, author)
  by.verify?.()
}

/** Returns the result of a refused resource, or null if there is no denial. */
export const refusal = <Key>(key: Key, denial: Denial | null): (Key & Outcome) | null =>
  denial && { ...key, code: denial.errorCode, message: denial.errorMessage }

/** Separates the allowed items from the results of the refused ones. Equal results are merged. */
export function splitByAccess<Item, Result>(
  items: readonly Item[],
  refusalOf: (item: Item) => Result | null,
): { readonly allowed: readonly Item[]; readonly refused: readonly Result[] } {
  const allowed: Item[] = []
  const refused = new Map<string, Result>()
  for (const item of items) {
    const result = refusalOf(item)
    if (result === null) allowed.push(item)
    else refused.set(JSON.stringify(result), result)
  }
  return { allowed, refused: [...refused.values()] }
}

/** Awaits the controller's results. If the whole call fails, each of `keys` gets its error. */
export async function resultsOf<Result, Key extends object>(
  deciding: Promise<readonly Result[]>,
  keys: readonly Key[],
): Promise<readonly (Result | (Key & Outcome))[]> {
  const decided = await orKafkaError(deciding)
  if (!(decided instanceof KafkaError)) return decided
  return keys.map((key) => ({ ...key, code: decided.code, message: decided.message }))
}

/**
 * The attempt to change one resource. Select the fields of `content`, so that passwords, salts and
 * HMACs never reach the audit log. Leave out error messages too, because they may quote a value.
 */
export type Change = readonly [resource: string, code: number, content: object | string]

/** The resource of a change to the whole cluster. */
export const CLUSTER = `Cluster:${CLUSTER_NAME}`

/** A request that timed out may still take effect, so it counts as a change. */
const APPLIED: readonly number[] = [ErrorCode.NONE, ErrorCode.REQUEST_TIMED_OUT]

/** Audits changes and waits until the entries are durable. */
export async function record(actor: Actor<'audit'>, changes: () => Change[]): Promise<void> {
  const { audit, access } = actor
  if (audit === NO_AUDIT) return
  for (const [resource, code, content] of changes()) {
    const text = typeof content === 'string' ? content : JSON.stringify(content)
    audit.record({
      identity: access.identity,
      action: access.action,
      resource,
      outcome: APPLIED.includes(code) ? 'allowed' : 'refused',
      detail: code === ErrorCode.NONE ? text : `${errorName(code)} ${text}`,
      isChange: true,
    })
  }
  await audit.flush?.()
}

/** Awaits a change. If it fails as a whole, audits the attempt and throws a KafkaError. */
export async function attempt<T>(
  actor: Actor<'audit'>,
  work: Promise<T>,
  resource: string,
  content: object | string,
): Promise<T> {
  const result = await orKafkaError(work)
  if (!(result instanceof KafkaError)) return result
  await record(actor, () => [[resource, result.code, content]])
  throw result
}

/** Indexes the items of a request. The lookup returns each group once, so repeats cost no more. */
export function takeBy<T>(items: readonly T[], keyOf: (item: T) => string): (key: string) => T[] {
  const groups = Map.groupBy(items, keyOf)
  return (key) => {
    const group = groups.get(key) ?? []
    groups.delete(key)
    return group
  }
}
