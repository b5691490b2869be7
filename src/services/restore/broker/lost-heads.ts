// Finds the archives whose head is missing, or was replaced by an old version. Their later segments
// look like orphans: a copy would omit them, and a restored broker would delete them.
//
// A crash also leaves segments beyond a head, but only from the cluster's last minutes. Times prove
// no crash, because a copied bucket has new ones. They only decide if a command fails or warns.
import { FormatError, OperatingError } from '../../../base/errors.ts'
import { gatewayFactsOf, restoresOf } from '../../../cluster/gateway-routing.ts'
import type { ClusterImage, TopicImage } from '../../../cluster/image.ts'
import { rewindsOf } from '../../../cluster/rewinds.ts'
import { MAIN_STORE } from '../../../config/broker-values.ts'
import { listItems } from '../../../config/setting.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import { voidFrom } from '../../../log/truncation/rewind.ts'
import { auditHead } from '../../../tier/audit/audit-head.ts'
import type { AuditFinding, AuditPorts } from '../../../tier/audit/audit-partition.ts'
import { firstObjects, listObjects, listUnordered } from '../../../tier/bucket/bulk-operations.ts'
import * as keys from '../../../tier/keys.ts'
import { archiveEnd } from '../../../tier/manifest/manifest.ts'
import { decodeHint, hintPrefix, type ReadHint } from '../../../tier/read-hint.ts'
import { isTrusted, periodsOf } from '../../../tier/repair/distrust.ts'
import { newestMoment } from '../core/moments.ts'

/** A partition's first head follows its first segments within this time. */
const FIRST_UPLOAD_MS = 60_000
/** A running cluster gives a segment its head within this time, also after failures. */
const PUBLISH_MS = 300_000
const READS_MAX = 16

/** A head, whose finding names its partition. */
export interface LostHead extends AuditFinding {
  readonly topic: TopicImage
}

/** The segments beyond a partition's head. */
interface Beyond {
  readonly count: number
  /** The base offset of the last one. */
  readonly lastBase: number
  /** Whether their times fit an interrupted upload. */
  readonly mayBeUnfinished: boolean
}

/** A partition with such segments. */
export type Unnamed = Beyond & { readonly identity: keys.ArchiveIdentity; readonly head: LostHead }

interface Search extends AuditPorts {
  readonly image: ClusterImage
  /** Leaves out other topics. */
  readonly topic?: string | undefined
  /** With the wall time, a first upload that a crash has interrupted counts too. */
  readonly nowMs?: number
}

/** Returns the lost heads, and warns of the gaps that an upload or another store could explain. */
export async function findLostHeads(
  search: Search,
  warn: (text: string) => void,
): Promise<LostHead[]> {
  const found = await findUnnamed(search)
  for (const { head } of found.filter(({ mayBeUnfinished }) => mayBeUnfinished))
    warn(`${head.text}, unless a broker is uploading them`)
  const names = await unarchivedTopics(search, found)
  if (names.length > 0) {
    const text = 'these topics have records, but no archive of some partitions'
    warn(`${text}, which is normal only until their first upload: ${names.join(', ')}`)
  }
  const others = (await topicsElsewhere(search)).join(', ')
  if (others !== '')
    warn(`these topics are archived only in other stores, so this omits their records: ${others}`)
  return found.flatMap(({ head, mayBeUnfinished }) => (mayBeUnfinished ? [] : head))
}

/** The tiered topics whose stores do not include this one. */
async function topicsElsewhere(search: Search): Promise<string[]> {
  const { image, topic } = search
  const { store: own = MAIN_STORE, stores = [], inherited = {} } = gatewayFactsOf(image) ?? {}
  const names: string[] = []
  await forEachConcurrent(image.allTopics(), READS_MAX, async (one) => {
    const text = (setting: string): string => one.configs.get(setting) ?? inherited[setting] ?? ''
    const isTiered = text('remote.storage.enable').trim().toLowerCase() === 'true'
    if ((topic ?? one.name) !== one.name || !isTiered) return
    const listed = listItems(text('tier.stores'))
    // Without a list, an archive stays where it was.
    const hint = listed.length === 0 && stores.length > 1 ? await firstHint(search, one) : null
    const holders = listed.length > 0 ? listed : [hint ? (hint.elsewhere ?? own) : MAIN_STORE]
    if (!holders.includes(own)) names.push(one.name)
  })
  return names.sort()
}

/** Returns null if the topic has no intact hint. */
async function firstHint(
  { store, crypto }: Search,
  { id, name }: TopicImage,
): Promise<ReadHint | null> {
  const [first] = await firstObjects(store, hintPrefix(crypto, name), 1)
  try {
    const found = first === undefined ? null : await store.get(first.key)
    const hint = found && decodeHint(crypto, found.bytes)
    return hint?.topicId === id ? hint : null
  } catch (error) {
    if (error instanceof FormatError) return null
    if (error instanceof OperatingError && error.kind !== 'retry') return null
    throw error
  }
}

/** The topics that lack the head of a partition whose records the newest moment expects here. */
async function unarchivedTopics(search: Search, known: readonly Unnamed[]): Promise<string[]> {
  const { store, image } = search
  const moment = await newestMoment(search, restoresOf(image))
  const told = new Set(known.map(({ head }) => head.key))
  const expected = (moment?.topics ?? [])
    .filter(({ id, name }) => image.topicById(id) !== undefined && (search.topic ?? name) === name)
    .flatMap(({ id: topicId, name, positions }) =>
      positions.flatMap(({ isCopied, start, end }, partition) =>
        isCopied && start < end ? { name, key: keys.headKey({ topicId, partition }) } : [],
      ),
    )
  const names = new Set<string>()
  await forEachConcurrent(expected, READS_MAX, async ({ name, key }) => {
    if (!told.has(key) && (await store.head(key)) === null) names.add(name)
  })
  return [...names].sort()
}

/** Returns the segments beyond heads, in the order of the heads' keys. It lists each archive. */
export async function findUnnamed(search: Search): Promise<Unnamed[]> {
  const { store, image } = search
  const { store: own = MAIN_STORE, inherited = {} } = gatewayFactsOf(image) ?? {}
  const moments = await listObjects(store, keys.MOMENTS_PREFIX)
  const ranUntilMs = moments.reduce((most, { modifiedMs }) => Math.max(most, modifiedMs), 0)
  const partitions: { topic: TopicImage; partition: number }[] = []
  await forEachConcurrent(image.allTopics(), READS_MAX, async (topic) => {
    if ((search.topic ?? topic.name) !== topic.name) return
    const stores = listItems(topic.configs.get('tier.stores') ?? inherited['tier.stores'] ?? '')
    // A store that a topic leaves loses the head first.
    if (stores.length > 0 && !stores.includes(own)) return
    if ((await listUnordered(store, keys.topicPrefix(topic.id), 1).next()).done === true) return
    for (const partition of topic.partitions.keys()) partitions.push({ topic, partition })
  })
  const found: Unnamed[] = []
  await forEachConcurrent(partitions, READS_MAX, async ({ topic, partition }) => {
    const identity = { topicId: topic.id, partition }
    const beyond = await beyondHead(search, identity, ranUntilMs)
    if (beyond === null) return
    const text =
      `no head of ${topic.name}-${partition} names ${beyond.count} of its segments; see ` +
      `"stratalog tier recover ${topic.name} --store URL --dry-run"`
    const head: LostHead = { fault: 'missing', key: keys.headKey(identity), text, topic }
    found.push({ ...beyond, identity, head })
  })
  return found.sort((a, b) => (a.head.key < b.head.key ? -1 : 1))
}

/** Returns null if there are none, or if a deletion or an incomplete copy explains them. */
async function beyondHead(
  search: Search,
  identity: keys.ArchiveIdentity,
  ranUntilMs: number,
): Promise<Beyond | null> {
  const { store, image, nowMs = 0 } = search
  const head = await auditHead(search, identity)
  if (head !== null && 'fault' in head) return null
  const periods = periodsOf(image)
  const rewinds = rewindsOf(image, identity.topicId, identity.partition)
  let [count, lastBase, oldestMs, newestMs, hasIndex] = [0, 0, Infinity, 0, false]
  for await (const one of listUnordered(store, keys.partitionPrefix(identity))) {
    const parsed = keys.parseKey(one.key)
    hasIndex ||= parsed?.kind === 'page' || one.key === keys.timesKey(identity)
    if (parsed?.kind !== 'segment' || !isTrusted(periods, one)) continue
    const { base, epoch } = parsed.name
    if (head !== null && (base < archiveEnd(head) || epoch < head.writerEpoch)) continue
    if (base >= voidFrom(rewinds, epoch)) continue
    count++
    lastBase = Math.max(lastBase, base)
    oldestMs = Math.min(oldestMs, one.modifiedMs)
    newestMs = Math.max(newestMs, one.modifiedMs)
  }
  const isOverdue = Math.max(ranUntilMs, newestMs) - oldestMs >= PUBLISH_MS
  const hadHead = head === null && (hasIndex || nowMs - newestMs >= FIRST_UPLOAD_MS)
  if (count === 0) return null
  const excuses = [keys.goneKey(identity.topicId), keys.lackingKey(identity)]
  if (head === null) excuses.push(keys.headKey(identity))
  for (const key of excuses) if ((await store.head(key)) !== null) return null
  return { count, lastBase, mayBeUnfinished: !isOverdue && !hadHead }
}
