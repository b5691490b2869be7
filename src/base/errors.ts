// Error classes for expected failures. A `KafkaError` fails a whole request, whereas a
// per-partition failure is returned as a value with an error code. The kind of an `OperatingError`
// tells the caller how to react. Errors propagate to one of four boundaries: the connection, the
// supervisor, an adapter or main.

/** Classifies a failure by how the caller should react. */
export type OperatingErrorKind =
  | 'retry' // may succeed later, nothing was changed
  | 'fenced' // a newer owner has taken over: stop
  | 'corrupt' // stored data is damaged: quarantine, repair, never overwrite
  | 'closed' // the resource is closing or closed
  | 'refused' // the request is invalid or forbidden: report it, do not retry
  | 'full' // out of space: reject writes, keep serving reads
  | 'absent' // the resource does not exist
  | 'broken' // the device failed: its state is unknown, stop acknowledging

/** A failure of the environment. The message states the action, the cause and the value. */
export class OperatingError extends Error {
  override name = 'OperatingError'
  readonly kind: OperatingErrorKind
  /** The message without details of the individual operation, for deduplicating log lines. */
  readonly gist: string

  constructor(kind: OperatingErrorKind, message: string, cause?: unknown, gist: string = message) {
    super(message, cause === undefined ? undefined : { cause })
    this.kind = kind
    this.gist = gist
  }
}

/** The store has an object, but refuses to read it (`offline`) or to destroy it (`locked`). */
export class BarredError extends OperatingError {
  readonly bar: 'offline' | 'locked'
  /** The store that has refused. A reader of several stores sets it. */
  url?: string

  constructor(bar: BarredError['bar'], message: string, cause?: unknown, gist?: string) {
    super('refused', message, cause, gist)
    this.bar = bar
  }
}

/** Whether `error` says that an object is in an offline storage class. It is not damaged. */
export const isOffline = (error: unknown): error is BarredError =>
  error instanceof BarredError && error.bar === 'offline'

/** Whether `error` says that a lock or a hold of the store protects an object. */
export const isLocked = (error: unknown): error is BarredError =>
  error instanceof BarredError && error.bar === 'locked'

/** Malformed input from a peer or a file. */
export class FormatError extends Error {
  override name = 'FormatError'
}

/** Content that would exceed its reader's limit, for example when decompressed. */
export class TooLargeError extends FormatError {}

/** A request for an API, or a version of one, that this build does not serve. */
export class UnservedError extends FormatError {
  override name = 'UnservedError'
  readonly apiKey: number
  readonly apiVersion: number

  /** `api` is the API's name, or null if the key is unknown. */
  constructor(api: string | null, apiKey: number, apiVersion: number) {
    super(`${api ?? `The API with key ${apiKey}`}, version ${apiVersion}, is not served`)
    this.apiKey = apiKey
    this.apiVersion = apiVersion
  }
}

/** A request that fails as a whole with one of Kafka's error codes. */
export class KafkaError extends Error {
  override name = 'KafkaError'
  readonly code: number

  constructor(code: number, message: string) {
    super(message)
    this.code = code
  }
}

/** An invalid command line or configuration. The CLI prints the message and exits with code 2. */
export class UsageError extends Error {
  override name = 'UsageError'
}

/** Returns a caught value as an Error, wrapping it if necessary. */
export const asError = (caught: unknown): Error =>
  caught instanceof Error ? caught : new Error(String(caught))

/** Whether `error` is an OperatingError of kind `closed`. */
export const isClosed = (error: unknown): boolean =>
  error instanceof OperatingError && error.kind === 'closed'

/** Whether `error` indicates corrupt data, as opposed to an I/O error or a bug. */
export const isDamage = (error: unknown): error is Error =>
  error instanceof FormatError || (error instanceof OperatingError && error.kind === 'corrupt')
