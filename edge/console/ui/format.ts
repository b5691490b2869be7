// Formats numbers, sizes and times for people. An unknown value is a dash.

type Maybe = number | null | undefined

const UNKNOWN = '–'
const WHOLE = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 })
const SHORT = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 3 })
const DOLLARS = new Intl.NumberFormat('en-US', { style: 'currency', currency: 'USD' })

/** Units with the factor that leads to the next. */
type Units = readonly (readonly [string, number])[]
const COUNTS: Units = ['', 'k', 'M', 'B', 'T'].map((unit) => [unit, 1000])
const SIZES: Units = [' B', ' KiB', ' MiB', ' GiB', ' TiB', ' PiB'].map((unit) => [unit, 1024])
const TIMES: Units = [
  [' ms', 1000],
  [' s', 60],
  [' min', 60],
  [' h', 24],
  [' d', Infinity],
]

const known =
  (format: (value: number) => string) =>
  (value: Maybe): string =>
    typeof value === 'number' && Number.isFinite(value) ? format(value) : UNKNOWN

function scaled(value: number, units: Units): string {
  for (const [index, [unit, factor]] of units.entries()) {
    const isLast = index === units.length - 1
    if (isLast || Math.abs(Number(value.toPrecision(3))) < Math.min(factor, 1000)) {
      return SHORT.format(Math.round(value * 100) / 100) + unit
    }
    value /= factor
  }
  return UNKNOWN
}

/** `1,234,567` */
export const formatNumber = known((value) => WHOLE.format(value))
/** `1.23M` */
export const formatCompact = known((value) => scaled(value, COUNTS))
/** `1.18 MiB` */
export const formatBytes = known((bytes) => scaled(bytes, SIZES))
/** `1.23k/s` */
export const formatRate = known((perSecond) => `${scaled(perSecond, COUNTS)}/s`)
/** `1.18 MiB/s` */
export const formatByteRate = known((perSecond) => `${scaled(perSecond, SIZES)}/s`)
/** `2.5 ms`, `7 d` */
export const formatDuration = known((ms) => scaled(ms, TIMES))
/** `42%` for 0.42. */
export const formatPercent = known((share) => `${WHOLE.format(share * 100)}%`)
/** `$1.20`, or `< $0.01`. */
export const formatDollars = known((usd) =>
  usd > 0 && usd < 0.005 ? '< $0.01' : DOLLARS.format(usd),
)

/** `2026-01-06 13:30:00` in local time. */
export function formatTime(unixMs: Maybe, { millis = false } = {}): string {
  const offsetMs = new Date(unixMs ?? NaN).getTimezoneOffset() * 60_000
  const local = new Date((unixMs ?? NaN) - offsetMs)
  if (Number.isNaN(local.getTime())) return UNKNOWN
  return local
    .toISOString()
    .replace('T', ' ')
    .slice(0, millis ? -1 : -5)
}

/** `5 min ago`, `in 2 h` */
export function formatAgo(unixMs: Maybe, nowMs = Date.now()): string {
  return known((thenMs) => {
    const ms = Math.abs(nowMs - thenMs)
    if (ms < 2000) return 'just now'
    const span = formatDuration(ms).replace(/\.\d+/, '')
    return thenMs < nowMs ? `${span} ago` : `in ${span}`
  })(unixMs)
}

/** `1 topic`, `1,200 topics` */
export const plural = (count: number, one: string, many = `${one}s`): string =>
  `${formatNumber(count)} ${count === 1 ? one : many}`

/** Truncates text to at most `lengthMax` characters and an ellipsis. */
export const cut = (text: string, lengthMax = 200): string =>
  text.length <= lengthMax ? text : `${text.slice(0, lengthMax).replace(/[\ud800-\udbff]$/, '')}…`
