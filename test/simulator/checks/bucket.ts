// Reads an archive as a gateway without brokers does, and compares a compacted one with its log.
import { Archive } from '../../../edge/bucket/archive.ts'
import { concatBytes } from '../../../src/base/bytes.ts'
import { Prng } from '../../../src/base/prng.ts'
import * as header from '../../../src/record/header.ts'
import type { ArchiveIdentity } from '../../../src/tier/keys.ts'
import { simCrypto } from '../../sim/crypto.ts'
import type { SimBucket } from '../../sim/object-store.ts'
import { Violation } from '../../support/violation.ts'
import type { SimCluster } from '../cluster.ts'
import { TOOLS, decodeBatches, type FetchedRecord } from '../records.ts'
import { type Partition, type Run } from '../run.ts'

/** The committed records of an archive, and the offset up to which the bucket decides them. */
export async function readBucket(
  { clock }: SimCluster,
  bucket: SimBucket,
  identity: ArchiveIdentity,
): Promise<{ readonly records: FetchedRecord[]; readonly end: number }> {
  const crypto = simCrypto(new Prng(1), TOOLS.crypto)
  const archive = new Archive({ ...TOOLS, crypto, store: bucket.connect(), clock, cache: null })
  const { start, end } = await archive.bounds(identity)
  const records: FetchedRecord[] = []
  for (let at = start; at < end;) {
    const read = await archive.read(identity, at, 1 << 20)
    const isData = (bytes: Uint8Array, i: number): boolean => !header.isControl(bytes, i)
    records.push(...decodeBatches(concatBytes(read.parts), at, isData).records)
    at = read.nextOffset
  }
  return { records, end }
}

/** The current value of each key that has one, in offset order. */
export function currentValues(records: readonly FetchedRecord[]): string[] {
  return [...new Map(records.map((record) => [record.key, record])).values()]
    .filter(({ isTombstone }) => isTombstone !== true)
    .sort((a, b) => a.offset - b.offset)
    .map(({ value, offset }) => `${value.trimEnd()} at ${offset}`)
}

/** Throws a Violation unless the archive has the current values of `expected`. */
export async function compareBucket(
  { cluster }: Run,
  { topic, index, name }: Partition,
  expected: readonly FetchedRecord[],
): Promise<void> {
  const identity = { topicId: topic.topicId, partition: index }
  const { records } = await cluster.client.retry(() =>
    readBucket(cluster, cluster.bucket, identity),
  )
  const [own, leaders] = [new Set(currentValues(records)), new Set(currentValues(expected))]
  const difference = [...own, ...leaders].find((line) => own.has(line) !== leaders.has(line))
  if (difference === undefined) return
  const verb = own.has(difference) ? 'alone has' : 'lacks'
  throw new Violation(`INV-21: the archive of ${name} ${verb} ${difference}`)
}
