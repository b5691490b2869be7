// Starts and stops a store while its disk has transient errors. A start or a stop may fail with
// such an error, but it must end, and it must not take a healthy file for a damaged one. The
// callers check the records.
import type { Prng } from '../../src/base/prng.ts'
import type { PreviousRun, StoreLoss } from '../../src/log/recovery/store-loss.ts'
import { isTransient } from '../../src/log/store/free-space.ts'
import type { Scheduler } from '../sim/clock.ts'
import { SHORTAGES, type DiskCall, type DiskFault } from '../sim/disk-faults.ts'
import type { SimDisk } from '../sim/disk.ts'
import { SimTelemetry } from '../sim/telemetry.ts'
import { LogFixture, type FixtureOptions, type Model } from './fixture.ts'
import { expectNoDamage, type ShortageShape } from './shortages.ts'

/** The starts with errors before the one that has none. */
const ATTEMPTS_MAX = 4
/** The time in which a stop must end, however long the errors last. */
const STOP_MS_MAX = 20_000
/** A store looks at its free space once in this time. */
const POLL_MS = 1_100

/** A simulated machine, and what its broker knows about the previous run. */
export interface Machine extends Omit<PreviousRun, 'clean'> {
  readonly scheduler: Scheduler
  readonly disk: SimDisk
}

/** The source of the errors. */
export interface Scarcity {
  readonly shape: ShortageShape
  readonly prng: Prng
}

/**
 * Begins random errors, or one error at a random call, or an outage from that call on. The last two
 * also reach the late calls. Returns the function that ends them.
 */
function startErrors({ scheduler, disk }: Machine, { shape, prng }: Scarcity): () => void {
  const { faults } = disk
  if (prng.chance(0.4)) {
    faults.startShortages(() => scheduler.nowMs, shape.failed)
    return () => faults.endShortages()
  }
  const { fault, kinds } = SHORTAGES[prng.below(2)] ?? SHORTAGES[0]
  let spared = prng.below(prng.chance(0.5) ? 25 : 150)
  let left = prng.chance(0.5) ? 1 : Infinity
  const decide = ({ kind }: DiskCall): DiskFault | null => {
    if (left === 0 || !kinds.some((one) => one === kind) || spared-- > 0) return null
    left--
    shape.failed.push(`${fault} ${kind}`)
    faults.plan(decide)
    return fault
  }
  faults.endShortages()
  faults.plan(decide)
  return () => void (left = 0)
}

/**
 * Opens a store and its logs. After each failed start the process ends, and `cutsPower` decides
 * whether the machine loses power too. The errors have ended when this returns.
 */
export async function openInShortage(
  machine: Machine,
  models: Model[],
  options: FixtureOptions,
  how: Scarcity & { readonly clean: boolean; cutsPower?(): boolean },
): Promise<LogFixture> {
  const { scheduler, disk } = machine
  const telemetry = new SimTelemetry()
  const onLoss = (loss: StoreLoss): Promise<boolean> => {
    if (loss.isCertain || loss.discardsFrames) throw new Error(`A start reports: ${loss.reason}`)
    return machine.onLoss?.(loss) ?? Promise.resolve(true)
  }
  const closed = models.map(({ index }) => index)
  let { isSameBoot = false } = machine
  for (let attempt = 0; ; attempt++) {
    const endErrors = attempt < ATTEMPTS_MAX ? startErrors(machine, how) : () => undefined
    const unlessTransient = (error: unknown): null => {
      if (attempt < ATTEMPTS_MAX && isTransient(error)) return null
      throw error
    }
    const at = { ...machine, isSameBoot, onLoss, telemetry }
    // A broker that has begun its recovery no longer counts as stopped cleanly.
    const opening = LogFixture.open(at, models, options, how.clean && attempt === 0, closed)
    const harness = await opening.catch(unlessTransient)
    for (const model of harness === null ? [] : [...models, ...models]) {
      if ((await harness?.log(model).catch(unlessTransient)) === null) how.shape.note('log open')
    }
    endErrors()
    if (harness !== null) {
      for (const model of models) await harness.log(model)
      if (harness.store.full) await scheduler.advance(POLL_MS)
      expectNoDamage(harness)
      return harness
    }
    how.shape.note('start')
    await scheduler.advance(0)
    if (how.cutsPower?.() === true) {
      isSameBoot = false
      disk.crash()
    } else disk.kill()
  }
}

const hasTransientCause = (error: unknown): boolean =>
  isTransient(error) || (error instanceof Error && hasTransientCause(error.cause))

/** Closes a store. Returns whether it stopped cleanly. The errors have ended when this returns. */
export async function closeInShortage(
  harness: LogFixture,
  machine: Machine,
  how: Scarcity,
): Promise<boolean> {
  const endErrors = startErrors(machine, how)
  const timeout = new Promise<never>((_, reject) => {
    harness.clock.after(STOP_MS_MAX, () => reject(new Error('The stop of a store hangs')))
  })
  const closing = harness.store.close().then(
    () => true,
    (error: unknown) => {
      if (!hasTransientCause(error)) throw error
      how.shape.note('stop')
      return false
    },
  )
  const isClean = await harness.run(Promise.race([closing, timeout]))
  endErrors()
  expectNoDamage(harness)
  return isClean
}
