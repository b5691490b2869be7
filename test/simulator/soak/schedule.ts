// Hands out the seeds of a soak until its time is up, and keeps the score.

/** The share of the time that each kind of simulation gets. */
export const SHARES = {
  product: 12,
  cluster: 6,
  diskless: 4,
  restore: 2,
  histories: 2,
  moves: 1,
  events: 1,
  holds: 1,
  locks: 1,
  push: 1,
  regions: 3,
  tours: 1,
  tables: 2,
  survival: 2,
  membership: 1,
  tier: 1,
  log: 1,
  retries: 1,
  damage: 1,
  'encrypted-damage': 1,
  raft: 0.25,
}
/** A kind of simulation. */
export type Kind = keyof typeof SHARES
/** All kinds. */
export const KINDS = Object.keys(SHARES) as Kind[]

/** One seed of one kind. */
export interface Job {
  readonly kind: Kind
  readonly seed: number
}

/** The choices of a soak, and its surroundings. */
export interface Soak {
  readonly kinds: readonly Kind[]
  readonly firstSeed: number
  readonly durationMs: number
  /** One for each core. It runs a job, and returns its failure or null. */
  readonly workers: readonly ((job: Job) => Promise<string | null>)[]
  nowMs(): number
  print(line: string): void
}

const PROGRESS_MS = 60_000

/** Runs a soak, and returns the number of failures. */
export async function soak(it: Soak): Promise<number> {
  const scores = it.kinds.map((kind) => ({ kind, seeds: 0, spentMs: 0 }))
  const replays: string[] = []
  const startMs = it.nowMs()
  let [seed, printedMs] = [it.firstSeed, startMs]
  const summary = (): string =>
    `${((it.nowMs() - startMs) / 60_000).toFixed(1)} minutes, ${replays.length} failed of ` +
    scores.map(({ kind, seeds }) => `${seeds} ${kind}`).join(', ')
  const work = async (perform: Soak['workers'][number]): Promise<void> => {
    while (it.nowMs() - startMs < it.durationMs) {
      const score = scores.reduce((a, b) =>
        b.spentMs / SHARES[b.kind] < a.spentMs / SHARES[a.kind] ? b : a,
      )
      const [job, beganMs] = [{ kind: score.kind, seed: seed++ }, it.nowMs()]
      const failure = await perform(job)
      score.spentMs += it.nowMs() - beganMs
      score.seeds++
      if (failure !== null) {
        const replay = `npm run soak -- --kind ${job.kind} --replay ${job.seed}`
        replays.push(replay)
        it.print(`FAILED ${failure.replace(/\nReplay: .*/, '')}\nReplay: ${replay}`)
      }
      if (it.nowMs() - printedMs < PROGRESS_MS) continue
      printedMs = it.nowMs()
      it.print(summary())
    }
  }
  it.print(`First seed: ${seed}`)
  await Promise.all(it.workers.map(work))
  it.print([`Done: ${summary()}`, ...replays].join('\n'))
  return replays.length
}
