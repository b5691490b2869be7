// Replication sends each record across zones twice, and clouds charge for that. A diskless topic
// sends its records to the bucket, and replicates only their order.
//
// Any broker takes a batch and validates it (writer.ts). It uploads the batches of all partitions
// as one pack (packer.ts), and has each leader append a placeholder (relay.ts). A read turns
// placeholders into batches again (pack-cache.ts). So does the upload of a sealed segment, after
// which the packs are garbage (collection/). zones.ts keeps clients in their zone. A restore
// finds the records that are not archived through order-writer.ts, and so does a leader after
// a loss (forks.ts).
import { ERA_PROPERTY, floorIn } from '../../cluster/decide/storage-mode.ts'
import { lazy } from '../../flow/lazy.ts'
import type { Declaration } from '../../broker/assembly/declaration.ts'
import { onDemand } from '../../broker/assembly/on-demand.ts'
import { revivalOf } from './broker/revival.ts'

const code = lazy(() => import('./broker/service.ts'))

/** The service of diskless topics. The request paths reach it through the partitions. */
export const disklessService: Declaration<object> = {
  open(broker) {
    const { member, partitions, services, supervisor, tiering } = broker
    const isNeeded = (): boolean => member.image().property(ERA_PROPERTY) !== undefined
    const diskless = onDemand(supervisor, {
      name: 'diskless topics',
      code,
      open: ({ DisklessService }) => new DisklessService(broker),
      isNeeded,
    })
    partitions.diskless = services.add(diskless)
    if (tiering === null) return {}
    // A broker of a cluster leads until it leaves, and a single one until it closes.
    const flush = async (isClean: boolean): Promise<void> => {
      if (isClean) await diskless.loaded()?.flush()
    }
    services.add({ leave: flush, close: flush })
    tiering.tier.packs = {
      has: (pack) => diskless.loaded()?.packs.has(pack) === true,
      isWrittenOff: (pointer) => diskless.loaded()?.packs.isWrittenOff(pointer) === true,
      read: (span, reading) => diskless.with(({ packs }) => packs.read(span, reading)),
      floor: () => floorIn(broker.member.image()),
      revivalOf: (log, segment) => revivalOf(broker, log, segment),
      archiveTail: (...call) => diskless.with(({ forks }) => forks.archiveTail(...call)),
    }
    tiering.beforeTakeover = async (...call) => {
      if (isNeeded()) await diskless.with(({ forks }) => forks.leaveEras(...call))
    }
    return {}
  },
}
