// A restore from a copy that ends before an offline segment loses all later records, so it needs
// the operator's consent. The store may have later segments that no head names. The new life would
// delete them as orphans, so the restore first sets them aside.
//
// A lost head needs the same consent, because `tier recover` can still bring its records back.
// Segments that a crash may have left without a head need none, and are set aside too. An archive
// that is lost whole needs consent, because the cut would fall back to before its transactions.
import { must } from '../../../base/assert.ts'
import { OperatingError } from '../../../base/errors.ts'
import { partitionKey } from '../../../base/partition-key.ts'
import { leaderEpoch } from '../../../base/units.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import { rewindsOf } from '../../../cluster/rewinds.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { listObjects } from '../../../tier/bucket/bulk-operations.ts'
import { COPIED_ALL_KEY, MOMENTS_PREFIX, headKey, topicPrefix } from '../../../tier/keys.ts'
import type { ArchiveIdentity } from '../../../tier/keys.ts'
import { archiveEnd, type Manifest } from '../../../tier/manifest/manifest.ts'
import type { RepairPorts } from '../../../tier/repair/gaps.ts'
import { ManifestRecovery } from '../../../tier/repair/recover.ts'
import { listLacking } from '../../../tier/secondary/lacking.ts'
import { copySegments, viewOf } from '../../../tier/rewind/aside.ts'
import { findUnnamed } from './lost-heads.ts'
import { isKept } from './metadata.ts'
import type { Decisions, RestoreOptions } from './plan.ts'

const CONSENT =
  'To go on without them, give --accept-loss, or recovery.accept.loss=true to a broker'

/** Throws `refused` if the store lacks records. It only warns in a dry run, or with consent. */
export async function checkLacking(
  store: ObjectStore,
  image: ClusterImage,
  { acceptsLoss = false, isDryRun = false }: RestoreOptions,
  warn: (message: string) => void,
): Promise<void> {
  const names = new Set((await listLacking(store, image)).map(({ topicName }) => topicName))
  if (names.size === 0) return
  const lack = `lacks all records of ${[...names].sort().join(', ')} from an offline segment on`
  if (!acceptsLoss && !isDryRun) {
    throw new OperatingError(
      'refused',
      `Cannot restore: ${store.traits.url} ${lack}; restore from its source, or thaw them there ` +
        `and run "stratalog tier mirror --store URL --to URL". ${CONSENT}`,
    )
  }
  warn(`This store ${lack}. The later segments that it has are set aside for "tier export"`)
}

/**
 * Like `checkLacking`, for the segments that no head names. `manifests` have their tails. Returns
 * the partitions whose segments must be set aside.
 */
export async function checkHeads(
  search: Parameters<typeof findUnnamed>[0] & { readonly manifests: ReadonlyMap<string, Manifest> },
  { acceptsLoss = false, isDryRun = false }: RestoreOptions,
  warn: (message: string) => void,
): Promise<ArchiveIdentity[]> {
  const { manifests } = search
  const found = await findUnnamed(search)
  const lost = found.flatMap(({ head, mayBeUnfinished }) => (mayBeUnfinished ? [] : head))
  for (const { text } of lost) warn(`Archived records do not return: ${text}`)
  if (lost[0] !== undefined && !acceptsLoss && !isDryRun)
    throw new OperatingError('refused', `Cannot restore: ${lost[0].text}. ${CONSENT}`)
  return found.flatMap(({ identity, head, lastBase, mayBeUnfinished }) => {
    const manifest = manifests.get(partitionKey(identity.topicId, identity.partition))
    if (!mayBeUnfinished || (manifest !== undefined && lastBase < archiveEnd(manifest))) return []
    // No broker deletes the objects of a topic that gets a new id.
    const keepsId = isKept(head.topic, manifests)
    const fate = keepsId ? 'are set aside' : `stay in ${topicPrefix(identity.topicId)}`
    warn(`Uploaded records do not return, and ${fate}: ${head.text}`)
    return keepsId ? identity : []
  })
}

/** Like `checkLacking`, for the archives that the newest moment has seen and that are gone. */
export async function checkArchives(
  store: ObjectStore,
  image: ClusterImage,
  { newest, extents }: Decisions,
  { acceptsLoss = false, isDryRun = false }: RestoreOptions,
  warn: (message: string) => void,
): Promise<void> {
  const names = (newest?.topics ?? []).flatMap(({ id, name, positions }) =>
    positions.flatMap(({ hasArchive }, index) => {
      const isKnown = image.topicById(id)?.partitions.has(index) === true
      return hasArchive && isKnown && !(partitionKey(id, index) in extents)
        ? `${name}-${index}`
        : []
    }),
  )
  if (names.length === 0) return
  const loss = `lacks the archives that the brokers wrote for ${names.sort().join(', ')}`
  if (!acceptsLoss && !isDryRun && !(await isUnusedCopy(store))) {
    const remedy = 'get them back from its versions or from a copy'
    throw new OperatingError('refused', `Cannot restore: this store ${loss}; ${remedy}. ${CONSENT}`)
  }
  warn(`This store ${loss}. The cut precedes their transactions, unless you give --latest`)
}

/** `tier mirror` copies the moments last, so they can know archives that began during its run. */
async function isUnusedCopy(store: ObjectStore): Promise<boolean> {
  const mark = await store.head(COPIED_ALL_KEY)
  if (mark === null) return false
  return (await listObjects(store, MOMENTS_PREFIX)).every(
    (one) => one.modifiedMs <= mark.modifiedMs,
  )
}

/** Copies the segments beyond the marked and the `unnamed` heads to an aside. It can repeat. */
export async function setUnpublishedAside(
  ports: RepairPorts & { readonly clock: Clock },
  image: ClusterImage,
  restore: number,
  unnamed: readonly ArchiveIdentity[] = [],
): Promise<void> {
  const { store, crypto, clock } = ports
  for (const identity of [...(await listLacking(store, image)), ...unnamed]) {
    const topicName = must(image.topicById(identity.topicId), 'A restored topic').name
    const owner = { ...identity, topicName, epoch: leaderEpoch(0) }
    const rewinds = rewindsOf(image, owner.topicId, owner.partition)
    const recovery = new ManifestRecovery(ports, restore - 1)
    const plan = await recovery.plan(owner, () => undefined, { rewinds })
    const published = plan?.before ? archiveEnd(plan.before) : 0
    const entries = plan?.adopted.filter(({ end }) => end > published) ?? []
    const logStart = entries[0]?.base
    if (plan === null || logStart === undefined) continue
    const view = viewOf(store, { ...identity, restore, end: logStart })
    await copySegments({ store: view, crypto }, { store, identity }, entries)
    const lost = plan.lost.filter(({ from }) => from > logStart)
    const head = await view.get(headKey(owner))
    const aside = { ...plan, before: null, head, entries, adopted: entries, lost, logStart }
    const writer = new ManifestRecovery({ ...ports, store: view }, restore)
    await writer.write(aside, Math.floor(clock.wallMs()))
  }
}
