// The Tables port of a broker. It loads the service once the metadata has a table or a client asks
// for one, so a cluster without tables pays nothing for them.
import { ErrorCode } from '../../../base/error-codes.ts'
import { OperatingError } from '../../../base/errors.ts'
import type { AppendCheck } from '../../../broker/append/admission.ts'
import type { Service } from '../../../broker/assembly/services.ts'
import type { ImageDelta } from '../../../cluster/image-delta.ts'
import type { Appended } from '../../../ports/upstream.ts'
import type { OverdueReport } from '../../../wire/cluster-admin.ts'
import type { Tables } from '../ports/tables.ts'
import type { TablesDeps } from './context.ts'
import type * as loaded from './service.ts'

/** Like `OPTIONAL`, which cannot list a service that uses other optional ones. */
export const TABLES = {
  load: (): Promise<typeof loaded> => import('./service.ts'),
}

const LOADING = { code: ErrorCode.NOT_ENOUGH_REPLICAS, message: 'The table is starting: retry' }

/** The tables of a broker. */
export interface BrokerTables extends Tables {
  /** The service, or null until it is loaded. */
  readonly service: loaded.TableService | null
  /** Merges a batch from the intake if it is a put or delete of a table, or else calls `append`. */
  drain(topicId: string, batch: Uint8Array, append: () => Promise<Appended>): Promise<Appended>
  /** The indexes that cannot be updated, or null. */
  stuck(): OverdueReport | null
}

/** Returns the service behind the table routes of gateways. */
export function tables(deps: TablesDeps): Service & BrokerTables {
  const { member, settings, supervisor, partitions } = deps
  let service: loaded.TableService | null = null
  let loading: Promise<loaded.TableService> | null = null
  let isClosed = false
  const isTable = (id: string): boolean => {
    const configs = member.image().topicById(id)?.configs
    return configs?.has('table.enable') === true && settings.topic(configs).table !== null
  }
  /** The rules of tables hold from the turn in which the first table appears. */
  const check: AppendCheck = {
    prepare(partition) {
      if (service !== null) return service.rules.prepare(partition)
      return isTable(partition.topicId) ? load() : null
    },
    refusal(partition, batchView) {
      if (service !== null) return service.rules.refusal(partition, batchView)
      return isTable(partition.topicId) ? LOADING : null
    },
    // The table routes and checks its own writes.
    judge: () => null,
  }
  const load = (): Promise<loaded.TableService> => {
    if (loading !== null) return loading
    partitions.admission.checks.push(check)
    return (loading = TABLES.load().then(({ TableService }) => {
      if (isClosed) throw new OperatingError('closed', 'The broker is stopping: retry later')
      service = new TableService(deps)
      service.start()
      return service
    }))
  }
  const loadFor = (ids: readonly string[]): void => {
    if (loading === null && ids.some(isTable)) supervisor.watch('load tables', load())
  }
  /** The last table may have been deleted while this broker was down. */
  const tidy = async (): Promise<void> => {
    if ((await deps.ports.hasTableIndexes?.()) === true) (await load()).replicas.deleteOrphans()
  }
  partitions.tombstonesNeededFrom = ({ identity: { topicId, index: partition } }) =>
    isTable(topicId)
      ? (service?.replicas.find({ topicId, partition })?.applier.purgeLimit ?? 0)
      : Infinity
  return {
    get service() {
      return service
    },
    stuck() {
      const names = service?.replicas.stuck() ?? []
      return names.length === 0 ? null : { count: names.length, examples: names.slice(0, 3) }
    },
    start() {
      loadFor(Array.from(member.image().allTopics(), ({ id }) => id))
      supervisor.watch('find table indexes', tidy())
    },
    onMetadata(delta: ImageDelta) {
      service?.onMetadata(delta)
      loadFor(delta.topicConfigs)
    },
    close() {
      isClosed = true
      return service?.close()
    },
    async drain(topicId, batch, append) {
      if (!isTable(topicId)) return append()
      return (service ?? (await load())).drain(topicId, batch) ?? append()
    },
    describe: async (...call) => (service ?? (await load())).describe(...call),
    get: (...call) => service?.get(...call) ?? load().then((own) => own.get(...call)),
    write: (...call) => service?.write(...call) ?? load().then((own) => own.write(...call)),
    history: async (...call) => (service ?? (await load())).history(...call),
    scan: async (...call) => (service ?? (await load())).scan(...call),
    query: async (...call) => (service ?? (await load())).query(...call),
    count: async (...call) => (service ?? (await load())).count(...call),
    async *watch(...call) {
      yield* (service ?? (await load())).watch(...call)
    },
  }
}
