// Applies the resources of one cluster, with the code of `apply`. A resource with a fault changes
// nothing, not even its Secret, and does not hold up the others.
//
// The ledger remembers what a deleted resource had, so rights are revoked without a finalizer. Data
// is deleted only while its resource is still there to say so, and only that needs one.
import { isGrant } from '../../../src/manage/apply/diff.ts'
import { DRIVERS, labelOf } from '../../../src/manage/apply/drivers/all.ts'
import { isDeny, listsOf } from '../../../src/manage/apply/drivers/rights.ts'
import { certificateUsers } from '../../../src/manage/apply/drivers/users.ts'
import { API_VERSION, GROUP } from '../../../src/manage/apply/kinds.ts'
import { readLedger } from '../../../src/manage/apply/ledger.ts'
import { keyOf, type Claim } from '../../../src/manage/apply/model.ts'
import { makePlan, type Options, type Plan } from '../../../src/manage/apply/plan.ts'
import { faultText, isAnnotated, isPaused, resourceOf } from '../../../src/manage/apply/resource.ts'
import { clusterOf, type Fault } from '../../../src/manage/apply/resource.ts'
import { carryOut } from '../../../src/manage/apply/write.ts'
import { revocationsOf } from '../../../src/manage/client/admin/access.ts'
import { qualified } from '../../../src/services/schemas/ports/contexts.ts'
import type { Connection } from '../cluster/session.ts'
import type { Context, Stratalog } from '../cluster/spec.ts'
import { isBrief } from '../kube.ts'
import { announce, failure, report, type Reported, type Verdict } from '../status.ts'
import { provide, sourcesOf, type Home, type Provision } from './credentials.ts'
import { isDeleted, setFinalizer } from './finalizers.ts'
import { isolatedDriver, ItemsError } from './isolation.ts'
import { claimantOf, Missing, nameOf } from './missing.ts'

/** The resources of a namespace, the oldest first, and the kinds that could be listed. */
export interface Listing {
  readonly objects: readonly Reported[]
  readonly clusters: readonly Stratalog[]
  readonly kinds: readonly string[]
  readonly homeOf: (object: Reported) => Stratalog | undefined
}

/** Whether a resource has one of Stratalog's kinds. */
export const isOurs = ({ apiVersion }: Reported): boolean => apiVersion === API_VERSION

/** Whether a resource's deletion deletes its data. */
export const deletesData = ({ kind, metadata }: Reported): boolean =>
  /Topic|Table|Schema|Link|Push/.test(kind) &&
  isAnnotated(metadata, `${GROUP}/deletion-policy`, 'delete') &&
  !isPaused(metadata)

const isDoomed = (object: Reported): boolean => isDeleted(object) && deletesData(object)
const ownerOf = (object: Reported): string => `the resource ${nameOf(object)}`
const textOf = (fault: Fault): string =>
  faultText({ ...fault, origin: { ...fault.origin, locate: () => '' } })

/** Returns the name of a resource's data. The ledger may have that of an earlier resource. */
function dataOf({ spec, metadata }: Reported): unknown {
  const fields = (spec ?? {}) as Record<string, unknown>
  const { topicName, tableName, subject, linkName, pushName } = fields
  const plain = typeof subject === 'string' ? qualified('', subject) : subject
  return topicName ?? tableName ?? plain ?? linkName ?? pushName ?? metadata.name
}

/** Returns the deleted resources whose data another one names, even a faulty or paused one. */
function handedOver(objects: readonly Reported[]): Reported[] {
  const idOf = (one: Reported): string =>
    JSON.stringify([/Topic|Table/.test(one.kind) ? 'Topic' : one.kind, dataOf(one)])
  const named = new Set(objects.filter((one) => !isDeleted(one)).map(idOf))
  return objects.filter((one) => isDoomed(one) && named.has(idOf(one)))
}

/** One run, and its results. The maps have owners as keys, and '' for the deleted resources. */
export class Application {
  /** Whether a fault may soon pass by itself. */
  isUnsettled = false
  readonly #context: Context
  readonly #cluster: Stratalog
  readonly #listing: Listing
  readonly #provided = new Map<string, Provision>()
  readonly #faults = new Map<string, Set<string>>()
  readonly #warnings = new Map<string, Set<string>>()
  readonly #changes = new Map<string, Set<string>>()
  /** The keys of the undeclared items that cannot be read or deleted. */
  readonly #stuck = new Set<string>()

  constructor(context: Context, cluster: Stratalog, listing: Listing) {
    this.#context = context
    this.#cluster = cluster
    this.#listing = listing
  }

  /** Throws if the cluster as a whole fails. */
  async run(connection: Connection): Promise<void> {
    const { kube, demandLead } = this.#context
    const { client } = connection
    const cluster = this.#cluster
    const { claims } = await readLedger(client)
    // The first of two resources gets an item. A restore changes their ages, but not the ledger.
    const owners = new Set(claims.map(({ owner }) => owner))
    const own = this.#listing.objects
      .filter((one) => this.#listing.homeOf(one) === cluster)
      .sort((a, b) => Number(owners.has(ownerOf(b))) - Number(owners.has(ownerOf(a))))
    const missing = await Missing.read(connection, cluster, claims, own)
    await missing.see(kube, own)
    const isManaged = (one: Claim): boolean =>
      one.type === 'user' && one.isProvided === true && claimantOf(one) !== ''
    const home: Home = {
      ...{ ...connection, kube, cluster, missing: missing.names },
      existing: new Set((await DRIVERS.user.read(connection, null)).map(({ name }) => name)),
      managed: new Set(claims.filter(isManaged).map(({ name }) => name)),
      certified: new Set(claims.flatMap((one) => (one.method === 'certificate' ? one.name : []))),
      ...(await revocationsOf(client)),
      certificateUser: certificateUsers(client),
    }
    for (const object of own.filter((one) => !isDeleted(one))) {
      const owner = ownerOf(object)
      await this.#prepare(home, object).catch((error: unknown) => this.#fail(owner, error))
      const provided = isPaused(object.metadata) ? undefined : this.#provided.get(owner)
      // This user needs no Secret from a backup.
      if (object.kind.endsWith('User') && provided && !provided.secret && !provided.problem)
        missing.names.delete(`Secret/${object.metadata.name}`)
    }
    await missing.record(kube)

    const options = this.#optionsOf(own, missing, claims)
    const guarded = { ...connection, demandLead, driverOf: isolatedDriver }
    // Each attempt that fails leaves out at least one more resource or item.
    for (let isDone = false; !isDone;) {
      isDone = await this.#attempt(guarded, options).catch((error: unknown) => this.#exclude(error))
    }
    await missing.settle(connection)
    await missing.see(kube, own)
    await missing.record(kube)
    await this.#noteStrays(claims)
    const failed = joined(this.#faults, '')
    await (failed ? announce(kube, cluster, failure(failed)) : this.#tell(cluster, '', 'Deleted'))
  }

  /** Writes the finalizer and the status of a resource. */
  async reportOn(object: Reported): Promise<void> {
    const { kube } = this.#context
    const owner = ownerOf(object)
    const { secret, isUnsaved, problem, note = 'In sync' } = this.#provided.get(owner) ?? {}
    const failed = joined(this.#faults, owner) || problem
    if (isDeleted(object) && !failed) return setFinalizer(kube, object, false)
    await setFinalizer(kube, object, deletesData(object))
    let verdict: Verdict = { reason: 'Ready', message: joined(this.#warnings, owner) || note }
    if (failed) verdict = failure(failed)
    else if (isPaused(object.metadata)) verdict = { reason: 'Paused', message: 'It is paused' }
    else await this.#tell(object, owner, 'Applied')
    // The warning of a change leaves the status with the next pass.
    if (!failed && this.#changes.has(owner) && this.#warnings.has(owner))
      await announce(kube, object, { ...verdict, reason: 'Caution' })
    await report(kube, object, verdict, {
      // Strimzi's definitions would drop the field, and it would then be written again and again.
      cluster: isOurs(object) ? this.#cluster.metadata.name : undefined,
      secret: isUnsaved ? undefined : secret?.metadata.name,
    })
  }

  #isServed(name: string): boolean {
    return this.#listing.kinds.includes(name.replace(/\/.*/, ''))
  }

  /** Reports the access whose resource can get no status. */
  async #noteStrays(claims: readonly Claim[]): Promise<void> {
    const { objects, homeOf } = this.#listing
    const holders = new Set(claims.filter(isGrant).map(claimantOf))
    for (const name of [...holders].filter((one) => one !== '' && !this.#isServed(one))) {
      const remedy = "bring back Strimzi's definitions and the operator's value strimzi"
      add(this.#faults, '', `${name} cannot be listed and keeps its access; ${remedy}`)
    }
    for (const one of objects.filter((x) => !isOurs(x) && !homeOf(x) && holders.has(nameOf(x)))) {
      const remedy = 'correct its label, or delete it'
      const text = `names another cluster and keeps its access in ${this.#cluster.metadata.name}`
      add(this.#faults, '', `${nameOf(one)} ${text}; ${remedy}`)
      await this.#caution(ownerOf(one), `It ${text}; ${remedy}`)
    }
  }

  async #tell(object: Reported, owner: string, reason: string): Promise<void> {
    const message = joined(this.#changes, owner)
    if (message) await announce(this.#context.kube, object, { reason, message })
  }

  #fail(owner: string, error: unknown): void {
    this.isUnsettled ||= isBrief(error)
    add(this.#faults, owner, failure(error).message)
  }

  async #prepare(home: Home, object: Reported): Promise<void> {
    const owner = ownerOf(object)
    const resource = resourceOf(object, { owner, locate: () => owner }) ?? []
    if (Array.isArray(resource)) throw new Error(resource.map(textOf).join('; '))
    if (this.#listing.clusters.length > 1 && clusterOf(object.metadata) === undefined) {
      const label = `${GROUP}/cluster=${this.#cluster.metadata.name}`
      add(this.#warnings, owner, `Label it ${label}, or a backup may restore it elsewhere`)
    }
    const isUser = resource.kind === 'User' || resource.kind === 'KafkaUser'
    const isDue = isUser && !isPaused(object.metadata)
    this.#provided.set(owner, isDue ? await provide(home, object, resource) : { resource })
  }

  #optionsOf(own: readonly Reported[], missing: Missing, claims: readonly Claim[]): Options {
    const { objects, homeOf } = this.#listing
    const near = objects.filter((one) => (homeOf(one) ?? this.#cluster) === this.#cluster)
    // A mistake in a resource or in its label must not look like its deletion.
    const homeless = near.filter((one) => homeOf(one) === undefined)
    const undecided = new Set([...missing.names, ...[...handedOver(near), ...homeless].map(nameOf)])
    const doomed = new Map(own.filter(isDoomed).map((one) => [ownerOf(one), dataOf(one)]))
    const claimsOf = Map.groupBy(claims, ({ owner }) => owner)
    // A deny must outlast the grants beside it.
    const isStuck = (claim: Claim): boolean =>
      (isDeny(claim) ? (claimsOf.get(claim.owner) ?? []) : [claim]).some((one) =>
        this.#stuck.has(keyOf(one)),
      )
    return {
      covers: (claim) =>
        this.#isServed(claimantOf(claim)) &&
        !undecided.has(claimantOf(claim)) &&
        !this.#faults.has(claim.owner) &&
        !isStuck(claim),
      // No other resource may set the password of one that is missing or has a fault.
      isSibling: (claim) =>
        claim.type !== 'user' &&
        (isGrant(claim) ? this.#isServed(claimantOf(claim)) : claimantOf(claim) !== ''),
      spared: new Set(missing.spared),
      prevails: true,
      owns: ({ type, name, owner }) =>
        DRIVERS[type].holdsData !== true || doomed.get(owner) === name,
      prunes: true,
      acceptsLoss: false,
      sources: sourcesOf(this.#context.kube, this.#provided),
      onWarnings: async (warnings) => {
        for (const one of warnings) await this.#caution(one.origin.owner, textOf(one))
      },
    }
  }

  /** Records a warning at once. The cluster gets that of a deleted resource. */
  #caution(owner: string, message: string): Promise<void> {
    const object = this.#listing.objects.find((one) => ownerOf(one) === owner) ?? this.#cluster
    return announce(this.#context.kube, object, { reason: 'Caution', message })
  }

  /** Returns false if a Secret was refused. It then does nothing, or a password is lost. */
  async #attempt(connection: Connection, options: Options): Promise<boolean> {
    const { kube } = this.#context
    const sound = [...this.#provided].filter(([owner]) => !this.#faults.has(owner))
    const resources = sound.map(([, { resource }]) => resource)
    const plan = await makePlan(connection, resources, options)
    const refused = new Set(plan.faults.map(({ origin }) => origin.owner))
    for (const [owner, one] of sound) {
      if (!one.secret || !one.isUnsaved || refused.has(owner)) continue
      if (one.caution) await this.#caution(owner, one.caution)
      await kube.save(one.secret).then(
        () => this.#provided.set(owner, { ...one, isUnsaved: false }),
        (error: unknown) => this.#fail(owner, error),
      )
    }
    if (sound.some(([owner]) => this.#faults.has(owner))) return false
    // These come first, because the run drops the claims that they follow from.
    for (const [{ type, name }, why] of plan.excess)
      if (type === 'login') await this.#caution('', `${name} has no resource; ${why}`)
    this.#note(plan, await carryOut(connection, plan, options))
    return true
  }

  #note({ faults, warnings, changes, claims, excess }: Plan, refusals: readonly Fault[]): void {
    for (const fault of [...faults, ...refusals]) this.#blame(fault.origin.owner, textOf(fault))
    for (const fault of warnings) add(this.#warnings, fault.origin.owner, textOf(fault))
    const owners = new Map(claims.map((one) => [keyOf(one), one.owner]))
    for (const [one, why] of excess) {
      if (one.type === 'login') continue
      const text = `${labelOf(one)} stays; ${why}`
      const lists = listsOf(one)
      const lister = lists.map((list) => owners.get(`list ${list}`)).find(Boolean)
      const user = lists.map((list) => owners.get(list.replace(/^acl User:/, 'login '))).at(-1)
      // A user without `acls` leaves its rights to others.
      if (!lister && user && this.#provided.has(user)) add(this.#warnings, user, text)
      else this.#fail(lister ?? '', text)
    }
    for (const one of changes) {
      const text = `${one.item ? 'set' : 'deleted'} ${labelOf(one)}`
      add(this.#changes, one.resource?.origin.owner ?? '', text)
    }
  }

  /** The fault of a deletion has no owner, and begins with its item's label. */
  #blame(owner: string, text: string): void {
    this.#fail(owner, text)
    for (const one of owner === '' ? this.#listing.objects.filter(isDoomed) : []) {
      const type = /Topic|Table/.test(one.kind) ? 'topic' : one.kind.toLowerCase()
      if (text.startsWith(`${type} ${String(dataOf(one))}: `)) this.#fail(ownerOf(one), text)
    }
  }

  #exclude(error: unknown): false {
    if (!(error instanceof ItemsError)) throw error
    const count = this.#faults.size + this.#stuck.size
    for (const [item, text] of error.culprits) {
      if (item.resource === undefined) this.#stuck.add(keyOf(item))
      this.#blame(item.resource?.origin.owner ?? '', text)
    }
    if (this.#faults.size + this.#stuck.size === count) throw error
    return false
  }
}

function add(texts: Map<string, Set<string>>, owner: string, text: string): void {
  texts.set(owner, (texts.get(owner) ?? new Set<string>()).add(text))
}

const joined = (texts: ReadonlyMap<string, Set<string>>, owner: string): string =>
  [...(texts.get(owner) ?? [])].join('; ')
