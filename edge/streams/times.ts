// Parses `Stream-TTL` (seconds) and `Stream-Expires-At` (RFC 3339). It avoids `Date.parse`, which
// accepts other formats and differs between runtimes.

const TTL = /^(?:0|[1-9]\d{0,11})$/
const TIME =
  /^(\d{4})-(\d\d)-(\d\d)[Tt ](\d\d):(\d\d):(\d\d)(?:\.(\d+))?(?:[Zz]|([+-])(\d\d):(\d\d))$/
const DAY_MS = 86_400_000

/** Seconds in a `Stream-TTL`; null when it is not a plain number of up to twelve digits. */
export const ttlSeconds = (text: string): number | null => (TTL.test(text) ? Number(text) : null)

/** Days from 1970 to a date of the Gregorian calendar; months count from 1. */
function daysTo(year: number, month: number, day: number): number {
  // Years begin in March here, so that the leap day is their last.
  const y = month <= 2 ? year - 1 : year
  const era = Math.floor(y / 400)
  const yearOfEra = y - era * 400
  const dayOfYear = Math.floor((153 * ((month + 9) % 12) + 2) / 5) + day - 1
  const leaps = Math.floor(yearOfEra / 4) - Math.floor(yearOfEra / 100)
  return era * 146_097 + yearOfEra * 365 + leaps + dayOfYear - 719_468
}

const daysIn = (year: number, month: number): number =>
  month === 12 ? 31 : daysTo(year, month + 1, 1) - daysTo(year, month, 1)

/** Parses an RFC 3339 time to ms since 1970. Returns null if it is invalid. */
export function timeOf(text: string): number | null {
  const match = TIME.exec(text)
  if (match === null) return null
  const [year, month, day, hour, minute, second] = match.slice(1, 7).map(Number) as [
    number,
    number,
    number,
    number,
    number,
    number,
  ]
  if (month < 1 || month > 12 || day < 1 || day > daysIn(year, month)) return null
  if (hour > 23 || minute > 59 || second > 60) return null
  const [fraction = '', sign = '+', zoneHour = '0', zoneMinute = '0'] = match.slice(7)
  const zone = (Number(zoneHour) * 60 + Number(zoneMinute)) * (sign === '-' ? -1 : 1)
  const minutes = hour * 60 + minute - zone
  const millis = Number(fraction.slice(0, 3).padEnd(3, '0'))
  return daysTo(year, month, day) * DAY_MS + (minutes * 60 + second) * 1000 + millis
}
