// The parts of Protocol Buffers and MessagePack that a validating Terraform provider needs.
// Terraform is the only sender, so the decoders assume valid input.

function varint(value: number): number[] {
  return value < 128 ? [value] : [(value & 127) | 128, ...varint(value >>> 7)]
}

/** Encodes a field: a number, a string, or a message of encoded fields. */
export function field(id: number, value: number | string | readonly Uint8Array[]): Uint8Array {
  if (typeof value === 'number') return Uint8Array.of(id << 3, ...varint(value))
  const bytes = typeof value === 'string' ? Buffer.from(value) : Buffer.concat(value)
  return Buffer.concat([Uint8Array.of((id << 3) | 2, ...varint(bytes.length)), bytes])
}

/** Returns field `id` of a message whose fields are all length-delimited. */
export function readField(message: Buffer, id: number): Buffer {
  let [at, length] = [0, 0]
  do length |= (message.readUInt8(++at) & 127) << (7 * (at - 1))
  while (message.readUInt8(at) > 127)
  const rest = message.subarray(at + 1)
  if (message.readUInt8(0) >> 3 === id) return rest.subarray(0, length)
  return readField(rest.subarray(length), id)
}

/** Decodes a Terraform value. Unknown values, which are extensions, become undefined. */
export function unpack(bytes: Buffer): unknown {
  let at = 0
  const take = (length: number): Buffer => bytes.subarray(at, (at += length))
  const unsigned = (length: number): number => parseInt(take(length).toString('hex'), 16)
  const map = (length: number): unknown =>
    Object.fromEntries(Array.from({ length }, () => [String(next()), next()] as const))

  // A value of dynamic type is a pair, whose first item is the type in binary.
  function list(length: number): unknown {
    const items = Array.from({ length }, next)
    return items[0] instanceof Buffer ? items[1] : items
  }

  function next(): unknown {
    const tag = unsigned(1)
    if (tag < 0x80) return tag
    if (tag < 0x90) return map(tag - 0x80)
    if (tag < 0xa0) return list(tag - 0x90)
    if (tag < 0xc0) return take(tag - 0xa0).toString()
    if (tag === 0xc0) return null
    if (tag < 0xc4) return tag === 0xc3
    if (tag < 0xc7) return take(unsigned(1 << (tag - 0xc4)))
    if (tag < 0xca) return void take(unsigned(1 << (tag - 0xc7)) + 1)
    if (tag < 0xcc) return tag === 0xca ? take(4).readFloatBE() : take(8).readDoubleBE()
    if (tag < 0xd0) return unsigned(1 << (tag - 0xcc))
    if (tag < 0xd3) return take(1 << (tag - 0xd0)).readIntBE(0, 1 << (tag - 0xd0))
    if (tag === 0xd3) return Number(take(8).readBigInt64BE())
    if (tag < 0xd9) return void take((1 << (tag - 0xd4)) + 1)
    if (tag < 0xdc) return take(unsigned(1 << (tag - 0xd9))).toString()
    if (tag < 0xde) return list(unsigned(2 << (tag - 0xdc)))
    if (tag < 0xe0) return map(unsigned(2 << (tag - 0xde)))
    return tag - 0x100
  }
  return next()
}
