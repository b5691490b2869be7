// Builds a WebAssembly module from expressions (WebAssembly Core 2.0, section 5), so that the block
// decoders stay readable source and need no build step. It knows 32-bit integers, one memory and a
// 16-byte copy. Comparisons are unsigned. The runtime validates the result.

/** The parts of the WebAssembly global that are used here. The Node types lack it. */
declare const WebAssembly: {
  readonly validate: (bytes: Uint8Array) => boolean
  readonly Module: new (bytes: Uint8Array) => object
  readonly Instance: new (module: object) => { readonly exports: Record<string, unknown> }
}

/** Instructions, or an integer constant. */
export type Code = readonly number[] | number
/** A parameter or local variable. As code, it reads the variable. */
export type Variable = readonly [number, number]
/** A function of four parameters. Its body gets them first, and then four local variables. */
export type Body = (...variables: [Variable, Variable, Variable, Variable, ...Locals]) => Code[]
type Locals = [Variable, Variable, Variable, Variable]
/** The functions of a module, and their memory. */
export type Assembled<Name extends string> = { readonly memory: Uint8Array } & Readonly<
  Record<Name, (a: number, b: number, c: number, d: number) => number>
>

const I32 = 0x7f
const VOID = 0x40
const END = 0x0b
const PAGE_BYTES = 65_536

/** LEB128. This signed form is also a valid unsigned one. */
const varint = (value: number): number[] =>
  value >= -64 && value < 64 ? [value & 0x7f] : [(value & 0x7f) | 0x80, ...varint(value >> 7)]
const flat = (parts: readonly Code[]): number[] =>
  parts.flatMap((part) => (typeof part === 'number' ? [0x41, ...varint(part)] : part))
const sized = (bytes: readonly number[]): number[] => [...varint(bytes.length), ...bytes]
const vector = (items: readonly number[][]): number[] => [...varint(items.length), ...items.flat()]

type Operator = (...operands: Code[]) => Code
type Binary = 'add' | 'sub' | 'and' | 'or' | 'shl' | 'shr' | 'eq' | 'lt' | 'gt' | 'ge'
const operator =
  (...instruction: number[]): Operator =>
  (...operands) => [...flat(operands), ...instruction]

/** Instructions that follow their operands. Memory is little-endian and need not be aligned. */
export const ops: Record<Binary | 'load8' | 'load16' | 'load32' | 'store8' | 'exit', Operator> = {
  add: operator(0x6a),
  sub: operator(0x6b),
  and: operator(0x71),
  or: operator(0x72),
  shl: operator(0x74),
  shr: operator(0x76),
  eq: operator(0x46),
  lt: operator(0x49),
  gt: operator(0x4b),
  ge: operator(0x4f),
  load8: operator(0x2d, 0, 0),
  load16: operator(0x2f, 0, 0),
  load32: operator(0x28, 0, 0),
  store8: operator(0x3a, 0, 0),
  exit: operator(0x0f),
}

/** Assigns a variable. */
export const set = ([, index]: Variable, value: Code): Code => operator(0x21, index)(value)

/** Copies the 16 bytes at `from + offset` to `to + offset`. The offset is below 128. */
export const copy16 = (to: Code, from: Code, offset: number): Code =>
  operator(0xfd, 0x00, 0, offset, 0xfd, 0x0b, 0, offset)(to, from)

/** An if statement. */
export const when = (condition: Code, then: readonly Code[], other: readonly Code[] = []): Code =>
  flat([condition, [0x04, VOID], ...then, [0x05], ...other, [END]])

/** A do-while loop. */
export const repeat = (body: readonly Code[], condition: Code): Code =>
  flat([[0x03, VOID], ...body, condition, [0x0d, 0, END]])

/**
 * Compiles functions that share a memory of `memoryBytes`. Only touched pages become resident.
 * Returns null if the runtime lacks SIMD, as on a virtual machine without SSE4.1.
 */
export function assemble<Name extends string>(
  functions: Readonly<Record<Name, Body>>,
  memoryBytes: number,
): Assembled<Name> | null {
  const bodies = Object.values<Body>(functions)
  const nameOf = (name: string): number[] => sized([...new TextEncoder().encode(name)])
  const exported = Object.keys(functions).map((name, index) => [...nameOf(name), 0, index])
  const variables = Array.from({ length: 8 }, (_, index) => [0x20, index] as const)
  const section = (id: number, items: number[][]): number[] => [id, ...sized(vector(items))]
  const codeOf = (body: Body): number[] =>
    sized(flat([[1, 4, I32], ...body(...(variables as Parameters<Body>)), [END]]))
  // The header, then the sections of types, functions, memory, exports and code.
  const bytes = new Uint8Array([
    ...[0, 0x61, 0x73, 0x6d, 1, 0, 0, 0],
    ...section(1, [[0x60, 4, I32, I32, I32, I32, 1, I32]]),
    ...section(3, Array<number[]>(bodies.length).fill([0])),
    ...section(5, [[0, ...varint(memoryBytes / PAGE_BYTES)]]),
    ...section(7, [[...nameOf('memory'), 2, 0], ...exported]),
    ...section(10, bodies.map(codeOf)),
  ])
  if (!WebAssembly.validate(bytes)) return null
  const { exports } = new WebAssembly.Instance(new WebAssembly.Module(bytes))
  const memory = new Uint8Array((exports['memory'] as { buffer: ArrayBuffer }).buffer)
  return { ...exports, memory } as Assembled<Name>
}
