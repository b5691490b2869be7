// Tells a deleted resource from one that a restore has not yet brought back. A restore gives the
// Stratalog a new uid. Its first pass therefore records in `status.missing` what the ledger names
// and the namespace lacks, and an entry leaves that list once its object is seen. Any other
// resource has existed beside this very Stratalog, so only a deletion can have removed it.
import { GROUP } from '../../../src/cli/apply/kinds.ts'
import type { Claim } from '../../../src/cli/apply/model.ts'
import { DRIVERS } from '../../../src/cli/apply/plan.ts'
import { creatorOf, SECRET } from '../cluster/keys.ts'
import { secretsOf, type Stratalog } from '../cluster/spec.ts'
import { isOwnedBy, type Kube } from '../kube.ts'
import { announce, failure, type Reported } from '../status.ts'

/** Ends the wait. Its value is that of `status.life`, so a backup's copy ends no later one. */
const RESTORED = `${GROUP}/restored`
const NAMES_SHOWN_MAX = 3

interface Roll {
  /** The ids of the Stratalog and of its brokers' cluster, for which the list was made. */
  readonly life?: string
  readonly missing?: readonly string[] | null
}

/** Returns the `KIND/NAME` of a claim's resource, or '' if the claim is from files. */
export const claimantOf = ({ owner }: Claim): string => /^the resource (.+)/.exec(owner)?.[1] ?? ''

/** Returns the sentence that reports the missing objects of a Stratalog, or ''. */
export function missingText({ metadata: { name, namespace }, status }: Reported): string {
  const { life, missing } = (status ?? {}) as Roll
  if (!missing) return ''
  const more = missing.length > NAMES_SHOWN_MAX ? ' and the rest of status.missing' : ''
  return (
    `Access stays unchanged for the missing ${missing.slice(0, NAMES_SHOWN_MAX).join(', ')}` +
    `${more}. Restore them, or count them as deleted: ` +
    `kubectl annotate --overwrite -n ${namespace} stratalog/${name} ${RESTORED}=${life}`
  )
}

/** The objects, as `KIND/NAME`, that one pass must not take for deleted. */
export class Missing {
  readonly names: Set<string>
  readonly #life: string
  #cluster: Stratalog

  constructor(cluster: Stratalog, clusterId: string | null, claims: readonly Claim[]) {
    const { uid, annotations } = cluster.metadata
    this.#cluster = cluster
    this.#life = `${uid}.${clusterId}`
    // Data needs no such care, because only a resource that is present can delete it.
    const expected = (annotations?.[RESTORED] === this.#life ? [] : claims)
      .filter((claim) => claimantOf(claim) !== '' && DRIVERS[claim.type].holdsData !== true)
      .map(claimantOf)
      .flatMap((name) => [name, name.replace(/^\w*User\//, 'Secret/')])
    const { life, missing } = (cluster.status ?? {}) as Roll
    const before = new Set(life === this.#life ? missing : expected)
    this.names = new Set(expected.filter((name) => before.has(name)).sort())
  }

  /** A Secret is back only once it has its new owner. Until then, Kubernetes may collect it. */
  async see(kube: Kube, objects: readonly Reported[]): Promise<void> {
    // An older operator has kept no list. A Stratalog that has made its own keys is no copy.
    const { status, metadata } = this.#cluster
    const keys = status?.['life'] ? null : await kube.get(SECRET, secretsOf(this.#cluster).admin)
    if (keys && creatorOf(keys) === metadata.uid) this.names.clear()
    const present = new Map(objects.map((one) => [`${one.kind}/${one.metadata.name}`, one]))
    for (const name of present.keys()) this.names.delete(name)
    for (const entry of this.names) {
      const [kind, name = ''] = entry.split('/')
      const users = [`User/${name}`, `KafkaUser/${name}`]
      if (kind !== SECRET.kind || users.some((one) => this.names.has(one))) continue
      const owners = users.flatMap((one) => present.get(one) ?? [])
      const secret = await kube.get(SECRET, name)
      if (owners.length === 0 || owners.some((one) => secret && isOwnedBy(secret, one)))
        this.names.delete(entry)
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
