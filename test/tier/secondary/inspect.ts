// Inspects simulated buckets directly, bypassing fault injection and the caches under test.
import { auditPartition } from '../../../src/tier/audit/audit-partition.ts'
import { headKey, parseKey } from '../../../src/tier/keys.ts'
import { decodeHead } from '../../../src/tier/manifest/head.ts'
import type { Manifest } from '../../../src/tier/manifest/manifest.ts'
import { crypto } from '../../log/batches.ts'
import type { SimBucket } from '../../sim/object-store.ts'
import type { TierFixture } from '../fixture.ts'

/** The partition's manifest in the named bucket, or null. */
export function manifestIn(bed: TierFixture, name: string): Manifest | null {
  const bytes = bed.bucket(name).peek(headKey(bed.tier.owner))
  return bytes === null ? null : decodeHead(crypto, bytes)
}

/** All audit findings for the named bucket, including orphans. */
export async function faultsIn(bed: TierFixture, name: string): Promise<string[]> {
  const manifest = manifestIn(bed, name)
  if (manifest === null) return ['no manifest']
  const store = bed.bucket(name).connect()
  const faults: string[] = []
  const audit = auditPartition({ store, crypto }, manifest, { depth: 'bytes' })
  for (;;) {
    const next = await bed.run(audit.next())
    if (next.done === true) return faults
    faults.push(`${next.value.fault} ${next.value.key} ${next.value.text}`)
  }
}

/** Keys of the segments that a bucket has. */
export const segmentsIn = (bucket: SimBucket): string[] =>
  bucket.keys().filter((key) => parseKey(key)?.kind === 'segment')
