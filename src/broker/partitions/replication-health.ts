// Reports the state of this broker's replicas as gauges, and logs a full disk, blocked writes and
// stalled replication. One log line covers all such partitions, because they usually share a cause.
import { LogLimiter } from '../../flow/log-limiter.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { Stall } from '../../replication/host.ts'
import type { Replica } from '../../replication/replica.ts'

const CHECK_MS = 2000

const isUnderReplicated = ({ monitor, placement }: Replica): boolean =>
  monitor !== null && !placement.replicas.every((id) => monitor.hasCaughtUp(id))

/** Watches the replicas of one broker. */
export class ReplicationHealth {
  readonly #telemetry: Telemetry
  readonly #ticking: Iterable<Replica>
  #nextCheckMs = 0
  #wasDiskFull = false
  /** Null unless a blockage has been logged. */
  #blockedLines: LogLimiter | null = null
  /** The number of stalls since the last log line, and the latest of them. */
  #stalls: { readonly count: number; readonly latest: Stall } | null = null
  readonly #stallLines = new LogLimiter()

  /** `ticking` has the replicas that are not idle. Only they can be blocked. */
  constructor(telemetry: Telemetry, replicas: Iterable<Replica>, ticking: Iterable<Replica>) {
    this.#telemetry = telemetry
    this.#ticking = ticking
    const count = (test: (replica: Replica) => boolean) => (): number =>
      [...replicas].filter(test).length
    telemetry.gauge(
      'stratalog_replication_leaders',
      'Open partitions that this broker leads.',
      count(({ leader }) => leader !== undefined),
    )
    telemetry.gauge(
      'stratalog_replication_under_replicated_partitions',
      'Partitions led here with a replica that has not caught up.',
      count(isUnderReplicated),
    )
    telemetry.gauge(
      'stratalog_replication_blocked_partitions',
      'Partitions led here whose writes have not committed for 5 seconds.',
      count(({ blockage }) => blockage !== null),
    )
    telemetry.gauge(
      'stratalog_replication_incomplete_replicas',
      'Local replicas that do not count in a failover until they catch up.',
      count(({ core }) => core.log.isIncomplete),
    )
  }

  /** Notes a stall for the next log line. */
  stalled(latest: Stall): void {
    this.#stalls = { count: (this.#stalls?.count ?? 0) + 1, latest }
  }

  tick(nowMs: number, isDiskFull: boolean): void {
    if (nowMs < this.#nextCheckMs) return
    this.#nextCheckMs = nowMs + CHECK_MS
    this.#logDisk(isDiskFull)
    this.#logBlocked(nowMs)
    this.#logStalls(nowMs)
  }

  #logDisk(isFull: boolean): void {
    if (isFull === this.#wasDiskFull) return
    this.#wasDiskFull = isFull
    if (!isFull) return this.#telemetry.log('info', 'the disk has space again')
    this.#telemetry.log('warn', 'the disk is full', {
      advice: 'grow the volume or lower retention; this broker stores no records until then',
    })
  }

  #logStalls(nowMs: number): void {
    if (this.#stalls === null || !this.#stallLines.admits(nowMs)) return
    const { count, latest } = this.#stalls
    const { topicId, index: partition, broker, awaits } = latest
    this.#stalls = null
    this.#telemetry.log('warn', 'replication has stalled and starts again', {
      count,
      topicId,
      partition,
      broker,
      awaits,
      advice: `if this repeats, check the log, the disk and the network of broker ${broker}`,
    })
  }

  #logBlocked(nowMs: number): void {
    const blocked = [...this.#ticking].filter(({ blockage }) => blockage !== null)
    const [first] = blocked
    if (first === undefined) {
      if (this.#blockedLines !== null) this.#telemetry.log('info', 'partitions accept writes again')
      this.#blockedLines = null
    } else if ((this.#blockedLines ??= new LogLimiter()).admits(nowMs)) {
      const { topicId, index: partition } = first.identity
      this.#telemetry.log('warn', 'partitions cannot accept writes', {
        count: blocked.length,
        topicId,
        partition,
        reason: first.blockage,
      })
    }
  }
}
