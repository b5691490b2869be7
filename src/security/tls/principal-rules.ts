// Maps a certificate's subject to a user name by `ssl.principal.mapping.rules` (KIP-371). The first
// rule whose pattern matches the whole subject applies. Patterns are written for Java. Syntax that
// JavaScript would read differently is refused, because a misread rule could grant another name.
import { UsageError, asError } from '../../base/errors.ts'

/** Returns the user name for a subject, or null if the rules give none. */
export type PrincipalMapper = (subject: string) => string | null

const FIELD = String.raw`((?:[^\\/]|\\.)*)`
const NEXT_RULE = new RegExp(String.raw`^(?:DEFAULT|RULE:${FIELD}/${FIELD}/([LU]?))\s*(?:,|$)`)
/** The letter escapes that both languages have. */
const COMMON_ESCAPE = /^\\(?:[^A-Za-z]|[bBdDfknrsStuwWx])$/
const IGNORE_CASE = '(?i)'

function checkPortable(pattern: string): void {
  const escape = pattern.match(/\\x\{|\\./g)?.find((found) => !COMMON_ESCAPE.test(found))
  // Nested classes, intersections, and classes that begin with a bracket.
  const set = /\[[^\]]*(?:\[|&&)|\[\^?\]/.exec(pattern.replaceAll(/\\./g, '_'))?.[0]
  const found = escape ?? set
  if (found !== undefined) throw new UsageError(`Java's ${found} is not supported in ${pattern}`)
}

function compile(source: string, flags: string): RegExp {
  try {
    return new RegExp(source, flags)
  } catch (error) {
    throw new UsageError(asError(error).message)
  }
}

/** Expands `$1`, `${name}` and backslash escapes. A reference to a missing group stays literal. */
function expand(replacement: string, match: RegExpExecArray): string {
  const part = (whole: string, literal?: string, digits?: string, name?: string): string => {
    if (digits === undefined) return literal ?? match.groups?.[name ?? ''] ?? ''
    for (let length = digits.length; length > 0; length--) {
      const group = Number(digits.slice(0, length))
      if (group < match.length) return (match[group] ?? '') + digits.slice(length)
    }
    return whole
  }
  return replacement.replaceAll(/\\(.)|\$(\d+)|\$\{(\w+)\}/g, part)
}

function ruleOf(pattern: string, replacement: string, casing: string): PrincipalMapper {
  checkPortable(pattern)
  for (const [, name = ''] of replacement.matchAll(/(?<!\\)\$\{(\w+)\}/g)) {
    if (!pattern.includes(`(?<${name}>`)) throw new UsageError(`${pattern} has no group ${name}`)
  }
  const flags = pattern.startsWith(IGNORE_CASE) ? 'i' : ''
  const source = flags === '' ? pattern : pattern.slice(IGNORE_CASE.length)
  const anywhere = compile(source, `g${flags}`)
  const whole = compile(`^(?:${source})$`, flags)
  return (subject) => {
    if (!whole.test(subject)) return null
    // Kafka replaces every match. That differs from one whole match if the pattern has no anchors.
    let name = ''
    let at = 0
    for (const match of subject.matchAll(anywhere)) {
      name += subject.slice(at, match.index) + expand(replacement, match)
      at = match.index + match[0].length
    }
    name += subject.slice(at)
    if (casing === '') return name
    return casing === 'L' ? name.toLowerCase() : name.toUpperCase()
  }
}

/** Parses comma-separated rules. Throws UsageError. An empty name counts as no name. */
export function principalMapper(text: string): PrincipalMapper {
  const rules: PrincipalMapper[] = []
  const trimmed = (rest: string): string => rest.replace(/^[\s,]+/, '')
  for (let rest = trimmed(text); rest !== '';) {
    const [rule, pattern, replacement = '', casing = ''] = NEXT_RULE.exec(rest) ?? []
    if (rule === undefined) {
      throw new UsageError(`expected DEFAULT or RULE:PATTERN/REPLACEMENT/[L|U] at '${rest}'`)
    }
    rules.push(pattern === undefined ? (subject) => subject : ruleOf(pattern, replacement, casing))
    rest = trimmed(rest.slice(rule.length))
  }
  return (subject) => {
    for (const rule of rules) {
      const name = rule(subject)
      if (name !== null) return name === '' ? null : name
    }
    return null
  }
}
