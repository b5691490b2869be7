// Sizes the log and the Kafka listener from a broker's settings.
import { MiB } from '../base/units.ts'
import { accessPolicy } from '../config/security/authorization.ts'
import type { LogStoreOptions } from '../log/store/log-store.ts'
import type { ClientQuotas } from '../security/quota/client-quotas.ts'
import type { Guard } from '../security/acl/guard.ts'
import type { BrokerOptions, BrokerPorts } from './options.ts'
import type { Dispatch } from './kafka/dispatch.ts'
import { FetchPath } from './kafka/fetch/fetch-path.ts'
import { FetchSessions } from './kafka/fetch/fetch-session.ts'
import { FrameMemory } from './kafka/frame-memory.ts'
import { KafkaListener } from './kafka/listener.ts'
import type { Reach } from './kafka/leader-endpoints.ts'
import type { Partitions } from './partitions/partitions.ts'
import { pathMetrics, produceMetrics } from './telemetry/path-metrics.ts'
import { ProducePath } from './kafka/produce-path.ts'
import { ResponseMemory } from './kafka/response-memory.ts'
import { ListenerView } from './metadata/topic-view.ts'

const READ_CACHE_BYTES = 32 * MiB
const INDEX_CACHE_BYTES = 16 * MiB
const JOURNAL_FILES_TARGET = 4

/** Returns the sizes of the log's caches and journal. */
export function logStoreOptions(options: BrokerOptions): LogStoreOptions {
  const values = options.settings.broker
  return {
    cacheBytes: values.cacheBytes,
    readCacheBytes: READ_CACHE_BYTES,
    indexCacheBytes: INDEX_CACHE_BYTES,
    diskReserveBytes: values.diskReserveBytes,
    openFilesMax: options.descriptors?.segments ?? Infinity,
    largeCommitBytes: options.largeCommitBytes,
    // A producer can plant a batch in a value, which a crash may turn into the log's next batch.
    // Without an authorizer it gains nothing by that, because it is allowed everything.
    recyclesFiles: !accessPolicy(options.settings.read).isEnabled,
    journal: {
      fileBytes: values.journalFileBytes,
      filesTarget: Math.min(JOURNAL_FILES_TARGET, values.journalFilesMax),
      filesMax: values.journalFilesMax,
      reserveBytes: values.diskReserveBytes,
    },
  }
}

/** Builds the Kafka listener with its Produce and Fetch paths. It is not bound yet. */
export function kafkaListener(
  ports: BrokerPorts,
  options: BrokerOptions,
  {
    partitions,
    guard,
    dispatch,
    quotas,
  }: {
    readonly partitions: Partitions
    readonly guard: Guard
    readonly dispatch: Dispatch
    readonly quotas: ClientQuotas
  },
): KafkaListener {
  const { clock, crypto, telemetry } = ports
  const values = options.settings.broker
  const responseMemory = new ResponseMemory(values.queuedResponseBytesMax)
  const reach: Reach = (id, advertised) =>
    new ListenerView(partitions.image(), values.nodeId, advertised).reach(id)
  return new KafkaListener(
    {
      produce: new ProducePath({
        guard,
        partitions,
        clock,
        reach,
        metrics: produceMetrics(telemetry),
      }),
      fetch: new FetchPath({
        guard,
        partitions,
        sessions: new FetchSessions(crypto, values.fetchSessionsMax),
        clock,
        memory: responseMemory,
        bytesMax: values.fetchBytesMax,
        archivedWaitMs: () => options.settings.broker.archivedFetchMaxWaitMs,
        metrics: pathMetrics(telemetry, 'fetch'),
        reach,
      }),
      dispatch: {
        handle(header, frame, reader, context) {
          partitions.policies.storage.loaded()?.routes.onRequest(context, context.apiKey)
          return dispatch.handle(header, frame, reader, context)
        },
      },
      quotas,
      log: partitions.store,
      frames: new FrameMemory(values.queuedRequestBytesMax),
      responseMemory,
      limits: {
        requestBytesMax: values.requestBytesMax,
        requestsInFlightMax: values.connectionRequestsMax,
        queuedBytesMax: values.connectionResponseBytesMax,
      },
    },
    clock,
    telemetry,
    {
      connectionsMax: values.connectionsMax,
      connectionsPerIpMax: values.connectionsPerIpMax,
      connectionsByIpMax: values.connectionsByIpMax,
      descriptorsMax: options.descriptors?.connections ?? Infinity,
      idleMaxMs: values.connectionIdleMaxMs,
    },
  )
}
