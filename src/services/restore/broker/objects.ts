// The step of a restore for each kind of object, once it owns the bucket. An interrupted restore
// repeats all steps, so each must be safe to repeat.
import { FormatError } from '../../../base/errors.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { deletePrefix, listUnordered } from '../../../tier/bucket/bulk-operations.ts'
import { INTAKE_PREFIX, parseIntakeKey, receiptKey } from '../../../tier/intake/intake-keys.ts'
import { encodeReceipts, type Receipt } from '../../../tier/intake/receipt.ts'
import { readReceipts } from '../../../tier/intake/waves.ts'
import { COPIED_PREFIX } from '../../../tier/keys.ts'
import { stepsOf, type ByKind } from '../../../tier/kinds.ts'

/** The bucket of a restore, and the steps that need its plan. */
export interface RestoringBucket {
  readonly store: ObjectStore
  /** Archives the records of packs. */
  tails(): Promise<void>
  /** Ends each archive at the cut, sets the rest aside, and appends the gap. */
  archives(): Promise<void>
  /** Takes the Iceberg tables back to those ends. */
  tables(): Promise<void>
  /** A partition's end before its gaps. It is known after `archives`. */
  endOf(topicId: string, partition: number): number
}

type Step = (bucket: RestoringBucket) => Promise<unknown>

const READS_MAX = 8

const tails: Step = (bucket) => bucket.tails()
const archives: Step = (bucket) => bucket.archives()
const tables: Step = (bucket) => bucket.tables()

/** In the order of the steps. */
const STEPS: ByKind<Step | null> = {
  // The takeover has replaced it.
  owner: null,
  // The plan has read these. The new life adds its own, and thins out the old ones.
  snapshot: null,
  moment: null,
  descriptor: null,
  // A mark names its life, so the new one starts another chain.
  history: null,
  // The new life finishes these deletions.
  gone: null,
  order: tails,
  pack: tails,
  head: archives,
  page: archives,
  segment: archives,
  asideManifest: archives,
  asideSegment: archives,
  pastManifest: archives,
  pastSegment: archives,
  iceberg: tables,
  icebergAside: tables,
  intake: reopenRequests,
  receipt: reopenRequests,
  // The bucket is an original now.
  copied: ({ store }) => deletePrefix(store, COPIED_PREFIX),
  // Its rows name the bytes that they describe, so they stay true.
  times: null,
  // These are the operator's.
  rejected: null,
  probe: null,
  // The scrubber drops the rows of segments that are gone.
  ledger: null,
  // The new brokers replace these, and an old one misleads nobody.
  hint: null,
  kept: null,
  presence: null,
}

/** Brings all objects of the bucket into the new life. */
export async function restoreObjects(bucket: RestoringBucket): Promise<void> {
  for (const step of stepsOf(STEPS)) await step(bucket)
}

/** A drain skips a request that has a receipt. If the restored log lacks it, it must wait again. */
async function reopenRequests(bucket: RestoringBucket): Promise<void> {
  const { store } = bucket
  const names = []
  for await (const { key } of listUnordered(store, INTAKE_PREFIX)) names.push(parseIntakeKey(key))
  await forEachConcurrent(names, READS_MAX, async (name) => {
    if (name === null) return
    const isLost = (receipt: Receipt): boolean =>
      receipt.state === 'committed' &&
      receipt.partitions.some((one) => one.endOffset > bucket.endOf(name.topicId, one.partition))
    const receipts = await readReceipts(store, name).catch((error: unknown) => {
      if (!(error instanceof FormatError)) throw error
      return []
    })
    if (!receipts.some(isLost)) return
    const reopened = receipts.map((one): Receipt => (isLost(one) ? { state: 'pending' } : one))
    await store.put(receiptKey(name), encodeReceipts(reopened))
  })
}
