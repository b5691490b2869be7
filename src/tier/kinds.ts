// The one list of the kinds of objects in a bucket. keys.ts has their layout.
//
// Every tool that works on a whole bucket dispatches through a `ByKind` table, so a new kind does
// not compile until each of them handles it:
//
//   verification   cli/commands/tier/verify.ts       deletion of a topic   bucket/removed-topics.ts
//   copying        cli/commands/tier/mirror.ts       encryption and keys   encryption/coverage.ts
//   restoring      services/restore/broker/objects.ts    cost                  cost/traffic.ts
//   an attack      services/restore/core/trusted-bucket.ts
import { INTAKE_PREFIX, RECEIPTS_PREFIX, REJECTED_PREFIX } from './intake/intake-keys.ts'
import * as keys from './keys.ts'

/** The kinds outside the prefixes of topics, with the start of their keys. */
const PREFIXES: Readonly<Record<RootKind, string>> = {
  owner: keys.CLUSTER_KEY,
  history: keys.HISTORY_KEY,
  snapshot: keys.META_PREFIX,
  moment: keys.MOMENTS_PREFIX,
  pack: keys.PACKS_PREFIX,
  order: keys.ORDER_PREFIX,
  presence: keys.BROKERS_PREFIX,
  gone: keys.GONE_PREFIX,
  descriptor: keys.LOCKED_PREFIX,
  hint: keys.HINTS_PREFIX,
  intake: INTAKE_PREFIX,
  receipt: RECEIPTS_PREFIX,
  rejected: REJECTED_PREFIX,
  copied: keys.COPIED_PREFIX,
  probe: keys.PROBE_PREFIX,
}

type RootKind =
  | 'owner'
  | 'history'
  | 'snapshot'
  | 'moment'
  | 'pack'
  | 'order'
  | 'presence'
  | 'gone'
  | 'descriptor'
  | 'hint'
  | 'intake'
  | 'receipt'
  | 'rejected'
  | 'copied'
  | 'probe'

/** The kinds below a topic's prefix. A restore sets parts of archives and of tables aside. */
type TopicKind =
  | keys.ParsedKey['kind']
  | 'kept'
  | 'times'
  | 'asideManifest'
  | 'asideSegment'
  | 'pastManifest'
  | 'pastSegment'
  | 'iceberg'
  | 'icebergAside'
  | 'ledger'

/** A kind of object. */
export type ObjectKind = RootKind | TopicKind

/** One tool's step for each kind. */
export type ByKind<T> = Readonly<Record<ObjectKind, T>>

const ROOTS = Object.entries(PREFIXES) as [RootKind, string][]
const ICEBERG = /^\w{2}\/[\w-]{36}\/iceberg\/(aside\/)?/
const KEPT = /^\w{2}\/[\w-]{36}\/\d+\/kept$/
const TIMES = /^\w{2}\/[\w-]{36}\/\d+\/times\//
const ASIDE = /\/aside\/\d+-\d+\//
const PAST = /\/past\/\d+-\d+\//
const LEDGER = /^\w{2}\/[\w-]{36}\/\d+\/scrub\/(\d+|damage)$/

/** Returns the kind of an object, or null if this version writes no such key. */
export function kindOf(key: string): ObjectKind | null {
  for (const [kind, prefix] of ROOTS) if (key.startsWith(prefix)) return kind
  if (KEPT.test(key)) return 'kept'
  if (TIMES.test(key)) return 'times'
  const table = ICEBERG.exec(key)
  if (table !== null) return table[1] === undefined ? 'iceberg' : 'icebergAside'
  if (LEDGER.test(key)) return 'ledger'
  const usual = keys.originalKey(key).replace(ASIDE, '/').replace(PAST, '/')
  const kind = keys.parseKey(usual)?.kind ?? null
  if (kind !== null && PAST.test(key)) return kind === 'segment' ? 'pastSegment' : 'pastManifest'
  if (kind === null || !ASIDE.test(key)) return kind
  return kind === 'segment' ? 'asideSegment' : 'asideManifest'
}

/** Returns the entries of a table in its order, without nulls. Kinds may share one. */
export const stepsOf = <Step>(table: ByKind<Step | null>): Step[] =>
  [...new Set(Object.values(table))].filter((step) => step !== null)
