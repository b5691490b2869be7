// The dates and times of Kafka Connect and Debezium. Converters store them as plain counts and
// texts, and put the name of the type beside them.
import { DATE_INFINITY, TIMESTAMP_INFINITY, type TimeUnit } from '../shape.ts'
import { Odd, type Meaning } from './meaning.ts'
import { timeValue } from './times.ts'

/** The name of a decimal with a fixed scale. Its value is the unscaled number in bytes. */
export const CONNECT_DECIMAL = 'org.apache.kafka.connect.data.Decimal'
/** The name of Debezium's record of `scale` and `value`. */
export const VARIABLE_DECIMAL = 'io.debezium.data.VariableScaleDecimal'

/** The signs of PostgreSQL's infinite dates, which overflow on their way to Debezium's 32 bits. */
const ENDLESS_DAYS = new Map([
  [-2_147_472_692, 1],
  [-622_191_234, 1],
  [-622_191_233, 1],
  [-2_147_472_691, -1],
  [-625_821_272, -1],
])
/** The signs of infinite timestamps in any unit: the JDBC driver's, and the ends of 64 bits. */
const ENDLESS_COUNTS = new Map([
  [9_223_372_036_825_200_000n, 1n],
  [2n ** 63n - 1n, 1n],
  [-9_223_372_036_832_400_000n, -1n],
  [-(2n ** 63n), -1n],
])
const FAR = 9_000_000_000_000_000_000n

const DATE: Meaning = {
  shape: { kind: 'date' },
  convert(count: number | bigint) {
    const days = Number(count)
    if (days !== (days | 0)) return new Odd()
    const sign = ENDLESS_DAYS.get(days)
    return sign === undefined ? days : sign * DATE_INFINITY
  },
}

const time = (unit: TimeUnit): Meaning => ({
  shape: { kind: 'time', unit },
  convert: (count: number | bigint) =>
    unit === 'ms' && (count > FAR / 1000n || count < -FAR / 1000n) ? new Odd() : BigInt(count),
})

const micros = (count: bigint): bigint | Odd =>
  BigInt.asIntN(64, count) === count ? count : new Odd()

const timestamp = (unit: TimeUnit, isUtc: boolean): Meaning => ({
  shape: { kind: 'timestamp', unit: unit === 'ns' ? 'ns' : 'us', isUtc },
  convert(plain: number | bigint) {
    const count = BigInt(plain)
    const sign = count > FAR || count < -FAR ? ENDLESS_COUNTS.get(count) : undefined
    if (sign !== undefined) return sign * TIMESTAMP_INFINITY * (unit === 'ns' ? 1000n : 1n)
    return unit === 'ms' ? micros(count * 1000n) : count
  },
})

const isoTimestamp = (isUtc: boolean): Meaning => ({
  shape: { kind: 'timestamp', unit: 'us', isUtc },
  convert(text: string) {
    if (text === 'infinity') return TIMESTAMP_INFINITY
    if (text === '-infinity') return -TIMESTAMP_INFINITY
    const nanos = timeValue({ kind: 'timestamp', unit: 'ns', isUtc: true }, text)
    if (nanos === null) return new Odd(null, text.isWellFormed() ? text : undefined)
    const rest = ((nanos % 1000n) + 1000n) % 1000n
    const count = micros((nanos - rest) / 1000n)
    if (count instanceof Odd) return new Odd(null, text)
    return rest === 0n ? count : new Odd(count, text)
  },
})

const COUNTS = new Map<unknown, Meaning>([
  ['org.apache.kafka.connect.data.Date', DATE],
  ['org.apache.kafka.connect.data.Time', time('ms')],
  ['org.apache.kafka.connect.data.Timestamp', timestamp('ms', true)],
  ['io.debezium.time.Date', DATE],
  ['io.debezium.time.Time', time('ms')],
  ['io.debezium.time.MicroTime', time('us')],
  ['io.debezium.time.NanoTime', time('ns')],
  ['io.debezium.time.Timestamp', timestamp('ms', false)],
  ['io.debezium.time.MicroTimestamp', timestamp('us', false)],
  ['io.debezium.time.NanoTimestamp', timestamp('ns', false)],
])

const TEXTS = new Map<unknown, Meaning>([
  ['io.debezium.time.ZonedTimestamp', isoTimestamp(true)],
  ['io.debezium.time.IsoTimestamp', isoTimestamp(false)],
  [
    'io.debezium.time.IsoDate',
    {
      shape: { kind: 'date' },
      convert(text: string) {
        const days = timeValue({ kind: 'date' }, text.replace(/Z$/, ''))
        return days === null ? new Odd() : DATE.convert(days as never)
      },
    },
  ],
  [
    'io.debezium.time.IsoTime',
    {
      shape: { kind: 'time', unit: 'ns' },
      convert: (text: string) =>
        timeValue({ kind: 'time', unit: 'ns' }, text.replace(/Z$/, '')) ?? new Odd(),
    },
  ],
])

/** Returns the meaning of an integer of at most 64 bits that has this name. */
export const countMeaning = (name: unknown): Meaning | undefined => COUNTS.get(name)

/** Returns the meaning of a string that has this name. */
export const textMeaning = (name: unknown): Meaning | undefined => TEXTS.get(name)
