// The table replicas of one broker. The set follows the metadata: each local replica of a table has
// an index, and the files of all other indexes are deleted. A tick does the timed work.
import type { Target } from '../../../broker/cluster-log/partition-lookup.ts'
import type { ImageDelta } from '../../../cluster/image-delta.ts'
import { holdersOf } from '../../../cluster/image.ts'
import { topicsAmong } from '../../../cluster/json-values.ts'
import { Owner, unsettledFrom } from '../../../cluster/links/state.ts'
import type { Cancel } from '../../../ports/clock.ts'
import type { Replica } from '../../../replication/replica.ts'
import type { Table } from '../core/entry.ts'
import type { IndexSettings, TableEngine, TableIndex } from '../ports/table-index.ts'
import { notLeading } from './barrier.ts'
import { ignoreExpected, tableOf, type TablesDeps } from './context.ts'
import type { TableMetrics } from './metrics.ts'
import { TableReplica } from './replica.ts'
import { LAG_MAX } from './writers/write-queue.ts'

/** The interval at which leaders delete expired keys. */
const TICK_MS = 1000
/** The interval at which an index drops old versions. */
const PRUNE_MS = 10_000
/** An index without changes and without keys that expire soon is left alone for this long. */
const IDLE_MS = 60_000
/** The time limit of one sweep. The next tick continues it. */
const SWEEP_MS = 5000
/** An index that has failed for this long is reported. */
const STUCK_MS = 10_000
/** A larger step of the wall clock is reported. */
const JUMP_MS = 5000

interface Held {
  readonly replica: TableReplica
  /** The name of its index. */
  readonly name: string
  isBusy: boolean
  prunedMs: number
  /** The state in which the last sweep has found nothing to expire for IDLE_MS. */
  idle: { readonly offset: number; readonly table: Table; readonly wallMs: number } | null
}

/** A topic that was no table for a while may have lost records, so the name has its log start. */
const nameOf = ({ identity, log }: Replica): string =>
  `${identity.topicId}-${identity.index}-${log.logStart}`

/** The local replicas of all tables. */
export class TableReplicas {
  readonly #deps: TablesDeps & { readonly metrics: TableMetrics }
  readonly #tables = new Map<string, Table>()
  readonly #held = new Map<Replica, Held>()
  /** The indexes that are closing, by name. One name is open only once. */
  readonly #closing = new Map<string, Promise<void>>()
  #engine: Promise<TableEngine> | null = null
  #hasOrphans = false
  /** The wall clock minus the monotonic one, at the last tick. */
  #clockOffsetMs = Infinity
  #cancelTick: Cancel | null = null

  constructor(deps: TablesDeps, metrics: TableMetrics) {
    this.#deps = { ...deps, metrics }
  }

  start(): void {
    for (const { id } of this.#deps.member.image().allTopics()) this.#describe(id)
    this.#tick()
  }

  onMetadata(delta: ImageDelta): void {
    const { topicConfigs, removedTopics, brokerConfigs, scopedConfigs, partitions } = delta
    const ids = [...topicConfigs, ...removedTopics.map(({ id }) => id)]
    ids.push(...topicsAmong(scopedConfigs, Owner.role))
    if (brokerConfigs) ids.push(...this.#tables.keys())
    for (const id of ids) this.#describe(id)
    if (ids.length > 0 || partitions.some(({ topicId }) => this.#tables.has(topicId)))
      this.#follow()
  }

  table(id: string): Table | undefined {
    return this.#tables.get(id)
  }

  /** The open replicas. */
  *[Symbol.iterator](): Generator<TableReplica> {
    for (const { replica } of this.#held.values()) yield replica
  }

  /** Returns a replica if its log is open. */
  find({ topicId, partition }: Target): TableReplica | undefined {
    const replica = this.#deps.partitions.byId(topicId)?.replicas[partition]
    return replica && (this.#held.get(replica)?.replica ?? this.#add(replica))
  }

  /** Opens a replica. Throws NOT_LEADER_OR_FOLLOWER if this broker has none. */
  async open(target: Target): Promise<TableReplica> {
    const { partitions } = this.#deps
    const topic = this.#tables.has(target.topicId) ? partitions.byId(target.topicId) : null
    if (topic !== null) await partitions.replica(topic, target.partition)
    const replica = this.find(target)
    if (replica === undefined) throw notLeading()
    return replica
  }

  /** Deletes the files of indexes that no replica needs, once all replicas are open. */
  deleteOrphans(): void {
    this.#hasOrphans = true
  }

  /** Names the replicas whose index has failed for some time, with the reason. */
  stuck(): string[] {
    const nowMs = this.#deps.ports.clock.monotonicMs()
    return [...this].flatMap(({ table, partition, applier: { failure } }) =>
      failure !== null && nowMs - failure.sinceMs >= STUCK_MS
        ? `${table.name}-${partition} (${failure.reason})`
        : [],
    )
  }

  async close(): Promise<void> {
    this.#cancelTick?.()
    this.#cancelTick = null
    this.#tables.clear()
    for (const held of this.#held.values()) this.#drop(held)
    await Promise.allSettled(this.#closing.values())
    await (await this.#engine?.catch(() => null))?.close()
  }

  #describe(id: string): void {
    const table = tableOf(this.#deps.member.image(), this.#deps.settings, id)
    if (table === null) return void this.#tables.delete(id)
    this.#tables.set(id, table)
    for (const replica of this) {
      if (replica.table.id !== id) continue
      replica.table = table
      replica.applier.configure(this.#indexSettings(table, replica.partition))
    }
  }

  #indexSettings({ id, ttlMs, historyMs, indexes }: Table, partition: number): IndexSettings {
    const { member, settings } = this.#deps
    const configs = member.image().topicById(id)?.configs ?? new Map<string, string>()
    const deletionsMs = Math.max(settings.topic(configs).deleteRetentionMs, historyMs)
    const from = unsettledFrom(member.image(), id, partition)
    return {
      ttlMs,
      historyMs,
      deletionsMs,
      indexes,
      ...(from < Infinity && { unsettledFrom: from }),
    }
  }

  /** Opens and closes replicas to match the metadata. */
  #follow(): void {
    const { member, supervisor } = this.#deps
    for (const [replica, held] of this.#held) {
      const isTable = this.#tables.has(replica.identity.topicId)
      if (replica.isClosed || !isTable || held.name !== nameOf(replica)) this.#drop(held)
    }
    let isComplete = this.#closing.size === 0
    for (const topicId of this.#tables.keys()) {
      for (const one of member.image().topicById(topicId)?.partitions.values() ?? []) {
        const target = { topicId, partition: one.index }
        if (!holdersOf(one).includes(member.peers.selfId) || this.find(target)) continue
        isComplete = false
        supervisor.watch('open a table', this.open(target).catch(ignoreExpected))
      }
    }
    if (isComplete && this.#hasOrphans) supervisor.watch('delete table indexes', this.#tidy())
  }

  async #tidy(): Promise<void> {
    this.#hasOrphans = false
    try {
      const engine = await this.#openEngine()
      if (this.#cancelTick === null) return
      await engine.keepOnly(Array.from(this.#held.values(), ({ name }) => name))
    } catch (error) {
      this.#hasOrphans = true
      ignoreExpected(error)
    }
  }

  #add(replica: Replica): TableReplica | undefined {
    const table = this.#tables.get(replica.identity.topicId)
    if (table === undefined) return undefined
    const name = nameOf(replica)
    const closing = this.#closing.get(name)
    const open = async (): Promise<TableIndex> => {
      await closing
      return (await this.#openEngine()).open(name)
    }
    const options = {
      replica,
      table,
      open,
      settings: this.#indexSettings(table, replica.identity.index),
    }
    // Indexes from before a restart may belong to tables that are gone.
    this.#hasOrphans ||= this.#engine === null
    const added = new TableReplica(this.#deps, options)
    this.#held.set(replica, {
      replica: added,
      name,
      isBusy: false,
      prunedMs: -Infinity,
      idle: null,
    })
    this.#steer(added)
    return added
  }

  #drop({ replica, name }: Held): void {
    this.#held.delete(replica.replica)
    replica.replica.setUnready(false)
    this.#hasOrphans = true
    const closing = replica.applier
      .close()
      .catch(ignoreExpected)
      .finally(() => this.#closing.get(name) === closing && this.#closing.delete(name))
    this.#closing.set(name, closing)
    this.#deps.supervisor.watch('close a table index', closing)
  }

  #openEngine(): Promise<TableEngine> {
    const { ports, directory } = this.#deps
    return (this.#engine ??= ports.openTableEngine(directory.tableKey).catch((error: unknown) => {
      this.#engine = null
      throw error
    }))
  }

  #tick(): void {
    this.#cancelTick = this.#deps.ports.clock.after(TICK_MS, () => this.#tick())
    this.#follow()
    const wallMs = this.#deps.ports.clock.wallMs()
    this.#watchClock(wallMs)
    for (const held of this.#held.values()) {
      const { idle, replica } = held
      this.#steer(replica)
      const isUnchanged = idle?.offset === replica.applier.offset && idle.table === replica.table
      if (isUnchanged && Math.abs(wallMs - idle.wallMs) < IDLE_MS) continue
      if (held.isBusy || replica.applier.progress < 1) continue
      this.#deps.supervisor.watch('sweep a table', this.#sweep(held))
    }
  }

  /** A broker cannot tell a wrong jump from a correction, so it follows the clock and says so. */
  #watchClock(wallMs: number): void {
    const { clock, telemetry } = this.#deps.ports
    const offsetMs = wallMs - clock.monotonicMs()
    const jumpMs = Math.round(offsetMs - this.#clockOffsetMs)
    this.#clockOffsetMs = offsetMs
    if (jumpMs < JUMP_MS || this.#held.size === 0) return
    telemetry.log('warn', 'the clock has jumped ahead, so keys may expire early', { jumpMs })
  }

  /** Keeps the leadership away from a replica whose index would make requests wait. */
  #steer({ replica, applier }: TableReplica): void {
    const end = Math.max(replica.log.nextOffset, replica.core.state.inbound?.wholeAt ?? 0)
    const isBuilding = applier.progress < 1 && end - applier.offset > LAG_MAX
    // A leader slows its writers down instead.
    const isLagging = replica.leader === undefined && applier.lag > LAG_MAX
    replica.setUnready(isBuilding || isLagging || applier.failure !== null)
  }

  async #sweep(held: Held): Promise<void> {
    const { replica } = held
    const { applier, table } = replica
    const { clock } = this.#deps.ports
    const [nowMs, wallMs] = [clock.monotonicMs(), clock.wallMs()]
    const idle = { offset: applier.offset, table, wallMs }
    held.isBusy = true
    try {
      if (nowMs - held.prunedMs >= PRUNE_MS) {
        held.prunedMs = nowMs
        await applier.read((index) => index.prune(wallMs))
      }
      const soon = await applier.read((index) => index.expired(wallMs + IDLE_MS, 1))
      held.idle = soon.length === 0 ? idle : null
      if (soon.length === 0 || !replica.replica.view.isOpen) return
      await replica.sweep({
        consistency: 'linearizable',
        deadlineMs: nowMs + SWEEP_MS,
        isLast: false,
      })
    } catch (error) {
      // The next tick tries again, and a failing index reports itself.
      ignoreExpected(error)
    } finally {
      held.isBusy = false
    }
  }
}
