// Computes the encoded sizes of record fields. A record starts with its own length, so both batch
// encoders need these sizes before they write it.

/** Returns the size of a nullable key or value, including its length prefix. */
export function fieldBytes(field: Uint8Array | null): number {
  return field === null ? 1 : varlongBytes(field.length) + field.length
}

/** Returns the size of a safe integer encoded as a zigzag varint. */
export function varlongBytes(value: number): number {
  let rest = value < 0 ? -value * 2 - 1 : value * 2
  let size = 1
  for (; rest >= 128; size++) rest = rest > 0x7fffffff ? Math.floor(rest / 128) : rest >>> 7
  return size
}
