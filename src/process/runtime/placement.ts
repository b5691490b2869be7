// Finds out whether a key of a table can lie in two partitions. Offsets then give its rows no
// order, and an older row can replace a newer one.
//
// If one partitioner explains the place of every row, each key has one partition. A task therefore
// keeps no keys, but only the partitioners that fit all its rows. control/report.ts combines them.
import { murmur2 } from '../../client/producer/partitioner.ts'
import type { Page } from './batches.ts'
import type { TopicLayout } from './layout.ts'

/** A bit for each partitioner that fits the rows, and the topic as it was at the first row. */
export type Placement = [fits: number, topicId: string, partitions: number]

function crc32(bytes: Uint8Array): number {
  let crc = -1
  for (const byte of bytes) {
    crc ^= byte
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (0xedb88320 & -(crc & 1))
  }
  return ~crc >>> 0
}

const fnv1a = (bytes: Uint8Array): number =>
  bytes.reduce((hash, byte) => Math.imul(hash ^ byte, 0x1000193), 0x811c9dc5 | 0)

/** The hashes of the default partitioners of the Java client, librdkafka and Sarama. */
const HASHES: readonly (typeof crc32)[] = [
  (key) => murmur2(key) & 0x7fffffff,
  crc32,
  (key) => Math.abs(fnv1a(key)),
]

/** Returns the function that takes a table's pages. It keeps the result in `all`, by label. */
export function placementCheck(
  all: Record<string, Placement>,
  { name, id, partitions }: TopicLayout,
): (page: Page) => void {
  const label = `table(${name})`
  const known = all[label]
  if (known?.[1] !== id) delete all[label]
  // A row from before the growth may still be under way.
  else if (known[2] !== partitions) known[0] = 0
  return (page) => {
    let placement = all[label]
    while (page.next()) {
      const key = page.fieldView(0)
      if (key === null) continue
      placement ??= all[label] = [2 ** HASHES.length - 1, id, partitions]
      // All partitioners fit a single partition.
      if (partitions === 1) return
      let bit = 1
      for (const hash of HASHES) {
        if (placement[0] & bit && hash(key) % partitions !== page.partition) placement[0] ^= bit
        bit *= 2
      }
    }
  }
}
