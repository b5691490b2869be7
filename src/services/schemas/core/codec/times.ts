// Converts dates, times and timestamps to and from the text of RFC 3339, to the nanosecond.
// JavaScript's dates stop at milliseconds. The calendar is the proleptic Gregorian one.
import { daysOf } from '../../../../base/calendar.ts'
import type { Shape } from '../shape.ts'

/** The shapes that count days or fractions of a second. */
export type TimeShape = Extract<Shape, { kind: 'date' | 'time' | 'timestamp' }>

const DIGITS = { ms: 3, us: 6, ns: 9 }
const DAY_SECONDS = 86_400n
const DATE = /^(\d{4}|[+-]\d{4,9})-(\d\d)-(\d\d)$/
const TIME = /^([01]\d|2[0-3]|24(?=:00:00(?:\.0+)?$)):([0-5]\d):([0-5]\d)(?:\.(\d{1,9}))?$/
/** Old local times are seconds away from UTC. */
const TIMESTAMP =
  /^([\d+-]{10,16})[Tt ]([\d:.]{8,18})(?:([Zz])|([+-])([01]\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?)?$/

const pad = (value: number | bigint, length = 2): string => String(value).padStart(length, '0')

function dateText(days: number): string | null {
  if (days < daysOf(0, 1, 1) || days > daysOf(9999, 12, 31)) return null
  let year = Math.floor(days / 365.2425) + 1971
  while (daysOf(year, 1, 1) > days) year--
  let month = 12
  while (daysOf(year, month, 1) > days) month--
  return `${pad(year, 4)}-${pad(month)}-${pad(days - daysOf(year, month, 1) + 1)}`
}

/** Returns the text of a value, or null if it is outside a day or the years 0 to 9999. */
export function timeText(shape: TimeShape, value: number | bigint): string | null {
  if (shape.kind === 'date') return dateText(Number(value))
  const second = 10n ** BigInt(DIGITS[shape.unit])
  const day = DAY_SECONDS * second
  const rest = ((BigInt(value) % day) + day) % day
  const seconds = Number(rest / second)
  const time =
    `${pad(Math.floor(seconds / 3600))}:${pad(Math.floor(seconds / 60) % 60)}:` +
    `${pad(seconds % 60)}.${pad(rest % second, DIGITS[shape.unit]).replace(/(?<=.)(000)+$/, '')}`
  if (shape.kind === 'time') return rest === value ? time : null
  const date = dateText(Number((BigInt(value) - rest) / day))
  return date === null ? null : `${date}T${time}${shape.isUtc ? 'Z' : ''}`
}

/** Parses a text. Returns null if it is malformed, or finer than the shape's unit. */
export function timeValue(shape: TimeShape, text: string): bigint | null {
  if (shape.kind === 'date') {
    const [year = NaN, month = NaN, day = NaN] = DATE.exec(text)?.slice(1).map(Number) ?? []
    const days = daysOf(year, month, day)
    const next = month === 12 ? daysOf(year + 1, 1, 1) : daysOf(year, month + 1, 1)
    return month >= 1 && month <= 12 && day >= 1 && days < next ? BigInt(days) : null
  }
  const digits = DIGITS[shape.unit]
  const second = 10n ** BigInt(digits)
  if (shape.kind === 'time') {
    const [, hours, minutes, seconds, fraction = ''] = TIME.exec(text) ?? []
    if (hours === undefined || /[1-9]/.test(fraction.slice(digits))) return null
    const whole = Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds)
    return BigInt(whole) * second + BigInt(fraction.padEnd(digits, '0').slice(0, digits))
  }
  const [, date = '', time = '', utc, sign, hours = 0, minutes = 0, seconds = 0] =
    TIMESTAMP.exec(text) ?? []
  const days = timeValue({ kind: 'date' }, date)
  const units = timeValue({ kind: 'time', unit: shape.unit }, time)
  if (days === null || units === null || shape.isUtc !== ((utc ?? sign) !== undefined)) return null
  const offset = Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds)
  const ahead = BigInt(sign === '-' ? -offset : offset)
  return (days * DAY_SECONDS - ahead) * second + units
}
