// The decoders of an LZ4 block and of raw Snappy, as WebAssembly. base/codecs describes both
// formats and has the reference decoders. These make one pass and copy 32 bytes at a time.
//
// Each decodes memory[at, end) to memory[to, stop). It returns the end of its output, or -1 if the
// input is malformed or does not fit. It may read and write up to OVERRUN_BYTES past either range,
// but no such byte reaches the output. A zero byte must follow the input within 4 MiB of `at`, so
// that no length overflows.
import { copy16, ops, repeat, set, when } from './assembler.ts'
import type { Body, Code, Variable } from './assembler.ts'

const { add, sub, and, or, shl, shr, eq, lt, gt, ge, load8, load16, load32, store8, exit } = ops

/** The distance by which a decoder may pass the end of its input or output. */
export const OVERRUN_BYTES = 32

const failIf = (condition: Code): Code => when(condition, [exit(-1)])
const advance = (variable: Variable, by: Code): Code => set(variable, add(variable, by))

/** The statements that both formats share. They overwrite `i`. */
function copies(to: Variable, stop: Variable, start: Variable, length: Variable, i: Variable) {
  const wide = (from: Code): Code =>
    repeat(
      [copy16(add(to, i), add(from, i), 0), copy16(add(to, i), add(from, i), 16), advance(i, 32)],
      lt(i, length),
    )
  const narrow = (from: Code): Code =>
    repeat([store8(add(to, i), load8(add(from, i))), advance(i, 1)], lt(i, length))
  const output = (copy: Code): Code[] => [
    failIf(gt(length, sub(stop, to))),
    set(i, 0),
    copy,
    advance(to, length),
  ]
  return {
    literal: (at: Variable): Code[] => [...output(wide(at)), advance(at, length)],
    // A near match repeats bytes that the same copy writes.
    match: (distance: Variable): Code[] => [
      failIf(ge(sub(distance, 1), sub(to, start))),
      ...output(when(ge(distance, 16), [wide(sub(to, distance))], [narrow(sub(to, distance))])),
    ],
  }
}

/** Decodes an independent LZ4 block that is not empty. */
export const lz4Block: Body = (at, end, to, stop, start, length, word, i) => {
  const { literal, match } = copies(to, stop, start, length, i)
  const moreLength = when(eq(length, 15), [
    repeat([set(i, load8(at)), advance(length, i), advance(at, 1)], eq(i, 255)),
  ])
  const sequence = [
    set(word, load8(at)),
    advance(at, 1),
    set(length, shr(word, 4)),
    moreLength,
    failIf(gt(add(at, length), end)),
    ...literal(at),
    when(ge(add(at, 2), end), [failIf(lt(at, end)), exit(to)]),
    set(length, and(word, 15)),
    set(word, load16(at)),
    advance(at, 2),
    moreLength,
    advance(length, 4),
    ...match(word),
  ]
  return [set(start, to), repeat(sequence, lt(at, end)), -1]
}

/** Decodes the elements of raw Snappy, which follow its declared size. There is at least one. */
export const snappyBlock: Body = (at, end, to, stop, start, length, word, i) => {
  const { literal, match } = copies(to, stop, start, length, i)
  const literalElement = [
    when(ge(length, 60), [
      set(i, sub(length, 59)),
      set(length, and(load32(at), shr(-1, sub(32, shl(i, 3))))),
      advance(at, i),
    ]),
    failIf(or(gt(at, end), ge(length, sub(end, at)))),
    advance(length, 1),
    ...literal(at),
  ]
  const nearCopy = [
    set(word, or(shl(shr(length, 3), 8), load8(at))),
    set(length, add(and(length, 7), 3)),
    advance(at, 1),
  ]
  const farCopy = when(
    eq(word, 2),
    [set(word, load16(at)), advance(at, 2)],
    [set(word, load32(at)), advance(at, 4)],
  )
  const element = [
    set(word, load8(at)),
    advance(at, 1),
    set(length, shr(word, 2)),
    set(word, and(word, 3)),
    when(eq(word, 0), literalElement, [
      when(eq(word, 1), nearCopy, [farCopy]),
      advance(length, 1),
      ...match(word),
    ]),
  ]
  return [set(start, to), repeat(element, lt(at, end)), failIf(gt(at, end)), to]
}
