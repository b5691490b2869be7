// Simulated clients. Producers add batches to the reference model, consumers read across the
// boundary between archive and disk, and lookups search by time. Every response is compared with
// the model. Errors are allowed during store faults, but wrong results never are.
import { offset } from '../../../src/base/units.ts'
import { build } from '../../record/support.ts'
import { joined } from '../../log/batches.ts'
import type { ChaosBroker } from './broker.ts'
import type { Led } from './types.ts'
import type { Fixture } from './fixture.ts'

const OUT_OF_RANGE = 1

/** Produces one batch. The acknowledgement counts only while the process is the valid leader. */
export function produce(world: Fixture, broker: ChaosBroker, led: Led, ghost = false): void {
  const { prng, counts } = world
  const { partition, leader } = led
  const { store } = broker
  if (store.pressed || store.full || store.failure !== null) return
  const nowMs = broker.clock.wallMs()
  const records = Array.from({ length: 1 + prng.below(3) }, () => ({
    timestampMs: nowMs - prng.below(400),
    key: null,
    value: prng.bytes(prng.chance(0.1) ? prng.below(700) : prng.below(60)),
  }))
  const batch = build(records)
  const { code, baseOffset, endOffset } = leader.append(batch, 13)
  if (code !== 0) return
  const { truth } = partition
  if (ghost || partition.leader !== broker) {
    // A leader of the old life keeps acknowledging records after a restore.
    leader.acknowledged(endOffset, Infinity, (outcome) => {
      if (outcome === 0 && broker.isOutlived) truth.named = Math.max(truth.named, endOffset)
    })
    return
  }
  if (baseOffset < truth.named) {
    world.violate('INV-22', `offset ${baseOffset} is given again, up to ${truth.named} were`)
  }
  const times = records.map(({ timestampMs }) => timestampMs)
  counts.batches++
  truth.append({ base: baseOffset, end: endOffset, bytes: Uint8Array.from(batch), times })
  leader.acknowledged(endOffset, Infinity, (outcome) => {
    const counted = outcome === 0 && partition.leader === broker
    if (counted) truth.acknowledge(endOffset)
  })
}

/** Fetches `fetches` times starting at `from`. Returns the next offset, or -1 on failure. */
export async function consume(
  world: Fixture,
  broker: ChaosBroker,
  led: Led,
  from: number,
  fetches: number,
): Promise<number> {
  const { partition, leader } = led
  const { truth } = partition
  const { counts } = world
  let at = from
  for (let i = 0; i < fetches && at < leader.offsets.highWatermark; i++) {
    const maxBytes = 1 + world.prng.below(4_000)
    const isCold = at < leader.log.localStart
    const read = await leader.read(offset(at), { maxBytes, atLeastOne: true, isolation: 0 })
    const bytes = joined(read.parts)
    const { nextOffset, code } = read
    read.release()
    // Leadership changed during the fetch, so the model no longer applies.
    if (partition.leader !== broker) return at
    if (code !== 0) {
      if (code === OUT_OF_RANGE && at >= leader.log.logStart) {
        world.violate('INV-68', `${at} is out of range, the log starts at ${leader.log.logStart}`)
      }
      counts.failedReads++
      return -1
    }
    counts.reads++
    if (isCold) counts.coldReads++
    let end = at
    const wrong = truth.compare(bytes, at, (reached) => {
      end = reached
    })
    if (wrong !== null) world.violate('INV-68', `read from ${at}: ${wrong}`)
    else if (end !== nextOffset) world.violate('INV-68', `${nextOffset} is told, ${end} is given`)
    else if (nextOffset <= at) world.violate('INV-68', `a read from ${at} does not move on`)
    if (nextOffset <= at) return -1
    at = nextOffset
  }
  return at
}

/** Asks for the first record at or after `timeMs`; false when it could not be answered. */
export async function lookUp(
  world: Fixture,
  broker: ChaosBroker,
  led: Led,
  timeMs: number,
): Promise<boolean> {
  const { partition, leader } = led
  const { truth } = partition
  const before = { start: leader.log.logStart, end: leader.offsets.highWatermark }
  let found: number
  try {
    found = (await leader.findTimestamp(timeMs, 0))?.offset ?? -1
  } catch {
    world.counts.failedReads++
    return false
  }
  if (partition.leader !== broker) return true
  world.counts.lookups++
  const after = { start: leader.log.logStart, end: leader.offsets.highWatermark }
  // Where the log starts and ends may have moved meanwhile: either answer is right.
  const answers = [before, after].map(({ start, end }) => truth.find(timeMs, start, end))
  // A new leader may serve deleted offsets until it reads the log start from the archive.
  const isKnown = after.start >= (partition.watch.manifest?.logStart ?? 0)
  if (!answers.includes(found) && before.start === after.start && isKnown) {
    world.violate('INV-68', `time ${timeMs} is at ${answers.join(' or ')}, ${found} was told`)
  }
  return true
}
