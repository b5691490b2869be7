// Feature levels for rolling upgrades (KIP-584). Each broker registers the levels that it supports.
// The cluster finalizes a level once every registered broker supports it, and brokers use a new
// format only from then on. A finalized level never decreases, because its formats may be on disk.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { ClusterImage } from '../image.ts'
import type { FeatureRange } from '../records.ts'

/** The features of this build. Level 1 of `stratalog.version` is replication by epochs. */
export const SUPPORTED_FEATURES: readonly FeatureRange[] = [
  { name: 'stratalog.version', min: 1, max: 1 },
]

const rangeOf = (features: readonly FeatureRange[], name: string): FeatureRange =>
  features.find((feature) => feature.name === name) ?? { name, min: 0, max: 0 }

/** Throws UNSUPPORTED_VERSION unless `features` covers every finalized level. */
export const requireFeatures = (
  image: ClusterImage,
  brokerId: number,
  features: readonly FeatureRange[],
): void => {
  for (const name of image.state.features.keys()) {
    const level = image.state.features.get(name) ?? 0
    const { min, max } = rangeOf(features, name)
    if (min <= level && level <= max) continue
    const advice = level > max ? 'upgrade this broker' : 'upgrade the cluster one release at a time'
    throw new KafkaError(
      ErrorCode.UNSUPPORTED_VERSION,
      `Cannot register broker ${brokerId}: the cluster uses ${name} ${level}, and the broker ` +
        `supports ${min} to ${max}; ${advice}`,
    )
  }
}
