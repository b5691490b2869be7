// Tells a deleted resource from one that a restore has not yet brought back. A restore gives the
// Stratalog a new uid. Its first pass therefore records in `status.missing` what the ledger names
// and the namespace lacks, and an entry leaves that list once its object is seen. Any other
// resource has existed beside this very Stratalog, so only a deletion can have removed it.
//
// A restore from the bucket brings back access without its claims. The list then has an entry
// `Access/PRINCIPAL` until all of that principal's access is declared again.
import { DRIVERS } from '../../../src/manage/apply/drivers/all.ts'
import { aclOf, memberOf } from '../../../src/manage/apply/drivers/rights.ts'
import { GROUP } from '../../../src/manage/apply/kinds.ts'
import { readLedger } from '../../../src/manage/apply/ledger.ts'
import { keyOf, type Claim, type State } from '../../../src/manage/apply/model.ts'
import { userPrincipal } from '../../../src/security/identity.ts'
import { restoresOf } from '../cluster/custody.ts'
import { creatorOf, SECRET } from '../cluster/keys.ts'
import type { Connection } from '../cluster/session.ts'
import { secretsOf, type Stratalog } from '../cluster/spec.ts'
import { isOwnedBy, type Kube } from '../kube.ts'
import { announce, failure, type Reported } from '../status.ts'

/** Ends the wait. Its value is that of `status.life`, so a backup's copy ends no later one. */
const RESTORED = `${GROUP}/restored`
const ACCESS = 'Access/'
const NAMES_SHOWN_MAX = 3

type Access = ReadonlyMap<string, readonly State[]>

interface Roll {
  /** The ids of the Stratalog and of its brokers' cluster, for which the list was made. */
  readonly life?: string
  readonly missing?: readonly string[] | null
}

/** Returns `KIND/NAME`. */
export const nameOf = ({ kind, metadata }: Reported): string => `${kind}/${metadata.name}`

/** Returns the `KIND/NAME` of a claim's resource, or '' if the claim is from files. */
export const claimantOf = ({ owner }: Claim): string => /^the resource (.+)/.exec(owner)?.[1] ?? ''

/** Returns the sentence that reports the missing objects of a Stratalog, or ''. */
export function missingText({ metadata: { name, namespace }, status }: Reported): string {
  const { life, missing } = (status ?? {}) as Roll
  if (!missing) return ''
  const more = missing.length > NAMES_SHOWN_MAX ? ' and the rest of status.missing' : ''
  const remedy = missing.some((one) => one.startsWith(ACCESS))
    ? 'revoke by hand what is obsolete, and end the wait'
    : 'count them as deleted'
  return (
    `Access stays unchanged for the missing ${missing.slice(0, NAMES_SHOWN_MAX).join(', ')}` +
    `${more}. Restore them, or ${remedy}: ` +
    `kubectl annotate --overwrite -n ${namespace} stratalog/${name} ${RESTORED}=${life}`
  )
}

/** Returns the access that no claim names, by its principal. */
async function unclaimed(connection: Connection, claims: readonly Claim[]): Promise<Access> {
  const known = new Set([...claims.map(keyOf), `user ${connection.user}`, 'user gateway'])
  const reads = [DRIVERS.acl, DRIVERS.member, DRIVERS.user].map((one) =>
    one.read(connection, new Map()),
  )
  return Map.groupBy(
    (await Promise.all(reads)).flat().filter((one) => !one.isCopy && !known.has(keyOf(one))),
    ({ type, name }) => {
      if (type === 'acl') return ACCESS + aclOf(name).principal
      return ACCESS + (type === 'user' ? userPrincipal(name) : memberOf(name)[1])
    },
  )
}

/** The objects, as `KIND/NAME`, that one pass must not take for deleted. */
export class Missing {
  readonly names: Set<string>
  readonly #access: Access
  readonly #life: string
  #cluster: Stratalog

  constructor(cluster: Stratalog, life: string, names: string[] = [], access: Access = new Map()) {
    this.#cluster = cluster
    this.#life = life
    this.names = new Set(names.sort())
    this.#access = access
  }

  /** Continues the list of the Stratalog's status, or begins it. */
  static async read(
    connection: Connection,
    cluster: Stratalog,
    claims: readonly Claim[],
    objects: readonly Reported[],
  ): Promise<Missing> {
    const { uid, annotations } = cluster.metadata
    const { clusterId } = await connection.client.metadata([])
    const restores = restoresOf(cluster)
    const life = `${uid}.${clusterId}${restores > 0 ? `.${restores}` : ''}`
    const roll = (cluster.status ?? {}) as Roll
    const before = roll.life === life ? new Set(roll.missing) : null
    if (annotations?.[RESTORED] === life || before?.size === 0) return new Missing(cluster, life)
    const access = restores > 0 ? await unclaimed(connection, claims) : new Map<string, State[]>()
    // Data needs no such care, because only a resource that is present can delete it.
    const names = claims
      .filter((claim) => claimantOf(claim) !== '' && DRIVERS[claim.type].holdsData !== true)
      .map(claimantOf)
      .concat([...access.keys()], restores > 0 ? objects.map(nameOf) : [])
      .flatMap((name) => [name, name.replace(/^(\w*User\/|Access\/User:)/, 'Secret/')])
      .filter((name) => before?.has(name) ?? true)
    return new Missing(cluster, life, names, access)
  }

  /** The keys of the items whose resource is unknown, and may still come back. */
  get spared(): string[] {
    return [...this.names].flatMap((name) => this.#access.get(name) ?? []).map(keyOf)
  }

  /** Drops the access that a pass has claimed. */
  async settle({ client }: Connection): Promise<void> {
    if (this.spared.length === 0) return
    const claimed = new Set((await readLedger(client)).claims.map(keyOf))
    for (const [name, items] of this.#access)
      if (items.every((one) => claimed.has(keyOf(one)))) this.names.delete(name)
  }

  /** A Secret is back only once it has its new owner. Until then, Kubernetes may collect it. */
  async see(kube: Kube, objects: readonly Reported[]): Promise<void> {
    // An older operator has kept no list. A Stratalog that has made its own keys is no copy.
    const { status, metadata } = this.#cluster
    const keys = status?.['life'] ? null : await kube.get(SECRET, secretsOf(this.#cluster).admin)
    if (keys && creatorOf(keys) === metadata.uid) this.names.clear()
    const present = new Map(objects.map((one) => [nameOf(one), one]))
    for (const name of present.keys()) this.names.delete(name)
    for (const entry of this.names) {
      const [kind, name = ''] = entry.split('/')
      const users = [`User/${name}`, `KafkaUser/${name}`]
      if (kind !== SECRET.kind || users.some((one) => this.names.has(one))) continue
      const owners = users.flatMap((one) => present.get(one) ?? [])
      const secret = owners.length === 0 ? null : await kube.get(SECRET, name)
      const isMoot = owners.length === 0 && !this.names.has(ACCESS + userPrincipal(name))
      if (isMoot || owners.some((one) => secret && isOwnedBy(secret, one))) this.names.delete(entry)
    }
  }

  /** Writes the list if it has changed. */
  async record(kube: Kube): Promise<void> {
    const status = { life: this.#life, missing: this.names.size > 0 ? [...this.names] : null }
    const { life, missing = null } = (this.#cluster.status ?? {}) as Roll
    if (JSON.stringify({ life, missing }) === JSON.stringify(status)) return
    const cluster = (this.#cluster = { ...this.#cluster, status })
    if (status.missing) await announce(kube, cluster, failure(missingText(cluster)))
    const path = `${kube.path(cluster, cluster.metadata.name)}/status`
    await kube.api.request('PATCH', path, { status })
  }
}
