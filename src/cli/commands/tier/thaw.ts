// `tier thaw` makes offline objects readable again. For a range, it picks segments as readers do.
// Without one it lists the topic's objects, so it also serves a lost head and the records that a
// restore has set aside. Without a topic it brings back what must never be offline.
import { Command } from 'commander'
import { isoTime } from '../../../base/calendar.ts'
import { OperatingError, UsageError } from '../../../base/errors.ts'
import { MiB } from '../../../base/units.ts'
import { sleep } from '../../../flow/backoff.ts'
import type { KeepAction } from '../../../ports/keeping.ts'
import { classNamed } from '../../../ports/storage-classes.ts'
import { hasObjects } from '../../../tier/bucket/bulk-operations.ts'
import { keepingCost, thawCost } from '../../../tier/cost/classes.ts'
import { pricesOf } from '../../../tier/cost/prices.ts'
import { topicPrefix } from '../../../tier/keys.ts'
import { isSegmentKey } from '../../../tier/offline.ts'
import type { LoadPage } from '../../../tier/read/locate.ts'
import { PageCache } from '../../../tier/read/page-cache.ts'
import { keepAll, objectsIn, segmentsIn, type Frozen } from '../../../tier/thaw.ts'
import { SpanSearch } from '../../../tier/times/span-search.ts'
import { confirm, type Io } from '../../io.ts'
import { megabytes, printFields, printStatus, startProgress } from '../../output.ts'
import type { Services } from '../../services.ts'
import { position, wholeNumber } from '../../values.ts'
import { manifestsOf, ownersOf, withStore, withTier } from './archives.ts'
import type { OpenTools, StoreFlags } from './archives.ts'

/** The flags of `tier thaw`. */
export interface ThawFlags extends StoreFlags {
  readonly from?: string
  readonly to?: string
  readonly partition?: string
  readonly days?: string
  readonly urgent?: true
  readonly wait?: true
  readonly dryRun?: true
  readonly yes?: true
}

type ThawTools = Pick<OpenTools, 'store' | 'crypto' | 'clock'>

const DAYS = '7'
const DAY_MS = 86_400_000
const PAGES_BYTES = 16 * MiB
/** Each look costs a request for every object that is not online yet. */
const POLL_MS = 600_000

/** The `tier thaw` command. */
export const thawCommand = (io: Io, services: NonNullable<Services['tier']>): Command =>
  withStore(new Command('thaw'))
    .description('make offline segments readable; repeat it to see the progress')
    .argument('[topic]', 'without it, bring back all objects but segments for good')
    .option('--from <position>', 'a time, -30d, an offset or start')
    .option('--to <position>', 'the same or end, exclusive')
    .option('--partition <n>', 'only this partition')
    .option('--days <n>', `how long they stay readable (default: ${DAYS})`)
    .option('--urgent', 'faster and dearer')
    .option('--wait', 'wait until all are readable')
    .option('--dry-run', 'only show the price and the progress')
    .option('--yes', 'do not ask')
    .action((topic: string | undefined, flags: ThawFlags) =>
      withTier(services, flags, (tools) => thaw(io, tools, topic, flags)),
    )

/** Runs the command on an open store. */
export async function thaw(
  io: Io,
  tools: ThawTools,
  topic: string | undefined,
  flags: ThawFlags,
): Promise<void> {
  const { store, clock } = tools
  const { kind } = store.traits
  const days = wholeNumber(flags.days ?? DAYS, '--days', { min: 1, max: 3650 })
  const request = { kind: 'thaw', days, isUrgent: flags.urgent === true } as const
  const objects = await objectsOf(tools, topic, flags)
  const those = (access: Frozen['access']): Frozen[] => objects.filter((o) => o.access === access)
  const apply = async (verb: string, some: Frozen[], action: KeepAction): Promise<void> => {
    const progress = startProgress(io, verb, 'objects')
    let [count, bytes] = [0, 0]
    const onDone = (one: Frozen): void => progress.show(++count, (bytes += one.bytes))
    await keepAll(store, some, action, onDone).finally(() => progress.clear())
  }
  await apply('inspected', objects, { kind: 'inspect' })
  // Earlier thaws must last as long as the new ones. A look at the progress extends none.
  const isRequest = flags.days !== undefined || those('offline').length > 0
  const untilMs = isRequest ? clock.wallMs() + days * DAY_MS : 0
  const due = objects.filter((one) => one.access === 'offline' || one.untilMs < untilMs)
  const size = megabytes(due.reduce((sum, { bytes }) => sum + bytes, 0))
  const costOf = (one: Frozen): number =>
    one.access === 'offline'
      ? thawCost(pricesOf(kind), { ...one, objects: 1 }, request)
      : keepingCost(pricesOf(kind), { bytes: one.bytes }, untilMs - one.untilMs)
  const price = due.reduce((sum, one) => sum + costOf(one), 0)
  const [acts, json] = [flags.dryRun !== true, flags.json === true]
  if (flags.days !== undefined && those('thawing').length > 0)
    await printStatus(io, json, 'a running thaw keeps its days; repeat this when it has finished')
  if (request.isUrgent && those('thawing').length > 0)
    await printStatus(io, json, 'a running thaw keeps its speed')
  if (acts && due.length > 0) {
    const what = `${due.length} objects (${size})`
    if (flags.yes !== true) await confirm(io, `Thawing ${what} costs about $${price.toFixed(2)}`)
    await apply('requested', due, request)
  }
  while (acts && flags.wait === true && those('thawing').length > 0) {
    await printStatus(io, json, `${those('online').length} of ${objects.length} are readable`)
    await sleep(clock, POLL_MS, io.stopped)
    await apply('inspected', those('thawing'), { kind: 'inspect' })
  }
  if (acts && topic === undefined) {
    const thawed = (): Frozen[] =>
      those('online').filter((one) => classNamed(kind, one.storageClass)?.isOffline)
    await apply('moved', thawed(), { kind: 'move', storageClass: 'STANDARD' })
    const { length } = thawed()
    if (length > 0) await io.err.write(`warning: ${length} locked objects will go offline again\n`)
  }
  const { length: missing } = those('missing')
  if (missing > 0) {
    const remedy = "unless they have just expired, run 'stratalog tier verify --store URL'"
    await io.err.write(`warning: ${missing} objects are not in the bucket; ${remedy}\n`)
  }
  const [readable, thawing, left] = [those('online'), those('thawing'), those('offline')]
  const counts = { readable: readable.length, thawing: thawing.length, offline: left.length }
  const endMs = readable.reduce((first, one) => Math.min(first, one.untilMs), Infinity)
  const until = endMs < Infinity ? isoTime(endMs) : null
  await printFields(io, { ...counts, until, dollars: json ? price : price.toFixed(2) }, json)
  if (thawing.length > 0)
    await printStatus(io, json, 'a thaw takes up to 48 hours; repeat this command, or add --wait')
}

async function objectsOf(
  tools: ThawTools,
  topic: string | undefined,
  flags: ThawFlags,
): Promise<Frozen[]> {
  const { store, crypto, clock } = tools
  if ((flags.from ?? flags.to ?? flags.partition) === undefined) {
    if (topic === undefined) return objectsIn(store, '', (key) => !isSegmentKey(key))
    const [{ topicId = '' } = {}] = await ownersOf(tools, topic)
    if (!(await hasObjects(store, topicPrefix(topicId))))
      throw new OperatingError('absent', `Topic ${topic} is not archived in ${flags.store}`)
    return objectsIn(store, topicPrefix(topicId), isSegmentKey)
  }
  if (topic === undefined) throw new UsageError('--from, --to and --partition need a topic')
  const from = position(flags.from ?? 'start', '--from', clock.wallMs())
  const to = position(flags.to ?? 'end', '--to', clock.wallMs())
  const offsets = [
    from.kind === 'offset' ? from.offset : from.kind === 'end' ? Infinity : 0,
    to.kind === 'offset' ? to.offset : to.kind === 'start' ? 0 : Infinity,
  ] as const
  const fromMs = from.kind === 'time' ? from.timeMs : -Infinity
  const toMs = to.kind === 'time' ? to.timeMs : Infinity
  if (offsets[0] >= offsets[1] || fromMs >= toMs) throw new UsageError('--from must be before --to')
  const times = from.kind === 'time' || to.kind === 'time' ? { fromMs, toMs } : null
  const limits = { min: 0, max: 0x7fffffff }
  const only =
    flags.partition === undefined ? null : wholeNumber(flags.partition, '--partition', limits)
  const manifests = (await manifestsOf(tools, flags, topic)).filter(
    ({ partition }) => only === null || partition === only,
  )
  if (manifests.length === 0) throw new UsageError(`${topic}-${only} is not archived`)
  const pages = new PageCache(crypto, PAGES_BYTES)
  const found: Frozen[][] = []
  const search = new SpanSearch(tools)
  for (const manifest of manifests) {
    const loadPage: LoadPage = (ref) => pages.load(store, manifest, ref)
    found.push(await segmentsIn({ manifest, store, loadPage }, { offsets, times }, search))
  }
  return found.flat()
}
