// Replication sends each record across zones twice, and clouds charge for that. A diskless topic
// sends its records to the bucket, and replicates only their order.
//
// Any broker takes a batch and validates it (broker/writer.ts). It uploads the batches of all
// partitions as one pack (packer.ts), and has each leader append a placeholder (relay.ts). A read
// turns placeholders into batches again (pack-cache.ts). So does the upload of a sealed segment,
// after which the packs are garbage (collection/). zones.ts keeps clients in their zone. A
// restore finds the records that are not archived through order-writer.ts, and so does a leader
// after a loss (forks.ts). The partitions reach all of this through broker/storage.ts.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { Declaration } from '../../broker/assembly/declaration.ts'
import { onDemand } from '../../broker/assembly/on-demand.ts'
import { lazy } from '../../flow/lazy.ts'
import type { LossQuery, LossReport, Notices } from '../../wire/cluster-admin.ts'
import { isInUse, storagePolicy } from './broker/storage.ts'

const code = lazy(() => import('./broker/service.ts'))

/** The parts of diskless topics. */
export interface DisklessParts {
  /** Reads the packs of a partition that this broker leads. Throws or rejects with a KafkaError. */
  readonly findLosses: (query: LossQuery | null | undefined) => Promise<LossReport>
  /** The producers that their requests in flight have lately held back. */
  readonly slowProducers: () => Notices['producers']
}

/** The service of diskless topics. */
export const disklessService: Declaration<DisklessParts> = {
  open(broker) {
    const { policies, services, supervisor, tiering } = broker
    const diskless = onDemand(supervisor, {
      name: 'diskless topics',
      code,
      open: ({ DisklessService }) => new DisklessService(broker),
      isNeeded: () => isInUse(broker),
    })
    policies.setStorage(storagePolicy(broker, services.add(diskless)))
    // A broker of a cluster leads until it leaves, and a single one until it closes.
    const flush = async (isClean: boolean): Promise<void> => {
      if (isClean) await diskless.loaded()?.flush()
    }
    if (tiering !== null) services.add({ leave: flush, close: flush })
    return {
      findLosses(query) {
        const service = diskless.loaded()
        if (service && query) return service.findLosses(query)
        throw new KafkaError(ErrorCode.INVALID_REQUEST, 'The request names no diskless partition')
      },
      slowProducers: () => diskless.loaded()?.slowProducers() ?? [],
    }
  },
}
