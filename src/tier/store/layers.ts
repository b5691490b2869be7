// Assembles the layers around a raw object store: retries and hedging on top of per-topic metering.
// The retry policy is defined only here and follows the providers' guidance for clients.
import { MiB } from '../../base/units.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import { requestsOfUpload } from '../cost/traffic.ts'
import { metered, type MeteredStore } from './metered.ts'
import { retrying, type RetryingStore } from './retrying.ts'
import type { StoreMetrics } from './store-metrics.ts'

/** Maximum number of topics metered separately. */
const SCOPES_MAX = 1_000
/** The adapters' default part size, used to count multipart requests. */
const PART_BYTES = 8 * MiB

const RETRIES = {
  attemptsMax: 5,
  baseMs: 50,
  maxMs: 2_000,
  attemptMs: 10_000,
  callMs: 30_000,
  bytesPerSecondMin: MiB / 2,
  hedge: { firstMs: 500, leastMs: 20, shareMax: 0.05 },
}
/** A broker repeats a failed task later. A command cannot, and may run far from its bucket. */
const COMMAND_RETRIES = { ...RETRIES, attemptsMax: 8, attemptMs: 30_000, callMs: 120_000 }

/** A store with metering and retries. */
export interface LayeredStore {
  /** The store for objects that belong to no topic. */
  readonly store: RetryingStore
  /** Counts every request sent, including retries and hedges. */
  readonly meter: MeteredStore
  /** Returns a view whose requests are attributed to one topic. */
  storeOf(topicId: string): ObjectStore
}

/** Wraps `raw` with metering and retries. Closing the resulting store closes `raw`. */
export function layered(
  raw: ObjectStore,
  ports: {
    readonly clock: Clock
    readonly telemetry: Telemetry
    readonly metrics: StoreMetrics
    /** Label of the store in metrics. */
    readonly name: string
    readonly random: () => number
  },
): LayeredStore {
  const { clock, telemetry, metrics, name, random } = ports
  const meter = metered(raw, {
    clock,
    metrics,
    name,
    scopesMax: SCOPES_MAX,
    requestsOfPut: (size) => requestsOfUpload(size, PART_BYTES),
  })
  const store = retrying(meter, { ...RETRIES, clock, random, telemetry, name })
  return { store, meter, storeOf: (topicId) => store.over(meter.scoped(topicId)) }
}

/** Gives a command the retries of a broker. Closing the resulting store closes `raw`. */
export function commandStore(raw: ObjectStore, clock: Clock, random: () => number): ObjectStore {
  const telemetry = { counter: () => ({ value: 0 }) }
  return retrying(raw, { ...COMMAND_RETRIES, clock, random, telemetry, name: '' })
}
