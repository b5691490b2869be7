// The key layout of a bucket. Keys contain topic ids, never topic names. Segment keys include the
// writer's epoch and a nonce, so racing writers cannot overwrite each other. A partition's keys
// start with two hex digits of the topic id to spread load over the store's key ranges.
//
//   cluster.json                                      the cluster that owns the bucket
//   history                                           see bucket/history-mark.ts
//   meta/<sequence>-<nonce>.snap                      metadata snapshots; the newest wins
//   moments/<sequence>-<time>-<nonce>                 see services/restore/core/moments.ts
//   brokers/<id>-<incarnation>                        presence marker of a broker in a cluster
//   brokers/<id>.name                                 its name for this store, if it has several
//   gone/<topicId>                                    deletion marker of a topic
//   locked/<topicId>/                                 see services/restore/core/descriptors.ts
//   hints/<hash of the topic name>/<partition>        see read-hint.ts
//   packs/                                            see services/diskless/core/pack.ts
//   order/                                            see services/diskless/core/order.ts
//   intake/ receipts/ rejected/                       see intake/intake-keys.ts
//   copied/                                           see secondary/copy-objects.ts
//   doctor-<uuid>/                                    test objects of a running `tier doctor`
//   <xx>/<topicId>/<partition>/head                   manifest head, replaced on every change
//   <xx>/<topicId>/<partition>/kept                   see keeping/progress.ts
//   <xx>/<topicId>/<partition>/page/<base>-<end>-<t0>-<t1>-<hash>
//   <xx>/<topicId>/<partition>/seg/<base>-<epoch>-<nonce>.seg       or .enc, if encrypted
//   <xx>/<topicId>/<partition>/times/                 see times/time-index.ts
//   <xx>/<topicId>/<partition>/past/                  see compacted/past.ts
//   <xx>/<topicId>/<partition>/scrub/<base>           see audit/ledger.ts
//   <xx>/<topicId>/<partition>/scrub/damage           see audit/known-damage.ts
//   <xx>/<topicId>/aside/                             see rewind/aside.ts
//   <xx>/<topicId>/iceberg/                           see services/iceberg/core/head.ts
//
// Offsets are padded to 20 digits so that keys sort in offset order. kinds.ts lists the kinds.
import { hex } from '../base/bytes.ts'
import { offset, type Offset } from '../base/units.ts'
import type { Crypto } from '../ports/crypto.ts'
import type { ObjectStore } from '../ports/object-store.ts'

/** Key of the object that identifies the bucket's owner. */
export const CLUSTER_KEY = 'cluster.json'
/** Key of the mark that tells copies of the owner's disks apart. */
export const HISTORY_KEY = 'history'
/** Key prefix of metadata snapshots. */
export const META_PREFIX = 'meta/'

/** Key prefix of moments. */
export const MOMENTS_PREFIX = 'moments/'

/** Key prefix of the packs of diskless topics. */
export const PACKS_PREFIX = 'packs/'

/** Key prefix of the order objects of diskless topics. */
export const ORDER_PREFIX = 'order/'

/** Key prefix of presence markers. */
export const BROKERS_PREFIX = 'brokers/'

/** Key prefix of read hints. */
export const HINTS_PREFIX = 'hints/'

/** Key prefix of topic deletion markers. */
export const GONE_PREFIX = 'gone/'

/** Key prefix of the descriptors of locked topics. */
export const LOCKED_PREFIX = 'locked/'

/** Key prefix of one topic's descriptors. */
export const lockedPrefix = (topicId: string): string => `${LOCKED_PREFIX}${topicId}/`

/** Key prefix of the marks in a secondary store, or in the target of `tier mirror`. */
export const COPIED_PREFIX = 'copied/'

/** Key of the mark that the target has got all topics. */
export const COPIED_ALL_KEY = 'copied/all'

/** Key of the mark that a copy of a partition ends before an offline segment. */
export const lackingKey = ({ topicId, partition }: ArchiveIdentity): string =>
  `${COPIED_PREFIX}${topicId}/offline-${partition}`

/** The start of the keys that `tier doctor` writes and deletes. */
export const PROBE_PREFIX = 'doctor-'

/** Key of a topic's deletion marker. */
export const goneKey = (topicId: string): string => `${GONE_PREFIX}${topicId}`

/** Identifies a partition within a bucket. */
export interface ArchiveIdentity {
  /** UUID text. */
  readonly topicId: string
  readonly partition: number
}

const padded = (value: number): string => String(value).padStart(20, '0')

/** Key prefix of all objects of a topic. */
export const topicPrefix = (topicId: string): string => `${topicId.substring(0, 2)}/${topicId}/`

/** Key prefix of a topic's Iceberg tables. It sorts after the topic's partitions. */
export const icebergPrefix = (topicId: string): string => `${topicPrefix(topicId)}iceberg/`

/** Key prefix of the records that restores have left out of a topic. */
export const asidePrefix = (topicId: string): string => `${topicPrefix(topicId)}aside/`

/** Key prefix of all objects of a partition. */
export const partitionPrefix = ({ topicId, partition }: ArchiveIdentity): string =>
  `${topicPrefix(topicId)}${partition}/`

/** Key of a partition's manifest. */
export const headKey = (identity: ArchiveIdentity): string => `${partitionPrefix(identity)}head`

/** Key of the progress of a partition's locks and moves. */
export const keptKey = (identity: ArchiveIdentity): string => `${partitionPrefix(identity)}kept`

/** Key of the head of a partition's time index, or of its object for the page with `hash`. */
export const timesKey = (identity: ArchiveIdentity, hash = 'head'): string =>
  `${partitionPrefix(identity)}times/${hash}`

/** The key fields of a manifest page that lists the segments of `[base, end)`. */
export interface PageName {
  readonly base: Offset
  readonly end: Offset
  /** Span of its records' timestamps in ms. */
  readonly minTimestamp: number
  readonly maxTimestamp: number
  /** First bytes of the SHA-256 of its content, in hex. */
  readonly hash: string
}

/** Key of a page. */
export const pageKey = (identity: ArchiveIdentity, page: PageName): string =>
  `${partitionPrefix(identity)}page/${padded(page.base)}-${padded(page.end)}` +
  `-${Math.max(page.minTimestamp, 0)}-${Math.max(page.maxTimestamp, 0)}-${page.hash}`

/** Key prefix of the scrubber's ledger of a partition. */
export const ledgerPrefix = (identity: ArchiveIdentity): string =>
  `${partitionPrefix(identity)}scrub/`

/** Key of the part of that ledger that begins at an offset. */
export const ledgerKey = (identity: ArchiveIdentity, base: number): string =>
  ledgerPrefix(identity) + padded(base)

/** Key of the damage that the scrubber has found in a partition. */
export const damageKey = (identity: ArchiveIdentity): string => `${ledgerPrefix(identity)}damage`

/** The key fields of a segment object. */
export interface SegmentName {
  readonly base: Offset
  /** Epoch of the leader that wrote the object. */
  readonly epoch: number
  /** 16 random hex digits, unique per object. */
  readonly nonce: string
  readonly isEncrypted?: true
}

/** The key fields that each new segment object draws. */
export type ObjectId = Pick<SegmentName, 'nonce' | 'isEncrypted'>

/** Draws the id of a new segment object in `store`. */
export const newObjectId = (
  crypto: Pick<Crypto, 'randomBytes'>,
  { traits }: ObjectStore,
): ObjectId => ({
  nonce: hex(crypto.randomBytes(8)),
  ...(typeof traits.encryption?.activeKeyId === 'string' && { isEncrypted: true }),
})

/** Whether `key` names an encrypted segment. */
export const isEncryptedSegment = (key: string): boolean => key.endsWith('.enc')

/** Whether `key` names a segment or pack that was first written as plaintext. */
export const isPlainSegment = (key: string): boolean => /\.(?:seg|pack)$/.test(key)

/** The key of such an object's ciphertext. See encryption/converted-store.ts. */
export const convertedKey = (key: string): string => `${key}.enc`

/** The inverse of `convertedKey`. Other keys stay as they are. */
export const originalKey = (key: string): string => key.replace(/(\.seg|\.pack)\.enc$/, '$1')

/** Key of a segment object. */
export const segmentKey = (identity: ArchiveIdentity, name: SegmentName): string =>
  `${partitionPrefix(identity)}seg/${padded(name.base)}-${name.epoch}-${name.nonce}` +
  (name.isEncrypted === true ? '.enc' : '.seg')

/** The parsed key of a partition's object. */
export type ParsedKey =
  | { readonly kind: 'head'; readonly identity: ArchiveIdentity }
  | { readonly kind: 'page'; readonly identity: ArchiveIdentity }
  | { readonly kind: 'segment'; readonly identity: ArchiveIdentity; readonly name: SegmentName }

const UUID = '[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}'
const KEY = new RegExp(`^[0-9a-f]{2}/(${UUID})/(\\d{1,10})/(head|page/.+|seg/.+)$`)
const SEGMENT = /^seg\/(\d{20})-(\d{1,10})-([0-9a-f]{16})\.(?:seg|enc)$/

/** Parses the key of a head, page or segment. Returns null for any other key. */
export function parseKey(key: string): ParsedKey | null {
  const match = KEY.exec(key)
  if (match === null) return null
  const [, topicId = '', partition = '', rest = ''] = match
  const identity = { topicId, partition: Number(partition) }
  if (!key.startsWith(partitionPrefix(identity))) return null
  if (rest === 'head') return { kind: 'head', identity }
  if (rest.startsWith('page/')) return { kind: 'page', identity }
  const segment = SEGMENT.exec(rest)
  if (segment === null) return null
  const [, base = '', epoch = '', nonce = ''] = segment
  const name = { base: offset(Number(base)), epoch: Number(epoch), nonce }
  return {
    kind: 'segment',
    identity,
    name: isEncryptedSegment(key) ? { ...name, isEncrypted: true } : name,
  }
}
