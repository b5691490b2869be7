// Batches the requests of this broker's leaders to the controller. One call of each kind is in
// flight, and the next carries everything that was requested meanwhile, at most one item per
// partition. Failures are only traced: leaders repeat their requests and report when they make no
// progress.
import { OperatingError } from '../../base/errors.ts'
import { offset } from '../../base/units.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type { EpochChange, EpochReference } from '../../cluster/decide/epochs.ts'
import { isRecorded, lastGapEndOf, recordsGaps, type Gap } from '../../cluster/decide/gaps.ts'
import type { BrokerIdentity } from '../../cluster/decision.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { partitionDirectory } from '../../log/store/log-host.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { Settings } from '../../config/settings.ts'
import type { EpochRequests } from '../../replication/host.ts'
import { OffsetGap } from '../../tier/bucket/offset-gap.ts'

interface Ports {
  readonly clock: Clock
  readonly telemetry: Pick<Telemetry, 'log'>
  readonly settings: Settings
}

interface Member {
  readonly controller: ControllerApi
  readonly identity: BrokerIdentity
  image(): ClusterImage
}

/** Creates the batching requests of one broker. */
export function epochRequests(ports: Ports, member: Member): EpochRequests {
  const settle = batched<EpochReference>(ports, (items) =>
    member.controller.settleEpochs(member.identity, items),
  )
  const change = batched<EpochChange>(ports, (items) =>
    member.controller.changeEpochs(member.identity, items),
  )
  const record = batched<Gap>(ports, (items) =>
    member.controller.recordGaps(member.identity, items),
  )
  return {
    settle: ({ topicId, index }, epoch) => void settle({ topicId, index, epoch }),
    change: ({ topicId, index }, epoch, wanted) =>
      void change({ topicId, index, epoch, ...wanted }),
    async recordGap({ topicId, index }, epoch, reached) {
      const used = Math.max(reached, lastGapEndOf(member.image(), topicId, index))
      if (!recordsGaps(member.image(), ports.settings.broker.finalizesFeatures)) return used
      const gap = { topicId, index, epoch, end: new OffsetGap(offset(used)).end }
      await record(gap)
      if (isRecorded(member.image(), gap)) return used
      throw new OperatingError('retry', 'The controller has not recorded the offset gap')
    },
  }
}

/** The returned function resolves once the call with its item has ended, even if it failed. */
function batched<Item extends EpochReference>(
  { clock, telemetry }: Ports,
  call: (items: readonly Item[]) => Promise<unknown>,
): (item: Item) => Promise<void> {
  const queued = new Map<string, Item>()
  let next = Promise.withResolvers<void>()
  let isRunning = false
  const run = async (): Promise<void> => {
    while (queued.size > 0) {
      const [items, { resolve }] = [[...queued.values()], next]
      queued.clear()
      next = Promise.withResolvers()
      await call(items).catch((error: unknown) => {
        telemetry.log('debug', 'epoch request failed', { error: String(error) })
      })
      resolve()
    }
    isRunning = false
  }
  return (item) => {
    queued.set(partitionDirectory(item), item)
    if (!isRunning) clock.turn(() => void run())
    isRunning = true
    return next.promise
  }
}
