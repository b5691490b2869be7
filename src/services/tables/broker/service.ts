// The table service of one broker. It puts the parts together and implements the Tables port.
//
//   reads, writes ──▶ router ──▶ replica ──▶ write queue ──▶ log ──▶ applier ──▶ index
//                                   └──────▶ barrier ──────────────────────────────▲
import type { ImageDelta } from '../../../cluster/image-delta.ts'
import { checkWritable } from '../../../cluster/links/rules.ts'
import { writeRefusal } from '../../../cluster/links/state.ts'
import type { Appended } from '../../../ports/upstream.ts'
import type { Table } from '../core/entry.ts'
import type * as port from '../ports/tables.ts'
import type { TablesDeps } from './context.ts'
import { registerGauges, tableMetrics } from './metrics.ts'
import { Comparisons } from './query/comparison.ts'
import { Feeds } from './query/feeds.ts'
import { Searches } from './query/searches.ts'
import { Watch, type WatchDeps } from './query/watch.ts'
import { Reads } from './reads.ts'
import { TableReplicas } from './replicas.ts'
import { TableRouter } from './router.ts'
import { Statuses } from './status.ts'
import { ProducerRules } from './writers/producers.ts'
import { Writes } from './writers/writes.ts'

/** The tables of a cluster, as one broker serves them. */
export class TableService implements port.Tables {
  readonly replicas: TableReplicas
  readonly router: TableRouter
  readonly comparisons: Comparisons
  readonly #deps: TablesDeps
  readonly #ranges: WatchDeps
  readonly rules: ProducerRules
  readonly #statuses: Statuses
  readonly #reads: Reads
  readonly #writes: Writes

  constructor(deps: TablesDeps) {
    const { clock, telemetry } = deps.ports
    const metrics = tableMetrics(telemetry)
    this.#deps = deps
    this.replicas = new TableReplicas(deps, metrics)
    this.router = new TableRouter(deps, this.replicas)
    this.comparisons = new Comparisons(deps, this.replicas)
    const [searches, feeds] = [new Searches(this.router, clock), new Feeds(deps, this.router)]
    this.#ranges = { ...deps, replicas: this.replicas, searches, feeds }
    this.#writes = new Writes(deps, this.router)
    this.rules = new ProducerRules(deps, this.replicas)
    registerGauges(telemetry, this.replicas)
    this.#statuses = new Statuses(deps, this.router)
    this.#reads = new Reads(this.router, metrics, clock)
  }

  start(): void {
    this.replicas.start()
  }

  onMetadata(delta: ImageDelta): void {
    this.replicas.onMetadata(delta)
    this.router.changed()
  }

  close(): Promise<void> {
    this.comparisons.close()
    return this.replicas.close()
  }

  /** Returns the table of a call, if it can serve. */
  async table(call: port.TableCall): Promise<Table> {
    const table = await this.router.table(call.table)
    if (!this.#statuses.isChecked(table)) await this.#statuses.awaitCheck(table)
    return table
  }

  /** The usual case of `table`, which needs no promise. */
  #ready(call: port.TableCall): Table | undefined {
    const table = this.router.known(call.table)
    return table && this.#statuses.isChecked(table) ? table : undefined
  }

  async describe(call: port.TableCall): Promise<port.TableInfo> {
    return this.#statuses.describe(await this.router.table(call.table), call)
  }

  async get(call: port.TableCall, lookups: readonly port.Lookup[]): Promise<(port.Entry | null)[]> {
    return this.#reads.get(this.#ready(call) ?? (await this.table(call)), call, lookups)
  }

  async write(call: port.TableCall, changes: readonly port.Change[]): Promise<port.Written> {
    const table = this.#ready(call) ?? (await this.table(call))
    const { member, log } = this.#deps
    if (writeRefusal(member.image(), table.id) !== null) {
      await log.fresh.catchUp()
      checkWritable(member.image(), table.id)
    }
    const judging = this.#writes.judge(table, changes)
    if (judging !== null) await judging
    return this.#writes.write(table, call, changes)
  }

  /** Merges a put or delete from the intake. Returns null for any other batch. */
  drain(topicId: string, batch: Uint8Array): Promise<Appended> | null {
    const table = this.replicas.table(topicId)
    return table === undefined ? null : this.#writes.drain(table, batch)
  }

  async history(call: port.TableCall, key: Uint8Array, paging: port.Paging): Promise<port.Page> {
    return this.#reads.history(await this.table(call), call, key, paging)
  }

  async scan(call: port.TableCall, range: port.KeyRange, paging: port.Paging): Promise<port.Page> {
    return this.#ranges.searches.scan(await this.table(call), call, range, paging)
  }

  async query(call: port.TableCall, query: port.Query, paging: port.Paging): Promise<port.Page> {
    return this.#ranges.searches.query(await this.table(call), call, query, paging)
  }

  async count(call: port.TableCall, filter: port.Filter | null): Promise<number> {
    return this.#ranges.searches.count(await this.table(call), call, filter)
  }

  async *watch(
    call: port.TableCall,
    range: port.KeyRange,
    cursor: string | null,
  ): AsyncGenerator<port.WatchStep> {
    yield* new Watch(this.#ranges, await this.table(call), call, range).steps(cursor)
  }
}
