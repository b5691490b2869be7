// The storage policy of diskless topics. It is the part that every broker loads, and it opens the
// service when a request or a placeholder first needs it.
import type { Shared } from '../../../broker/assembly/declaration.ts'
import type { OnDemand } from '../../../broker/assembly/on-demand.ts'
import type { StoragePolicy } from '../../../broker/policies/storage.ts'
import { ERA_PROPERTY, floorIn, isDiskless } from '../../../cluster/decide/storage-mode.ts'
import { lazy } from '../../../flow/lazy.ts'
import { expand } from '../core/expand.ts'
import { NO_PACKS, type PackSource } from '../core/pack.ts'
import { readReal } from './real-reader.ts'
import { revivalOf } from './revival.ts'
import type { DisklessService } from './service.ts'

const expansion = lazy(() => import('../core/expanded-file.ts'))

/** Whether the cluster has ever had a diskless topic. */
export const isInUse = ({ member }: Shared): boolean =>
  member.image().property(ERA_PROPERTY) !== undefined

const packsOf = (diskless: OnDemand<DisklessService>): PackSource => ({
  has: (pack) => diskless.loaded()?.packs.has(pack) === true,
  isWrittenOff: (pointer) => diskless.loaded()?.packs.isWrittenOff(pointer) === true,
  read: (span, reading) => diskless.with(({ packs }) => packs.read(span, reading)),
})

/** Returns the policy of one broker. */
export function storagePolicy(broker: Shared, diskless: OnDemand<DisklessService>): StoragePolicy {
  const { crypto } = broker.ports
  const packs = broker.tiering === null ? NO_PACKS : packsOf(diskless)
  return {
    batches: {
      read: (places, from, limits) => readReal(packs, places, from, limits),
      expand: (placeholder, topicId) => expand(packs, placeholder, { topicId }),
    },
    segments: {
      async expand(file, { log, segment, from, isNew }) {
        const { expandedFile } = await expansion()
        const revival = isNew ? revivalOf(broker, log, segment) : null
        const { topicId } = log.identity
        return expandedFile({ crypto, packs }, file, { topicId, from }, revival)
      },
      // Readers stop at a discarded batch until it is archived.
      mustRoll: (log) => revivalOf(broker, log, log.active) !== null,
      archiveTail: (...call) => diskless.with(({ forks }) => forks.archiveTail(...call)),
      floor: () => floorIn(broker.member.image()),
    },
    loaded: diskless.loaded,
    load: diskless.service,
    isInUse: () => isInUse(broker),
    hasTopics: () =>
      [...broker.member.image().allTopics()].some(({ configs }) => isDiskless(configs)),
    async beforeTakeover(...call) {
      if (isInUse(broker)) await diskless.with(({ forks }) => forks.leaveEras(...call))
    },
  }
}
