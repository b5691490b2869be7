// Assigns records to partitions. Keyed records use the Java client's murmur2 hash, so both map a
// key to the same partition. Records without a key stick to one partition until its batch is full
// (KIP-480).

/** Chooses among `count` partitions. */
export class Partitioner {
  readonly #count: number
  #sticky = 0

  constructor(count: number) {
    this.#count = count
  }

  /** Returns the partition for a record with this key. */
  choose(key: Uint8Array | null): number {
    if (key === null) return this.#sticky
    return (murmur2(key) & 0x7fffffff) % this.#count
  }

  /** Reports a full batch. If `partition` is the sticky partition, the next one takes over. */
  onBatchFull(partition: number): void {
    if (partition === this.#sticky) this.#sticky = (this.#sticky + 1) % this.#count
  }
}

const SEED = 0x9747b28c
const MIX = 0x5bd1e995

/** MurmurHash2, 32 bits, with Kafka's seed. */
export function murmur2(bytes: Uint8Array): number {
  const length = bytes.length
  let hash = SEED ^ length
  const whole = length - (length % 4)
  for (let at = 0; at < whole; at += 4) {
    let word = wordAt(bytes, at, 4)
    word = Math.imul(word, MIX)
    word ^= word >>> 24
    hash = Math.imul(hash, MIX) ^ Math.imul(word, MIX)
  }
  if (length > whole) hash = Math.imul(hash ^ wordAt(bytes, whole, length - whole), MIX)
  hash = Math.imul(hash ^ (hash >>> 13), MIX)
  return hash ^ (hash >>> 15)
}

function wordAt(bytes: Uint8Array, at: number, count: number): number {
  let word = 0
  for (let i = 0; i < count; i++) word |= (bytes[at + i] as number) << (8 * i)
  return word
}
