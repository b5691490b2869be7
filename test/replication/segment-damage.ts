// Steps that write small segments, damage them and wait for their repair.
import assert from 'node:assert/strict'
import { must } from '../../src/base/assert.ts'
import type { PartitionLog } from '../../src/log/partition/partition-log.ts'
import { verifySegment } from '../../src/log/segment/segment-verify.ts'
import type { Damage } from '../../src/log/store/damage.ts'
import * as header from '../../src/record/header.ts'
import type { Scenario } from './scenario.ts'

/** A segment holds ten of the batches that `fill` writes, all in one index interval. */
export const settings = { 'log.segment.bytes': '11000' }

/** The size of each of those batches. */
export const BATCH_BYTES = 1070

/** The value of record `i`. */
export const valueOf = (i: number): string => `<${i}>`.padEnd(935, '.')

/** Writes one batch for each record in `[from, count)`. Returns all values below `count`. */
export async function fill(it: Scenario, count = 35, from = 0): Promise<string[]> {
  for (let i = from; i < count; i++) await it.produce(valueOf(i))
  await it.cluster.sleep(500)
  return Array.from({ length: count }, (_, i) => valueOf(i))
}

/** A broker's log. */
export const logOf = (it: Scenario, broker: number): PartitionLog =>
  must(it.replica(broker), 'It is open').log

/** The path of a broker's segment number `index`. */
export const pathOf = (it: Scenario, broker: number, index: number): string =>
  must(it.cluster.machine(broker).files.list(it.topic.topicId, /\.seg$/)[index], 'It exists')

/** The damage that a broker knows of. */
export const damageOf = (it: Scenario, broker: number): Damage[] =>
  logOf(it, broker).host.damage.list()

/** Flips a bit in byte `at` of the batch with offset `record`. Encryption shifts it a little. */
export function flip(it: Scenario, broker: number, record: number, at = 500): void {
  const path = pathOf(it, broker, Math.floor(record / 10))
  it.cluster.machine(broker).files.flip(path, (record % 10) * BATCH_BYTES + at)
}

/** Restarts brokers, which empties their caches, and damages their files meanwhile. */
export async function restart(it: Scenario, brokers: number[], damage: () => void): Promise<void> {
  const machines = brokers.map((id) => it.cluster.machine(id))
  await Promise.all(machines.map((machine) => machine.stop()))
  damage()
  await Promise.all(machines.map((machine) => machine.start()))
  await it.cluster.until(() => brokers.every((id) => it.replica(id) !== undefined))
}

/** Reads a broker's own log. Returns each batch's offset, or null if a read fails. */
export async function offsetsOn(it: Scenario, broker: number): Promise<number[] | null> {
  const { reader, log } = must(it.replica(broker), 'It is open')
  const offsets: number[] = []
  const limits = { end: log.nextOffset, maxBytes: 1, atLeastOne: true }
  try {
    for (let from = log.localStart; from < limits.end;) {
      const read = await reader.read(from, limits)
      const batch = Buffer.concat(read.parts)
      read.release()
      // A truncation has overtaken the reads.
      if (read.nextOffset <= from) return null
      if (header.recordCount(batch, 0) > 0) offsets.push(header.baseOffset(batch, 0))
      from = read.nextOffset
    }
  } catch {
    return null
  }
  return offsets
}

/** Reads until the broker has repaired all that the reads find, then verifies its files. */
export async function healed(it: Scenario, broker: number): Promise<number[] | null> {
  await it.cluster.until(
    async () => (await offsetsOn(it, broker)) !== null && damageOf(it, broker).length === 0,
  )
  const { segments, host } = logOf(it, broker)
  for (const { path } of segments.filter(({ sealed }) => sealed !== null)) {
    const file = await host.disk.open(path, { mode: 'read' })
    assert.deepEqual(await verifySegment(host.crypto, file), [])
    await file.close()
  }
  return offsetsOn(it, broker)
}

/** Asks for the preferred leader. */
export async function elect(it: Scenario): Promise<void> {
  const { controller } = must(it.cluster.running[0], 'A broker runs').broker.member
  await controller.electLeaders('preferred', [{ topic: it.topic.name, index: 0 }])
}

/** The numbers `[from, to)`. */
export const range = (to: number, from = 0): number[] =>
  Array.from({ length: to - from }, (_, i) => from + i)
