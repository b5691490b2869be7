// Tests that groups map to the same partitions as in Kafka.
import { describe, expect, test } from 'vitest'
import { javaHash, partitionFor } from '../../../src/coordinator/hash.ts'

describe('partitionFor()', () => {
  // Hashes as Java's String.hashCode gives them, partitions as a broker of Apache Kafka chose them.
  test.each([
    ['', 0, 50, 0],
    ['hello', 99_162_322, 50, 22],
    ['billing', -109_829_509, 50, 9],
    ['billing', -109_829_509, 7, 6],
    ['ä😀', (228 * 31 + 0xd83d) * 31 + 0xde00, 50, 7],
    ['polygenelubricants', -2_147_483_648, 50, 0],
    ['polygenelubricants', -2_147_483_648, 7, 0],
  ])('takes the absolute value of the hash: %j is %i, of %i partition %i', (...row) => {
    const [groupId, hash, partitions, partition] = row
    expect(javaHash(groupId)).toBe(hash)
    expect(partitionFor(groupId, partitions)).toBe(partition)
  })
})
