// Parsers for flag values. Each takes the text and the name of the flag. Invalid text throws a
// UsageError that shows the expected form.
import { redactName } from '../base/redact.ts'
import { UsageError } from '../base/errors.ts'
import { parseBytes } from '../base/units.ts'
import type { Position } from '../manage/client/records/offsets.ts'

/** Parses an integer in `[min, max]`. */
export function wholeNumber(
  text: string,
  name: string,
  range: { readonly min: number; readonly max: number },
): number {
  const value = Number(text)
  if (!/^\d+$/.test(text) || value < range.min || value > range.max) {
    const max = range.max === Number.MAX_SAFE_INTEGER ? '' : ` to ${String(range.max)}`
    throw new UsageError(
      `${name} takes a whole number from ${String(range.min)}${max}, not '${text}'`,
    )
  }
  return value
}

/** Parses `name=value`. The value may be empty or contain `=`. */
export function keyValue(
  text: string,
  name: string,
  example = 'retention.ms=60000',
): readonly [string, string] {
  const at = text.indexOf('=')
  if (at < 1)
    throw new UsageError(`${name} takes key=value such as ${example}, not '${redactName(text)}'`)
  return [text.slice(0, at), text.slice(at + 1)]
}

const UNIT_MS: Readonly<Record<string, number>> = {
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
}

/**
 * Parses `start`, `end`, an offset, an ISO 8601 time (`2026-01-31T12:00:00Z`), or a relative time
 * (`-15m`, with unit s, m, h or d).
 */
export function position(text: string, name: string, nowMs: number): Position {
  if (text === 'start' || text === 'end') return { kind: text }
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text))) {
    return { kind: 'offset', offset: Number(text) }
  }
  const ago = /^-(\d+)([smhd])$/.exec(text)
  const unit = UNIT_MS[ago?.[2] ?? '']
  if (ago !== null && unit !== undefined) {
    return { kind: 'time', timeMs: nowMs - Number(ago[1]) * unit }
  }
  const timeMs = parseTime(text)
  if (!Number.isNaN(timeMs)) return { kind: 'time', timeMs }
  const examples = 'start, end, an offset, a time such as 2026-01-31T12:00:00Z, or -15m'
  throw new UsageError(`${name} takes ${examples}; not '${text}'`)
}

/** Parses an ISO 8601 time, whose zone may lack the minutes. Returns NaN for any other text. */
export function parseTime(text: string): number {
  const [date = '', day] = /^\d{4}-\d\d-(\d\d)/.exec(text) ?? []
  // Date.parse reads February 30 as a day in March.
  if (new Date(date).getUTCDate() !== Number(day)) return Number.NaN
  return Date.parse(text.replace(/:[\d.]+[+-]\d\d$/, '$&:00'))
}

/** Parses one of a fixed set of words. */
export function oneOf<const Word extends string>(
  words: readonly Word[],
  text: string,
  name: string,
): Word {
  const found = words.find((word) => word === text)
  if (found === undefined) throw new UsageError(`${name} takes ${words.join(', ')}; not '${text}'`)
  return found
}

/** Like `parseBytes`, but throws a UsageError that names the flag. */
export function byteCount(text: string, name: string): number {
  const bytes = parseBytes(text)
  if (bytes !== null) return bytes
  throw new UsageError(`${name} takes a number of bytes such as 10MB or 1GiB, not '${text}'`)
}

/** Parses a duration such as `90s`, `15m`, `12h`, `30d` or `1y` into milliseconds. */
export function duration(text: string, name: string): number {
  const match = /^(\d+(?:\.\d+)?)(s|m|h|d|y)$/.exec(text)
  const unit = match?.[2] ?? ''
  const unitMs = unit === 'y' ? 365 * 86_400_000 : UNIT_MS[unit]
  if (match === null || unitMs === undefined) {
    throw new UsageError(`${name} takes a duration such as 12h, 30d or 1y, not '${text}'`)
  }
  return Number(match[1]) * unitMs
}
