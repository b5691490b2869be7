// Command-line options and JSON result shared by load.c and the TypeScript generator.
import { parseArgs } from 'node:util'

/** The workload type. See the opening comment of load.c. Only that generator has the last two. */
export type LoadMode = 'produce' | 'fetch' | 'random' | 'tail' | 'transact' | 'workload'

/** One run of a generator. Rates and counts are per second, times in seconds, sizes in bytes. */
export interface LoadOptions {
  readonly host: string
  readonly port: number
  readonly topic: string
  readonly partitions: number
  readonly connections: number
  /** Requests in flight on each connection. */
  readonly depth: number
  /** Records per batch, and bytes per record value. */
  readonly records: number
  readonly bytes: number
  /** A batch of `records` records to produce instead of random ones, or ''. */
  readonly batchFile: string
  readonly acks: number
  readonly seconds: number
  readonly warmup: number
  /** Total requests per second. 0 means unthrottled. */
  readonly rate: number
  readonly maxBytes: number
  readonly from: number
  readonly to: number
  readonly loop: boolean
  /** Only for `produce` with the native generator. */
  readonly tls: boolean
}

/** Defaults of both generators. */
export const LOAD_DEFAULTS: LoadOptions = {
  host: '127.0.0.1',
  port: 0,
  topic: 'bench',
  partitions: 1,
  connections: 1,
  depth: 8,
  records: 158,
  bytes: 100,
  batchFile: '',
  acks: -1,
  seconds: 5,
  warmup: 1,
  rate: 0,
  maxBytes: 8 * 1024 * 1024,
  from: 0,
  to: 0,
  loop: false,
  tls: false,
}

/** The JSON output of a generator. Fields that do not apply to the mode are omitted. */
export interface LoadResult {
  readonly op: LoadMode
  readonly client: 'native' | 'node'
  readonly seconds?: number
  readonly requests_per_s?: number
  readonly records_per_s?: number
  readonly mib_per_s?: number
  /** Total records read, and the next offset of connection 0. */
  readonly records?: number
  readonly next_offset?: number
  readonly delivered?: number
  readonly p50_us: number
  readonly p99_us: number
  readonly p999_us: number
  readonly max_us: number
  /** The generator's largest delay against its schedule, at a fixed rate. */
  readonly late_us?: number
  /** Cores that the generator used. */
  readonly client_cpu?: number
}

const TEXT = new Set<keyof LoadOptions>(['host', 'topic', 'batchFile'])
const NAMES = Object.keys(LOAD_DEFAULTS) as (keyof LoadOptions)[]

const flagOf = (name: string): string => name.replace(/[A-Z]/g, (c) => `-${c.toLowerCase()}`)

/** Formats `options` as command-line arguments. */
export function loadArgs(options: Partial<LoadOptions>): string[] {
  const words: string[] = []
  for (const name of NAMES) {
    const value = options[name]
    if (value === undefined || value === false) continue
    // Use `--flag=value`, because a value may begin with a dash.
    words.push(value === true ? `--${flagOf(name)}` : `--${flagOf(name)}=${String(value)}`)
  }
  return words
}

/** Parses generator arguments. Throws on an unknown flag or an invalid number. */
export function parseLoadArgs(words: readonly string[]): LoadOptions {
  const { values } = parseArgs({
    args: [...words],
    options: Object.fromEntries(
      NAMES.filter((name) => name !== 'tls').map((name) => [
        flagOf(name),
        { type: name === 'loop' ? 'boolean' : 'string' } as const,
      ]),
    ),
  })
  const read = NAMES.map((name) => {
    const value = values[flagOf(name)]
    if (value === undefined) return [name, LOAD_DEFAULTS[name]]
    if (name === 'loop' || TEXT.has(name)) return [name, value]
    if (!Number.isFinite(Number(value))) throw new Error(`--${flagOf(name)} takes a number`)
    return [name, Number(value)]
  })
  return Object.fromEntries(read) as LoadOptions
}
