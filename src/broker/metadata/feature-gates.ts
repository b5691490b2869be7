// The gates of the features that a broker offers before their level is stored: transactions and
// the newer group protocols. The first use finalizes the level, so that an older broker can no
// longer join. Until then a cluster may roll back.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { offeredLevel, type FeatureUpdate } from '../../cluster/decide/features.ts'
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import type { Settings } from '../../config/settings.ts'

/** The feature gates of one broker. */
export class FeatureGates {
  readonly #member: Pick<ClusterMember, 'image' | 'controller'>
  readonly #settings: Settings
  readonly #opening = new Map<string, Promise<unknown>>()

  constructor(member: Pick<ClusterMember, 'image' | 'controller'>, settings: Settings) {
    this.#member = member
    this.#settings = settings
  }

  /** The level that clients see. At 0, the feature is refused. */
  level(feature: FeatureUpdate): number {
    return offeredLevel(this.#member.image(), feature, this.#settings.broker.finalizesFeatures)
  }

  /** Whether the level is stored, so that the feature's formats may be written. */
  isOpen({ name }: FeatureUpdate): boolean {
    return this.#member.image().state.features.has(name)
  }

  /**
   * Resolves once the level is stored. Rejects with a KafkaError: UNSUPPORTED_VERSION if the
   * feature is not offered, or COORDINATOR_NOT_AVAILABLE if the controller did not store it.
   */
  async open(feature: FeatureUpdate): Promise<void> {
    const { name } = feature
    if (this.isOpen(feature)) return
    if (this.level(feature) === 0) {
      throw new KafkaError(
        ErrorCode.UNSUPPORTED_VERSION,
        `The cluster has not enabled ${name}: upgrade all brokers, and finalize the feature if ` +
          'auto.feature.upgrade.enable is off',
      )
    }
    if (!this.#opening.has(name)) this.#opening.set(name, this.#finalize(feature))
    await this.#opening.get(name)
  }

  async #finalize(feature: FeatureUpdate): Promise<void> {
    try {
      await this.#member.controller.updateFeatures([feature], false).finally(() => {
        this.#opening.delete(feature.name)
      })
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error
      const text = `Cannot finalize ${feature.name}: ${error.message}`
      throw new KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE, text)
    }
  }
}
