// Presents the verdict on the cluster as probes and gauges. The probes pace a rolling restart. A
// broker serves clients before its replicas have caught up and before a new disk has a vote, so
// readiness does not show that another broker may stop.
//
// Surveys run only on demand, and concurrent requests share one.
import { STATES } from '../../cluster/health/partition-health.ts'
import type { Problem, Verdict } from '../../cluster/health/verdict.ts'
import { brokersBehind, judge, PROBLEM_KINDS } from '../../cluster/health/verdict.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { ClaimedStore } from '../../tier/tier-store.ts'
import type { SurveyorDeps } from './surveyor.ts'
import { Surveyor } from './surveyor.ts'

/** The probes are public, so requests share a survey until this long after its end. */
const REUSE_MS = 250
/** The gauges of a large cluster are refreshed less often, because a verdict visits everything. */
const REUSE_MS_PER_PARTITION = 0.5
const NO_CONTROLLER = 'the controller does not respond'
/** It names no bucket, because the probes are public. */
const FOREIGN_STORE = "a store belongs to another cluster; see 'stratalog cluster status'"

/** The brokers to wait for, and the problems that explain some of them. */
interface Delay {
  readonly behind: readonly number[]
  readonly problems: readonly Problem[]
}

/** Returns a function that shares the result of `work` until `reuseMs()` after its end. */
function shared<T>(clock: Clock, reuseMs: () => number, work: () => Promise<T>): () => Promise<T> {
  let latest: Promise<T> | null = null
  let expiresMs = 0
  return () => {
    if (latest === null || clock.monotonicMs() >= expiresMs) {
      expiresMs = Infinity
      latest = work().finally(() => (expiresMs = clock.monotonicMs() + reuseMs()))
    }
    return latest
  }
}

function reasonOf({ behind, problems }: Delay, counts: (id: number) => boolean): string | null {
  const ids = behind.filter(counts)
  if (ids.length === 0) return null
  const causes = problems
    .filter(({ kind }) => kind === 'disk-full' || kind === 'damaged' || kind === 'unrepairable')
    .filter(({ broker }) => ids.includes(broker ?? -1))
  return [
    `waiting for broker ${ids.join(', ')} to catch up`,
    ...causes.map(({ text }) => text),
  ].join('; ')
}

/** Serves /syncz, /stopz and the gauges. Each probe returns the reason to wait, or null. */
export class HealthProbes {
  readonly #deps: SurveyorDeps
  readonly #stores: readonly ClaimedStore[]
  readonly #surveyor: Surveyor
  readonly #delay: () => Promise<Delay | null>
  #hasSeenAllInSync = false
  /** The latest quick verdict, without its partitions. */
  #gauged: {
    readonly isHealthy: boolean
    readonly problems: readonly Problem[]
    readonly counts: ReadonlyMap<string, number>
    readonly total: number
  } | null = null
  /** Brings the gauges up to date. It takes at most about a second. */
  readonly refreshGauges: () => Promise<void>

  constructor(deps: SurveyorDeps, stores: readonly ClaimedStore[]) {
    this.#stores = stores
    this.#deps = deps
    this.#surveyor = new Surveyor(deps)
    this.#delay = shared(
      deps.clock,
      () => REUSE_MS,
      () => this.#findDelay(),
    )
    this.refreshGauges = shared(
      deps.clock,
      () => REUSE_MS + REUSE_MS_PER_PARTITION * (this.#gauged?.total ?? 0),
      () => this.#gauge(),
    )
  }

  start(telemetry: Telemetry): void {
    this.#surveyor.start()
    const count = (state: string): number => this.#gauged?.counts.get(state) ?? 0
    telemetry.gauge('stratalog_partitions_offline', 'Partitions without a working leader.', () =>
      count('offline'),
    )
    telemetry.gauge('stratalog_health_partitions', 'Partitions of the cluster by state.', () =>
      STATES.map((state) => [{ state }, count(state)]),
    )
    telemetry.gauge('stratalog_health_ok', '1 unless the cluster is degraded.', () =>
      Number(this.#gauged?.isHealthy ?? false),
    )
    telemetry.gauge('stratalog_health_problems', 'Problems of the cluster by kind.', () =>
      PROBLEM_KINDS.map((kind) => [
        { kind },
        this.#gauged?.problems.filter((one) => one.kind === kind).length ?? 0,
      ]),
    )
  }

  /**
   * Passes first when all brokers are in sync, so any of them may stop next. Afterwards only this
   * broker counts. Otherwise one failure would fail the probe on every broker.
   */
  async whyNotSynced(): Promise<string | null> {
    const delay = await this.#delay()
    if (this.#stores.some(({ isForeign }) => isForeign)) return FOREIGN_STORE
    if (delay === null) return NO_CONTROLLER
    this.#hasSeenAllInSync ||= delay.behind.length === 0
    return reasonOf(delay, (id) => !this.#hasSeenAllInSync || id === this.#deps.member.peers.selfId)
  }

  /** Passes while all other brokers are in sync. */
  async whyNotStop(): Promise<string | null> {
    const delay = await this.#delay()
    if (delay === null) return NO_CONTROLLER
    return reasonOf(delay, (id) => id !== this.#deps.member.peers.selfId)
  }

  /** Judges a quick survey of the cluster. */
  async verdict(): Promise<Verdict> {
    return judge(await this.#surveyor.quick())
  }

  /** Whether every broker is in sync and the cluster is not degraded. */
  async isHealthy(): Promise<boolean> {
    const delay = await this.#delay()
    return delay?.behind.length === 0 && delay.problems.every(({ severity }) => severity !== 'fail')
  }

  async #findDelay(): Promise<Delay | null> {
    if (!this.#deps.member.isClustered) return { behind: [], problems: [] }
    const survey = await this.#surveyor.careful()
    if (survey === null) return null
    const verdict = judge(survey)
    const behind = [...new Set([...brokersBehind(verdict), ...survey.suspects])]
    return { behind: behind.sort((a, b) => a - b), problems: verdict.problems }
  }

  async #gauge(): Promise<void> {
    const { isHealthy, problems, partitions } = await this.verdict()
    const counts = new Map<string, number>()
    for (const { state } of partitions) counts.set(state, (counts.get(state) ?? 0) + 1)
    this.#gauged = { isHealthy, problems, counts, total: partitions.length }
  }
}
