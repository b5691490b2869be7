// The workload of the kill and powercut lanes: one topic under load for each `ack.after` mode, and
// one more with commits that are large enough to skip the journal.
import { Load, cli } from './durability.ts'

const BULK = 'bulk'

/** The `ack.after` modes under test. */
interface Modes {
  /** Modes that must keep every acknowledged record. */
  readonly durable: readonly string[]
  /** Modes whose losses are only reported. */
  readonly lossy: readonly string[]
}

/** Produces to topics named `PREFIX-MODE` and verifies their acknowledged records. */
export class Workload {
  /** Per-topic results of the latest `verify`. */
  report: object[] = []
  readonly #bootstrap: string
  readonly #topics: readonly { mode: string; isDurable: boolean; load: Load }[]

  constructor(bootstrap: string, prefix: string, { durable, lossy }: Modes) {
    this.#bootstrap = bootstrap
    this.#topics = [...durable, ...lossy, BULK].map((mode) => ({
      mode,
      isDurable: !lossy.includes(mode),
      load: new Load(`${prefix}-${mode}`),
    }))
  }

  /** Creates the topics and starts their producers. */
  async start(): Promise<void> {
    for (const { mode, isDurable, load } of this.#topics) {
      const level = mode === BULK ? 'fsync' : mode
      const config = ['--config', `ack.after=${level}`, '--config', 'segment.bytes=1048576']
      await cli(this.#bootstrap, ['topic', 'create', load.topic, ...config, '--partitions', '3'])
      await load.start(this.#bootstrap, mode === BULK ? BULK : 2, isDurable)
    }
  }

  /** Stops the producers after their pending requests are acknowledged. */
  async stop(): Promise<void> {
    await Promise.all(this.#topics.map(({ load }) => load.stop()))
  }

  /**
   * Reads all topics and returns the number of violations in the durable ones. The producers rest
   * meanwhile, or each reading would make the next one longer, until the disk is full.
   */
  async verify(): Promise<number> {
    await Promise.all(this.#topics.map(({ load }) => load.rest()))
    let violations = 0
    this.report = []
    for (const { mode, isDurable, load } of this.#topics) {
      const found = await load.verify(this.#bootstrap)
      this.report.push({ mode, ...found })
      if (isDurable) violations += found.lost + found.twice + found.renamed + found.skipped
    }
    for (const { load } of this.#topics) load.resume()
    return violations
  }
}
