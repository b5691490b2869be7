// Reports the state of this broker's replicas as gauges, and logs partitions whose writes are
// blocked. One log line covers all blocked partitions, because they usually share a cause.
import type { Telemetry } from '../../ports/telemetry.ts'
import type { Replica } from '../../replication/replica.ts'

const CHECK_MS = 2000
const REPEAT_MS = 60_000

const isUnderReplicated = ({ monitor, placement }: Replica): boolean =>
  monitor !== null && !placement.replicas.every((id) => monitor.hasCaughtUp(id))

/** Watches the replicas of one broker. */
export class ReplicationHealth {
  readonly #telemetry: Telemetry
  readonly #replicas: Iterable<Replica>
  #nextCheckMs = 0
  #loggedMs: number | null = null

  constructor(telemetry: Telemetry, replicas: Iterable<Replica>) {
    this.#telemetry = telemetry
    this.#replicas = replicas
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

  tick(nowMs: number): void {
    if (nowMs < this.#nextCheckMs) return
    this.#nextCheckMs = nowMs + CHECK_MS
    const blocked = [...this.#replicas].filter(({ blockage }) => blockage !== null)
    const [first] = blocked
    if (first === undefined) {
      if (this.#loggedMs !== null) this.#telemetry.log('info', 'partitions accept writes again')
      this.#loggedMs = null
    } else if (this.#loggedMs === null || nowMs - this.#loggedMs >= REPEAT_MS) {
      this.#loggedMs = nowMs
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
