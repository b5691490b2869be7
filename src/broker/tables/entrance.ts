// The Tables port of a broker. It loads the service once the metadata has a table or a client asks
// for one, so a cluster without tables pays nothing for them.
import { OperatingError } from '../../base/errors.ts'
import type { ImageDelta } from '../../cluster/image-delta.ts'
import type { Tables } from '../../ports/gateway/tables.ts'
import type { Appended } from '../../ports/upstream.ts'
import type { Service } from '../services/services.ts'
import type { TablesDeps } from './context.ts'
import type * as loaded from './service.ts'

/** Like `OPTIONAL`, which cannot list a service that uses other optional ones. */
export const TABLES = {
  load: (): Promise<typeof loaded> => import('./service.ts'),
}

/** The tables of a broker. */
export interface BrokerTables extends Tables {
  /** The service, or null until it is loaded. */
  readonly service: loaded.TableService | null
  /** Merges a batch from the intake if it is a put or delete of a table, or else returns null. */
  drain(topicId: string, batch: Uint8Array): Promise<Appended> | null
}

/** Returns the service behind the table routes of gateways. */
export function tables(deps: TablesDeps): Service & BrokerTables {
  const { member, settings, supervisor } = deps
  let service: loaded.TableService | null = null
  let loading: Promise<loaded.TableService> | null = null
  let isClosed = false
  const load = (): Promise<loaded.TableService> =>
    (loading ??= TABLES.load().then(({ TableService }) => {
      if (isClosed) throw new OperatingError('closed', 'The broker is stopping: retry later')
      service = new TableService(deps)
      service.start()
      return service
    }))
  const isTable = (id: string): boolean => {
    const configs = member.image().topicById(id)?.configs
    return configs?.has('table.enable') === true && settings.topic(configs).table !== null
  }
  const loadFor = (ids: readonly string[]): void => {
    if (loading === null && ids.some(isTable)) supervisor.watch('load tables', load())
  }
  return {
    get service() {
      return service
    },
    start: () => loadFor(Array.from(member.image().allTopics(), ({ id }) => id)),
    onMetadata(delta: ImageDelta) {
      service?.onMetadata(delta)
      loadFor(delta.topicConfigs)
    },
    close() {
      isClosed = true
      return service?.close()
    },
    drain(topicId, batch) {
      if (!isTable(topicId)) return null
      if (service !== null) return service.drain(topicId, batch)
      return Promise.reject(new OperatingError('retry', 'The tables are loading: retry later'))
    },
    describe: async (...call) => (service ?? (await load())).describe(...call),
    get: async (...call) => (service ?? (await load())).get(...call),
    write: async (...call) => (service ?? (await load())).write(...call),
    history: async (...call) => (service ?? (await load())).history(...call),
    scan: async (...call) => (service ?? (await load())).scan(...call),
    query: async (...call) => (service ?? (await load())).query(...call),
    count: async (...call) => (service ?? (await load())).count(...call),
    async *watch(...call) {
      yield* (service ?? (await load())).watch(...call)
    },
  }
}
