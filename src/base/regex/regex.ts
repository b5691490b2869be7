// Matches regular expressions in linear time, for patterns and texts that clients supply.
// JavaScript's engine backtracks, so one match could block the broker for hours. This one tracks
// all states of a nondeterministic automaton at once (Thompson, 1968).
//
// The syntax is the common part of Java and RE2: classes, groups, alternatives, repetition, `^`,
// `$`, a leading `(?i)`, and the flags `i` and `s` of a group. Backreferences, lookaround and word
// boundaries are refused. search.ts runs the same automata on ECMAScript's syntax.
import { FormatError } from '../errors.ts'

const SOURCE_LENGTH_MAX = 1024
/** A match costs at most this many steps per character. */
const STATES_MAX = 4096
/** The caller of a search bounds its steps, so only memory limits the states. */
const SEARCH_STATES_MAX = 200_000
const COSTLY_STATES = 32

const CLASS = /\[\^?(?:\\.|[^\\\][])+\]/
const ESCAPE = /\\(?:[pP](?:\{\w+\}|[A-Z])|x[\da-fA-F]{2}|[dDsSwWfnrt]|[^a-zA-Z\d])/
const CHARACTER = new RegExp(`^(?:${CLASS.source}|${ESCAPE.source}|[^\\\\[()|*+?])`, 'su')
const GROUP = /^\((?:\?([is]*):|\?P?<\w+>|(?!\?))/
const REPETITION = /^(?:([*+?])|\{(\d+)(,?)(\d*)\})\??/

const ECMA_CHARACTER = new RegExp(
  /^\\(?:[pP]\{\w+=\w+\}|u[dD][89abAB]\w\w\\u[dD][c-fC-F]\w\w)|/.source +
    /^(?:\[(?:\\.|[^\\\]])*\]|\\(?:u[\da-fA-F]{4}|u\{[\da-fA-F]+\}|c[a-zA-Z]|[0bBv]))/.source +
    `|${CHARACTER.source}`,
  'su',
)
const LOOKAROUND = /^\(\?(<?)([=!])/

/** A lookaround. The automaton of a lookbehind reads backwards. */
export interface Lookaround {
  readonly start: State
  readonly isBehind: boolean
  readonly isNegated: boolean
}

/** A state consumes a character, tests its position, or only branches. The last has no `next`. */
export interface State {
  readonly condition: RegExp | '^' | '$' | '\\b' | '\\B' | Lookaround | null
  readonly next: State[]
}

/** Adds the states of a subexpression that continues at `next`, and returns its first state. */
type Fragment = (next: State) => State

class Compiler {
  #rest: string
  #stateCount = 0
  #flags: string
  readonly #isEcma: boolean
  #isBackwards = false

  constructor(source: string, isEcma: boolean) {
    this.#rest = source
    this.#isEcma = isEcma
    this.#flags = `${this.#take(isEcma ? /^\(\?(is?|si?)\)/ : /^\(\?(i)\)/)?.[1] ?? ''}u`
  }

  compile(end: State): State {
    const fragment = this.#alternatives()
    if (this.#rest !== '') throw new FormatError(`it cannot be read from '${this.#rest}' on`)
    return fragment(end)
  }

  #take(token: RegExp): RegExpExecArray | null {
    const found = token.exec(this.#rest)
    if (found !== null) this.#rest = this.#rest.slice(found[0].length)
    return found
  }

  #state(next: State[], condition: State['condition'] = null): State {
    const statesMax = this.#isEcma ? SEARCH_STATES_MAX : STATES_MAX
    if (++this.#stateCount > statesMax) throw new FormatError('it repeats too much')
    return { condition, next }
  }

  #alternatives(): Fragment {
    const branches: Fragment[][] = []
    do {
      const parts: Fragment[] = []
      for (let atom = this.#atom(); atom !== null; atom = this.#atom()) {
        parts.push(this.#repeated(atom))
      }
      branches.push(this.#isBackwards ? parts.reverse() : parts)
    } while (this.#take(/^\|/) !== null)
    return (next) =>
      this.#state(branches.map((parts) => parts.reduceRight((rest, part) => part(rest), next)))
  }

  #lookaround(isBehind: boolean, isNegated: boolean): Fragment {
    const outer = this.#isBackwards
    this.#isBackwards = isBehind
    const start = this.#alternatives()(this.#state([]))
    this.#isBackwards = outer
    if (this.#take(/^\)/) === null) throw new FormatError('a group is invalid or not closed')
    return (next) => this.#state([next], { start, isBehind, isNegated })
  }

  #atom(): Fragment | null {
    const look = this.#isEcma ? this.#take(LOOKAROUND) : null
    if (look !== null) return this.#lookaround(look[1] === '<', look[2] === '!')
    const group = this.#take(GROUP)
    if (group !== null) {
      const outer = this.#flags
      this.#flags = [...new Set(outer + (group[1] ?? ''))].join('')
      const inner = this.#alternatives()
      this.#flags = outer
      if (this.#take(/^\)/) === null) throw new FormatError('a group is invalid or not closed')
      return inner
    }
    const text = this.#take(this.#isEcma ? ECMA_CHARACTER : CHARACTER)?.[0]
    if (text === undefined) return null
    const isPosition = text === '^' || text === '$' || text === '\\b' || text === '\\B'
    const condition = isPosition ? text : this.#character(text)
    return (next) => this.#state([next], condition)
  }

  /** JavaScript's engine is safe for one character. It is stricter about escapes and brackets. */
  #character(text: string): RegExp {
    const braced = text.replaceAll(
      /\\(?:([pP])([A-Z])|.)/gsu,
      (all, kind?: string, name?: string) =>
        kind === undefined ? all : `\\${kind}{${name ?? ''}}`,
    )
    const source = braced.replaceAll(/\\([^a-zA-Z\d])|^([{}\]])$/gu, (_, escaped, bracket) => {
      return `\\u{${String(escaped ?? bracket)
        .codePointAt(0)
        ?.toString(16)}}`
    })
    try {
      return new RegExp(source, this.#flags)
    } catch {
      // Without the flag `u`, ECMAScript allows more, such as `[\w-.]`.
      if (this.#isEcma && isLegacyClass(text)) return new RegExp(text)
      throw new FormatError(`${text} is not a valid character class`)
    }
  }

  #repeated(atom: Fragment): Fragment {
    const found = this.#take(REPETITION)
    if (found === null) return atom
    const [, sign, from = sign === '+' ? '1' : '0', comma, to] = found
    const min = Number(from)
    const max = sign === '?' ? 1 : comma === '' ? min : to ? Number(to) : Infinity
    if (max < min) throw new FormatError(`the range ${found[0]} is empty`)
    return (next) => {
      let first = this.#state([next])
      if (max === Infinity) first.next.push(atom(first))
      else for (let count = min; count < max; count++) first = this.#state([atom(first), next])
      for (let count = 0; count < min; count++) first = atom(first)
      return first
    }
  }
}

function isLegacyClass(text: string): boolean {
  try {
    return new RegExp(text).source.startsWith('[') && !/\\[pP]/.test(text)
  } catch {
    return false
  }
}

/** Returns the first state of a pattern's automaton. Throws like `compileRegex`. */
export function automatonOf(source: string, end: State, isEcma: boolean): State {
  if (source.length > SOURCE_LENGTH_MAX * (isEcma ? 4 : 1)) {
    throw new FormatError(`it is longer than ${SOURCE_LENGTH_MAX * (isEcma ? 4 : 1)} characters`)
  }
  return new Compiler(source, isEcma).compile(end)
}

/** Adds the states that `states` reach without consuming a character. */
function expand(states: Set<State>, isStart: boolean, isEnd: boolean): Set<State> {
  for (const { condition, next } of states) {
    const passes = condition === null || (condition === '^' ? isStart : condition === '$' && isEnd)
    if (passes) for (const state of next) states.add(state)
  }
  return states
}

/**
 * Returns a function that tests whether a whole text matches. Throws FormatError with the reason
 * if the pattern is invalid, unsupported or too large.
 */
export function compileRegex(source: string): (text: string) => boolean {
  const matches = compileStepwise(source)
  return (text) => {
    const steps = matches(text)
    for (let step = steps.next(); ; step = steps.next()) if (step.done === true) return step.value
  }
}

/** Like `compileRegex`, but a match yields after each costly character, so that it can pause. */
export function compileStepwise(source: string): (text: string) => Generator<void, boolean> {
  const end: State = { condition: null, next: [] }
  const start = automatonOf(source, end, false)
  return function* (text) {
    let states = new Set([start])
    let isStart = true
    for (const character of text) {
      const reached = new Set<State>()
      for (const { condition, next } of expand(states, isStart, false)) {
        if (!(condition instanceof RegExp) || !condition.test(character)) continue
        for (const state of next) reached.add(state)
      }
      if (reached.size === 0) return false
      if (states.size > COSTLY_STATES) yield
      states = reached
      isStart = false
    }
    return expand(states, isStart, true).has(end)
  }
}
