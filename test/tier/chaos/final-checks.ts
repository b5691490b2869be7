// The final checks of a run, after faults and competing leaders have stopped. Every record must be
// archived and readable by offset and time. No orphans or leaked memory may remain.
import { must } from '../../../src/base/assert.ts'
import type { Prng } from '../../../src/base/prng.ts'
import { ledgerPrefix, partitionPrefix } from '../../../src/tier/keys.ts'
import type { ChaosBroker } from './broker.ts'
import type { Led } from './types.ts'
import { consume, lookUp } from './clients.ts'
import type { Fixture } from './fixture.ts'

/** Deadline for archiving once the store is healthy. It exceeds every backoff and timeout. */
const ARCHIVED_MS = 300_000
const STEP_MS = 1_000
/** Time for the requests in flight to land after faults stop. */
const LATE_MS = 7_000

/** Waits until the system is idle and runs the final checks. */
export async function runFinalChecks(
  world: Fixture,
  broker: ChaosBroker,
  prng: Prng,
): Promise<void> {
  const { scheduler, shape } = world
  const led = [...broker.led.values()]
  world.calm = true
  for (const { leader } of led) leader.log.roll()
  const untilMs = scheduler.nowMs + ARCHIVED_MS
  while (!led.every((one) => isArchived(one))) {
    await scheduler.advance(STEP_MS)
    world.check()
    if (scheduler.nowMs < untilMs) continue
    const stuck = must(
      led.find((one) => !isArchived(one)),
      'One is stuck',
    )
    const { leader, partition } = stuck
    const why = broker.tier.errorOf(must(leader.tier, 'A tier')) ?? 'no trouble is told'
    const { highWatermark } = leader.offsets
    world.violate('comes to rest', `${partition.watch.end} of ${highWatermark} archived: ${why}`)
    world.check()
  }
  await scheduler.advance(shape.slowMs + LATE_MS)
  const rounds = 'stratalog_tier_scrub_rounds_total'
  // Orphan deletion needs two complete scans a grace period apart.
  for (let scans = 0; scans < 3; scans++) {
    const before = broker.telemetry.metric(rounds)
    await scheduler.advance(shape.graceMs)
    const lastMs = scheduler.nowMs + ARCHIVED_MS
    while (broker.telemetry.metric(rounds) < before + 2 && scheduler.nowMs < lastMs) {
      await scheduler.advance(STEP_MS)
    }
  }
  world.check()
  for (const one of led) await lookAt(world, broker, one, prng)
  // Read-ahead for abandoned readers must stay between zero and its limit.
  const ahead = broker.telemetry.readGauge('stratalog_tier_read_ahead_bytes')
  if (typeof ahead !== 'number' || ahead < 0 || ahead > shape.readBytesMax) {
    world.violate(
      'memory',
      `${JSON.stringify(ahead)} bytes are held ahead, ${shape.readBytesMax} may be`,
    )
  }
}

/** Whether all rolled segments are archived and no work is left. */
function isArchived({ leader, partition }: Led): boolean {
  const { tier, log, offsets } = leader
  const { watch } = partition
  const end = log.active.base
  return (
    offsets.highWatermark === log.nextOffset &&
    tier !== null &&
    (end <= watch.end || end <= log.logStart) &&
    !tier.work.tasks().some((chore) => chore.hasWork(offsets.highWatermark))
  )
}

async function lookAt(world: Fixture, broker: ChaosBroker, led: Led, prng: Prng): Promise<void> {
  const { partition, leader } = led
  const { watch, truth, identity } = partition
  const { scheduler } = world
  const { log } = leader
  const { manifest } = watch
  const there = world.bucket
    .keys(partitionPrefix(identity))
    .filter((key) => !key.startsWith(ledgerPrefix(identity)))
  const named = new Set(watch.keys())
  // Recently expired objects are still in their grace period.
  const recentMs = scheduler.nowMs - 2 * world.shape.graceMs - LATE_MS
  const orphans = there
    .filter((key) => !named.has(key) && watch.lastNamedMs(key) < recentMs)
    // Retention may have just caused a merge, whose head is yet to come.
    .filter((key) => watch.cameMs(key) < scheduler.nowMs - world.shape.graceMs)
  if (orphans.length > 0) world.violate('INV-67', `orphans are left: ${orphans.join(' ')}`)
  for (const key of named) {
    if (world.bucket.peek(key) === null) world.violate('INV-60', `${key} is not there`)
  }
  if (manifest !== null && manifest.logStart > log.logStart) {
    const text = `the archive starts at ${manifest.logStart}, the log at ${log.logStart}`
    world.violate('INV-64', text)
  }
  const end = leader.offsets.highWatermark
  if (truth.end !== end) world.violate('INV-64', `the log ends at ${end}, not at ${truth.end}`)
  let from: number
  let reached: number
  do {
    // Retention may overtake the reader, which then restarts at the log start.
    from = log.logStart
    reached = await scheduler.settle(consume(world, broker, led, from, Infinity))
  } while (reached !== end && log.logStart > from)
  if (reached !== end) world.violate('INV-68', `a read of all ends at ${reached}, not at ${end}`)
  for (let i = 0; i < 3; i++) {
    const batch = truth.batches[prng.below(Math.max(1, truth.batches.length))]
    const timeMs = (batch?.times[0] ?? 0) - prng.below(3)
    const actual = await scheduler.settle(lookUp(world, broker, led, timeMs))
    if (!actual) world.violate('INV-68', `time ${timeMs} is not found`)
  }
  world.check()
}
