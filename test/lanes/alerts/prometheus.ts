// Runs Prometheus, and checks that faults raise alerts. Only the durations of the rules change.
import { spawn, type ChildProcess } from 'node:child_process'
import { setTimeout as pause } from 'node:timers/promises'
import { ALERT_QUERIES, captures, type Query } from '../../monitoring/files.ts'
import { untilNone } from '../../support/wait.ts'

/** The interval and the timeout of a scrape. */
export const SCRAPE_SECONDS: number = Number(process.env['SCRAPE_SECONDS'] ?? 1)
/** The longest `for` of the shortened rules. */
export const FOR_SECONDS: number = 6 * SCRAPE_SECONDS

/** Shortens every duration to 3 scrapes, or to 6 if it is ten minutes or more. */
export const shorten = (rules: string): string =>
  rules
    // These ranges must hold three restarts on a busy machine, and a timeout of ten seconds.
    .replace(/(process_start_time.*)\[1h\]/, '$1[180s]')
    .replace(/(store_timeouts_total)\[5m\]/, '$1[20s]')
    // A single event must outlast a few missed scrapes.
    .replace(/(increase\(\w+)\[\w+\]\) > 0/g, '$1[60s]) > 0')
    .replace(/\b\dm\b/g, `${FOR_SECONDS / 2}s`)
    .replace(/\b(\d+m|1h)\b/g, `${FOR_SECONDS}s`)

interface Series {
  readonly metric: Readonly<Record<string, string>>
  readonly value: readonly [number, string]
}

/** Prints the result of a check, which passes if it has no problems. */
export function report(name: string, problems: readonly string[]): void {
  console.log(problems.length === 0 ? `ok    ${name}` : `FAIL  ${name}: ${problems.join('; ')}`)
}

/** One Prometheus process. */
export class Prometheus {
  readonly #address: string
  readonly #child: ChildProcess

  constructor(configFile: string, port: number) {
    this.#address = `127.0.0.1:${port}`
    const flags = [`--config.file=${configFile}`, `--web.listen-address=${this.#address}`]
    this.#child = spawn(
      'prometheus',
      [...flags, `--storage.tsdb.path=tsdb-${port}`, '--log.level=error'],
      { stdio: 'inherit' },
    )
  }

  stop(): void {
    this.#child.kill('SIGKILL')
  }

  async ready(): Promise<void> {
    await untilNone('Prometheus', () =>
      this.query('1').then(
        () => [],
        (error: unknown) => [error],
      ),
    )
  }

  async query(query: string): Promise<Series[]> {
    const body = new URLSearchParams({ query })
    const response = await fetch(`http://${this.#address}/api/v1/query`, { method: 'POST', body })
    if (!response.ok) throw new Error(`${query}: ${await response.text()}`)
    return ((await response.json()) as { data: { result: Series[] } }).data.result
  }

  /** Waits until it has scraped this many targets. A timeout shows their errors. */
  async awaitTargets(count: number): Promise<void> {
    await this.awaitData(`count(up) == ${count}`)
    await untilNone('the targets', async () => {
      const response = await fetch(`http://${this.#address}/api/v1/targets`)
      return pause(300, captures(await response.text(), /"lastError":"([^"].*?)",/g))
    })
  }

  /** Waits until a query returns a number, and returns that series. */
  async awaitData(query: string): Promise<Series | undefined> {
    let found: Series | undefined
    await untilNone('data', async () => {
      found = (await this.query(query)).find(({ value }) => value[1] !== 'NaN')
      return found === undefined ? pause(300, [query]) : []
    })
    return found
  }

  /** Waits for a query's data. Reports its absence, or a shown label that it lacks. */
  problemsOf({ name, expr, shown }: Query): Promise<string[]> {
    return this.awaitData(expr).then(
      (found) =>
        shown.filter((label) => !found?.metric[label]).map((label) => `${name} lacks ${label}`),
      (error: unknown) => [String(error)],
    )
  }
}

/** The alerts that some fault was expected to raise. */
export const tested: Set<string> = new Set()

/** The alerts of one cluster, named without their prefix. */
export class Alerts {
  readonly #prometheus: Prometheus
  readonly #cluster: string

  constructor(prometheus: Prometheus, cluster: string) {
    this.#prometheus = prometheus
    this.#cluster = `cluster_name="${cluster}"`
  }

  /** Waits until a metric of this cluster meets a condition, such as `> 0`. */
  async awaitMetric(metric: string, condition: string): Promise<void> {
    await this.#prometheus.awaitData(`${metric}{${this.#cluster}} ${condition}`)
  }

  /** Checks that the alerts do not fire before the fault, and that all fire after it. */
  async after(names: readonly string[], fault: () => unknown): Promise<void> {
    await this.#prometheus.awaitData(`absent(${this.#firing(names.join('|'))})`)
    await fault()
    await this.fire(names)
  }

  /** Checks that all the alerts fire. */
  async fire(names: readonly string[]): Promise<void> {
    const startMs = performance.now()
    const checks = names.map(async (name) => {
      const { shown = [] } = ALERT_QUERIES.find((one) => one.name === `Stratalog${name}`) ?? {}
      const problems = await this.#prometheus.problemsOf({ name, expr: this.#firing(name), shown })
      tested.add(`Stratalog${name}`)
      report(`${name} fires (${Math.round((performance.now() - startMs) / 1000)} s)`, problems)
    })
    await Promise.all(checks)
  }

  /** Like `after`, for a fault that must be repeated. */
  async during(names: readonly string[], step: () => unknown): Promise<void> {
    let stop = (): Promise<void> => Promise.resolve()
    await this.after(names, () => (stop = repeat(step)))
    await stop()
  }

  /** Checks that the alerts stop firing after the remedy. */
  async endAfter(names: readonly string[], remedy: () => unknown): Promise<void> {
    await remedy()
    const name = `the remedy ends ${names.join(', ')}`
    const expr = `absent(${this.#firing(names.join('|'))})`
    report(name, await this.#prometheus.problemsOf({ name, expr, shown: [] }))
  }

  #firing(pattern: string): string {
    return `ALERTS{alertstate="firing", alertname=~"Stratalog(${pattern})", ${this.#cluster}}`
  }
}

/** Repeats a step until the returned function is called. */
export function repeat(step: () => unknown): () => Promise<void> {
  const stopped = new AbortController()
  const running = (async (): Promise<void> => {
    while (!stopped.signal.aborted) await Promise.all([step(), pause(200)])
  })()
  return () => {
    stopped.abort()
    return running
  }
}
