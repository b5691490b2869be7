// Asks each service about a topic's new settings. A service may refuse them, or need records
// before them, such as a feature level. It may also refuse the topic's deletion.
import { ErrorCode } from '../../base/error-codes.ts'
import { errorOutcome, type ControllerPolicy, type Outcome } from '../decision.ts'
import { holdRefusal } from '../holds.ts'
import { icebergRecords } from '../iceberg-rules.ts'
import type { ClusterImage, ConfigMap, TopicImage } from '../image.ts'
import type { MetadataRecord } from '../records.ts'
import { firstUseFault, hasLevel, HISTORY_LEVEL, TABLE_FEATURE } from './features.ts'
import { registryRecords } from './internal-topics.ts'
import { keepingRecords, lockRefusal } from './keeping.ts'
import { modeRecords } from './storage-mode.ts'
import { tableRecords } from './tables.ts'

const RECORD_LIMIT = 'max.decompressed.message.bytes'

/** The records that a topic's or a broker's limit needs. An older leader would ignore it. */
export function limitRecords(
  image: ClusterImage,
  policy: ControllerPolicy,
  configs: ConfigMap,
): MetadataRecord[] | Outcome {
  if (!configs.has(RECORD_LIMIT) || hasLevel(image, HISTORY_LEVEL)) return []
  const feature = { ...TABLE_FEATURE, level: HISTORY_LEVEL }
  const old = firstUseFault(image, feature, policy.cluster().finalizesFeatures)
  if (old === null) return [feature]
  return errorOutcome(ErrorCode.UNSUPPORTED_VERSION, `Cannot set ${RECORD_LIMIT}: ${old}.`)
}

/** Returns the records that must precede the settings, or the first refusal. */
export function serviceRecords(
  image: ClusterImage,
  policy: ControllerPolicy,
  topic: { readonly name: string; readonly configs: ConfigMap; readonly partitions: number },
): MetadataRecord[] | Outcome {
  const { name, configs } = topic
  const records: MetadataRecord[] = []
  for (const result of [
    tableRecords(image, policy, name, configs),
    registryRecords(image, policy, topic),
    icebergRecords(image, policy, name, configs),
    modeRecords(image, policy, name, configs),
    keepingRecords(image, policy, name, configs),
    limitRecords(image, policy, configs),
  ]) {
    if ('code' in result) return result
    records.push(...result)
  }
  return records
}

/** Returns the first refusal of a topic's deletion, or null. */
export const deletionRefusal = (image: ClusterImage, topic: TopicImage): Outcome | null =>
  holdRefusal(image, topic) ?? lockRefusal(topic)
