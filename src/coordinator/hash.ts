// Maps a key, such as a group id, to its coordinator's partition. The hash is the same as Kafka's,
// so all brokers and tools agree on the partition.

/** Java's `String.hashCode` over UTF-16 code units, as a signed 32-bit number. */
export function javaHash(text: string): number {
  let hash = 0
  for (let i = 0; i < text.length; i++) hash = (Math.imul(hash, 31) + text.charCodeAt(i)) | 0
  return hash
}

/**
 * Returns the key's partition in [0, partitions). Like Kafka's `Utils.abs`, it maps the hash -2³¹
 * to 0, because that value has no 32-bit absolute value.
 */
export function partitionFor(key: string, partitions: number): number {
  const hash = javaHash(key)
  return hash === -0x80000000 ? 0 : Math.abs(hash) % partitions
}
