// `npm run soak` runs fresh seeds of all simulations until its time is up. Each core has a worker
// process, so a seed that crashes or never ends fails like any other.
import { fork, type ChildProcess } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { availableParallelism } from 'node:os'
import { InvalidArgumentError, Option, program } from 'commander'
import { COMPILE_CACHE, REUSED_MEMORY, THROUGHPUT_FLAGS } from '../../node-flags.ts'
import { KINDS, soak, type Job, type Kind } from './schedule.ts'

const SEED_MS_MAX = 600_000
const SEED_MAX = 2 ** 31

const children = new Set<ChildProcess>()

function startWorker(): ChildProcess {
  const child = fork(import.meta.filename, {
    execArgv: [...process.execArgv, ...THROUGHPUT_FLAGS],
    env: { ...process.env, ...COMPILE_CACHE, ...REUSED_MEMORY },
  })
  children.add(child.once('exit', () => children.delete(child)))
  return child
}

/** A failure may leave state behind, so the next seed gets a new process. */
function worker(): (job: Job) => Promise<string | null> {
  let kept: ChildProcess | null = null
  return async (job) => {
    const child = kept ?? startWorker()
    const { promise, resolve } = Promise.withResolvers<string | null>()
    const onExit = (code: unknown, signal: unknown): void =>
      resolve(`The process ended with ${String(code ?? signal)}`)
    const timer = setTimeout(resolve, SEED_MS_MAX, 'The seed does not end')
    child.once('exit', onExit).send(job)
    child.once('message', ({ failure }: { failure: string | null }) => resolve(failure))
    const failure = await promise
    clearTimeout(timer)
    child.off('exit', onExit)
    kept = failure === null ? child : null
    if (kept === null) child.kill('SIGKILL')
    return failure
  }
}

const perform = async ({ kind, seed }: Job): Promise<string | null> =>
  (await import('./kinds.ts')).runSeed(kind, seed)

const numberOf = (pattern: RegExp, what: string) => (text: string) => {
  if (pattern.test(text) && Number(text) < SEED_MAX) return Number(text)
  throw new InvalidArgumentError(`It must be ${what}.`)
}

async function main(): Promise<number> {
  const seedOf = numberOf(/^\d+$/, `a whole number below ${SEED_MAX}`)
  const { minutes, cores, kind, seed, replay } = program
    .name('npm run soak --')
    .option(
      '--minutes <n>',
      'how long to start seeds',
      numberOf(/^(?=.*[1-9])\d*\.?\d+$/, 'above 0'),
      10,
    )
    .option('--cores <n>', 'processes', numberOf(/^[1-9]\d*$/, '1 or more'), availableParallelism())
    .addOption(new Option('--kind <name>', 'only this simulation').choices(KINDS))
    .option('--seed <n>', 'the first seed (default: a random one)', seedOf)
    .option('--replay <seed>', 'run one seed of --kind; SIM_LOG=1 prints its log', seedOf)
    .parse()
    .opts<{ minutes: number; cores: number; kind?: Kind; seed?: number; replay?: number }>()
  if (replay !== undefined) {
    const failure = await perform({
      kind: kind ?? program.error('--replay needs --kind'),
      seed: replay,
    })
    console.log(failure ?? `Seed ${replay} has passed`)
    return failure === null ? 0 : 1
  }
  const failures = await soak({
    kinds: kind === undefined ? KINDS : [kind],
    firstSeed: seed ?? randomInt(SEED_MAX / 2),
    durationMs: minutes * 60_000,
    workers: Array.from({ length: cores }, worker),
    nowMs: () => performance.now(),
    print: console.log,
  })
  for (const child of children) child.kill()
  return failures === 0 ? 0 : 1
}

if (process.send === undefined) process.exitCode = await main()
else {
  process.on('disconnect', () => process.exit())
  process.on(
    'message',
    (job: Job) => void perform(job).then((failure) => process.send?.({ failure })),
  )
}
