// Tables read and write a compacted topic by key. The topic is the truth, and each replica applies
// it to a SQLite index on a thread (core/index/). The service loads once a topic is a table.
//
// A put arrives in routes/, and broker/router.ts sends it to the leader of the key's partition. A
// write queue there (broker/writers/) checks the put's conditions against the key's state
// (core/decide.ts) and appends the record. The response waits for the commit. A get waits until
// the index has applied all that was committed before (broker/applier.ts), and then reads it.
import { ErrorCode } from '../../base/error-codes.ts'
import type { Declaration } from '../../broker/assembly/declaration.ts'
import { onDemand, type OnDemand } from '../../broker/assembly/on-demand.ts'
import type { AppendCheck } from '../../broker/policies/appends.ts'
import type { ScrubDeps } from '../../broker/scrub/scrub.ts'
import { lazy } from '../../flow/lazy.ts'
import type { Appended } from '../../ports/upstream.ts'
import type { OverdueReport } from '../../wire/cluster-admin.ts'
import type { TransactionParts } from '../transactions/declaration.ts'
import type { TablesDeps } from './broker/context.ts'
import type * as loaded from './broker/service.ts'
import { decodeWrite } from './core/conflicts/stored-write.ts'
import type { Tables } from './ports/tables.ts'

const code = lazy(() => import('./broker/service.ts'))

const LOADING = { code: ErrorCode.NOT_ENOUGH_REPLICAS, message: 'The table is starting: retry' }

/** The tables of a broker. */
export interface BrokerTables extends Tables, OnDemand<loaded.TableService> {
  /** Merges a batch from the intake if it is a put or delete of a table, or else calls `append`. */
  drain(topicId: string, batch: Uint8Array, append: () => Promise<Appended>): Promise<Appended>
  /** Whether a batch from the intake is a put or delete. */
  isMerged(batchView: Uint8Array): boolean
  readonly compareIndexes: ScrubDeps['compareIndexes']
  /** The indexes that cannot be updated, or null. */
  stuck(): OverdueReport | null
}

/** The service of tables. */
export const tableService: Declaration<{ readonly tables: BrokerTables }, TransactionParts> = {
  open: (broker) => ({ tables: broker.services.add(openTables(broker)) }),
}

function openTables(deps: TablesDeps): BrokerTables {
  const { member, settings, supervisor, policies } = deps
  const isTable = (id: string): boolean => {
    const configs = member.image().topicById(id)?.configs
    return configs?.has('table.enable') === true && settings.topic(configs).table !== null
  }
  /** The rules of tables hold from the turn in which the first table appears. */
  const check: AppendCheck = {
    prepare(partition, batchView) {
      const service = tables.loaded()
      if (service !== null) return service.rules.prepare(partition, batchView)
      return isTable(partition.topicId) ? tables.service() : null
    },
    refusal(partition, batchView, isFromIntake) {
      const service = tables.loaded()
      if (service !== null) return service.rules.refusal(partition, batchView, isFromIntake)
      return isTable(partition.topicId) ? LOADING : null
    },
    // The table routes and checks its own writes.
    judge: () => null,
  }
  const tables = onDemand(supervisor, {
    name: 'tables',
    code() {
      policies.setCheck(check, true)
      return code()
    },
    open: ({ TableService }) => new TableService(deps),
    isNeeded: (delta) =>
      (delta?.topicConfigs ?? Array.from(member.image().allTopics(), ({ id }) => id)).some(isTable),
  })
  /** The last table may have been deleted while this broker was down. */
  const tidy = async (): Promise<void> => {
    if ((await deps.ports.hasTableIndexes?.()) === true)
      (await tables.service()).replicas.deleteOrphans()
  }
  policies.addHold({
    purgeLimit: ({ identity: { topicId, index: partition } }) =>
      isTable(topicId)
        ? (tables.loaded()?.replicas.find({ topicId, partition })?.applier.purgeLimit ?? 0)
        : Infinity,
  })
  return {
    ...tables,
    ...tables.methods('describe', 'get', 'write', 'history', 'scan', 'query', 'count'),
    compareIndexes: (leader, plan) =>
      isTable(leader.identity.topicId)
        ? tables.with(({ comparisons }) => comparisons.compare(leader, plan))
        : undefined,
    stuck() {
      const names = tables.loaded()?.replicas.stuck() ?? []
      return names.length === 0 ? null : { count: names.length, examples: names.slice(0, 3) }
    },
    start() {
      supervisor.watch('find table indexes', tidy())
      return tables.start()
    },
    async drain(topicId, batch, append) {
      if (!isTable(topicId)) return append()
      return (tables.loaded() ?? (await tables.service())).drain(topicId, batch) ?? append()
    },
    isMerged: (batchView) => decodeWrite(batchView, deps.ports) !== null,
    async *watch(...call) {
      yield* (tables.loaded() ?? (await tables.service())).watch(...call)
    },
  }
}
