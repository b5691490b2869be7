// The parts of a broker that the recording of moments uses, and the facts that both sides share.
import type { Buckets } from '../../../../broker/tier/tiering.ts'
import { CONSISTENCY_LEVEL, hasLevel } from '../../../../cluster/decide/features.ts'
import type { ClusterImage } from '../../../../cluster/image.ts'
import { OFFSETS_TOPIC, TRANSACTIONS_TOPIC } from '../../../../cluster/topic-name.ts'
import type { Settings } from '../../../../config/settings.ts'
import type { Calls } from '../../../../peer/calls.ts'
import type { Clock } from '../../../../ports/clock.ts'
import type { Crypto } from '../../../../ports/crypto.ts'
import type { Telemetry } from '../../../../ports/telemetry.ts'
import type { Coordinators } from '../../../groups/broker/coordinators.ts'
import type { TransactionService } from '../../../transactions/broker/service.ts'
import type { ClusterLog } from '../../../../broker/cluster-log/cluster-log.ts'
import type { Partitions } from '../../../../broker/partitions/partitions.ts'
import type { SnapshotSources } from '../../../../broker/tier/snapshots.ts'

/** The services whose state a moment holds. */
export interface MomentSources {
  readonly coordinators: Pick<Coordinators, 'collect'>
  readonly queueStates: NonNullable<SnapshotSources['queueStates']>
  readonly transactions: { service(): Promise<Pick<TransactionService, 'coordinator'>> }
  readonly log: Pick<ClusterLog, 'fresh'>
}

/** Dependencies of the recording of moments. */
export interface MomentDeps extends MomentSources, Buckets {
  readonly ports: { readonly clock: Clock; readonly crypto: Crypto; readonly telemetry: Telemetry }
  readonly member: {
    image(): ClusterImage
    readonly peers: Calls
    readonly isController: boolean
  }
  readonly settings: Settings
  readonly partitions: Partitions
  background(name: string, work: Promise<void>): void
}

/** Whether every broker takes part in moments. */
export const recordsMoments = (image: ClusterImage): boolean =>
  image.isAlone || hasLevel(image, CONSISTENCY_LEVEL)

/** A number that rises whenever a coordinator of groups or transactions appears or moves. */
export function coordinatorEpochs(image: ClusterImage): number {
  let sum = 0
  for (const name of [OFFSETS_TOPIC, TRANSACTIONS_TOPIC]) {
    for (const { leaderEpoch } of image.topicByName(name)?.partitions.values() ?? []) {
      sum += leaderEpoch + 1
    }
  }
  return sum
}
