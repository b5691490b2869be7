// Compares the limits of this process with the demand of a broker's settings.
import { totalmem } from 'node:os'
import { MiB } from '../../base/units.ts'
import type { LimitFacts } from '../../ports/machine.ts'
import { descriptorLimit, shareDescriptors, smallLimitWarning } from '../descriptors/limit.ts'
import { HTTP_LIMITS } from '../http/limits.ts'

/** The runtime, its heap, the read cache and the upload buffers. */
const BASE_BYTES = 352 * MiB

/** The broker settings that take descriptors or memory. */
export interface Demand {
  readonly connectionsMax: number
  readonly journalFilesMax: number
  readonly cacheBytes: number
  readonly queuedRequestBytesMax: number
  readonly queuedResponseBytesMax: number
  readonly compactionMapBytesMax: number
  readonly tierReadBytesMax: number
  readonly tierCacheMemoryBytes: number
}

/** Reads the limits. `handshakes` is the number of descriptors that are set aside for TLS. */
export function inspectLimits(demand: Demand, handshakes = 0): LimitFacts {
  const descriptorsMax = descriptorLimit()
  const requested = { ...demand, httpMax: HTTP_LIMITS.connectionsMax }
  const shares = shareDescriptors(descriptorsMax - handshakes, requested)
  // The limit of a container or a systemd unit. It is 0 if the runtime does not know it.
  const constrainedBytes = (process as Partial<typeof process>).constrainedMemory?.() ?? 0
  return {
    descriptorsMax,
    hasFewDescriptors: smallLimitWarning(descriptorsMax, shares, requested) !== null,
    memoryBytes: Math.min(totalmem(), constrainedBytes > 0 ? constrainedBytes : Infinity),
    memoryNeededBytes:
      BASE_BYTES +
      demand.cacheBytes +
      demand.queuedRequestBytesMax +
      demand.queuedResponseBytesMax +
      demand.compactionMapBytesMax +
      2 * demand.tierReadBytesMax +
      demand.tierCacheMemoryBytes,
  }
}
