// Logs one line per event to standard error, using pino. The default format is text on a terminal
// and JSON otherwise. Output is buffered up to a limit, and further lines are dropped and counted,
// so a slow log collector cannot block the broker.
import { isatty } from 'node:tty'
import { pino } from 'pino'
import type { DestinationStream, Level } from 'pino'
import type { LogLevels, LogThreshold } from '../ports/telemetry.ts'
import { LOG_THRESHOLDS, ROOT_LOGGER } from '../ports/telemetry.ts'
import { loggable, loggableText } from './metrics/log-fields.ts'

/** The minimum severity to log. */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'silent'

/** Where and how events are logged. */
export interface LoggerOptions {
  readonly level: LogLevel
  /** Fields added to every line, such as the node id. */
  readonly base?: Readonly<Record<string, string | number>>
  /** `auto`, the default, is `text` when standard error is a terminal. */
  readonly format?: 'auto' | 'json' | 'text'
  /** Receives each line instead of standard error. */
  readonly write?: (line: string) => void
}

/** A structured event logger. */
export interface Logger {
  /** Logs one event. Secrets are redacted and large fields are truncated. */
  log(
    level: Exclude<LogLevel, 'silent'>,
    event: string,
    fields?: Readonly<Record<string, unknown>>,
  ): void
  readonly levels: LogLevels
  /** The number of lines dropped because standard error was blocked or closed. */
  readonly dropped: number
  /** Synchronously writes all buffered lines. */
  flush(): void
}

/** The output buffer limit. Lines beyond it are dropped. */
const BUFFERED_BYTES_MAX = 1024 * 1024

/** Keys that every line has. */
const RESERVED = new Set(['level', 'time', 'event'])

/** Further events follow the root logger. */
const LOGGERS_MAX = 1000

class Levels implements LogLevels {
  #root: LogThreshold
  /** Logger names by event. */
  readonly #names = new Map<string, string>()
  readonly #overrides = new Map<string, LogThreshold>()

  constructor(root: LogThreshold) {
    this.#root = root
  }

  admits(level: LogThreshold, event: string): boolean {
    if (!this.#names.has(event) && this.#names.size < LOGGERS_MAX) {
      this.#names.set(event, loggableText(event).replaceAll(/\W+/g, '.'))
    }
    const threshold = this.#overrides.get(this.#names.get(event) ?? '') ?? this.#root
    return LOG_THRESHOLDS.indexOf(level) >= LOG_THRESHOLDS.indexOf(threshold)
  }

  all(): ReadonlyMap<string, LogThreshold> {
    const names = [ROOT_LOGGER, ...this.#names.values()].sort()
    return new Map(names.map((name) => [name, this.#overrides.get(name) ?? this.#root]))
  }

  set(logger: string, level: LogThreshold | null): void {
    if (level === null) this.#overrides.delete(logger)
    else if (logger === ROOT_LOGGER) this.#root = level
    else this.#overrides.set(logger, level)
  }
}

/** Creates a logger. */
export function createLogger(options: LoggerOptions): Logger {
  const { format = 'auto' } = options
  const asText = format === 'text' || (format === 'auto' && isatty(2))
  const out = options.write === undefined ? standardError() : callbackOutput(options.write)
  const stream: DestinationStream = asText
    ? { write: (line) => out.stream.write(textLine(line)) }
    : out.stream
  const base = options.base ?? {}
  const levels = new Levels(options.level === 'silent' ? 'off' : options.level)
  const logger = pino(
    {
      level: 'debug',
      base: { ...base },
      messageKey: 'event',
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
      serializers: {},
    },
    stream,
  )
  return {
    levels,
    log: (level: Level, event, fields) => {
      if (!levels.admits(level, event)) return
      const clean = fields === undefined ? {} : loggable(fields)
      for (const key of Object.keys(clean)) {
        if (!RESERVED.has(key) && !Object.hasOwn(base, key)) continue
        clean[`${key}_`] = clean[key]
        delete clean[key]
      }
      logger[level](clean, loggableText(event))
    },
    get dropped() {
      return out.dropped()
    },
    flush: out.flush,
  }
}

interface Output {
  readonly stream: DestinationStream
  dropped(): number
  flush(): void
}

const callbackOutput = (write: (line: string) => void): Output => ({
  stream: { write },
  dropped: () => 0,
  flush: () => undefined,
})

function standardError(): Output {
  const stream = pino.destination({ dest: 2, sync: false, maxLength: BUFFERED_BYTES_MAX })
  let dropped = 0
  stream.on('drop', () => dropped++)
  // A closed pipe must not stop the process. Count the lost line instead.
  stream.on('error', () => dropped++)
  return {
    stream,
    dropped: () => dropped,
    flush: () => {
      stream.flushSync()
    },
  }
}

/** Formats a JSON log line as text: time, level, event, then name=value pairs. */
export function textLine(json: string): string {
  const fields = JSON.parse(json) as Record<string, unknown>
  const { level, time, event, ...rest } = fields
  const clock = String(time).slice(11, 23)
  const pairs = Object.entries(rest).map(
    ([name, value]) => `${quoteIfNeeded(name)}=${quoteIfNeeded(value)}`,
  )
  const tag = String(level).toUpperCase().padEnd(5)
  return `${[clock, tag, quoteIfNeeded(event, true), ...pairs].join(' ')}\n`
}

/** Quotes anything but a plain word, so that no control character reaches the terminal. */
function quoteIfNeeded(value: unknown, spaces = false): string {
  const plain = spaces ? /^[\w .:/@+-]+$/ : /^[\w.:/@+-]+$/
  if (typeof value === 'string' && plain.test(value)) return value
  return JSON.stringify(value).replace(
    /[\u007f-\u009f\u2028-\u202e\u2066-\u2069]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}
