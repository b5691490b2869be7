// The lines of a search response. The handler and the console share these types.

/** A key, a value or a part of a header: text, bytes that are not UTF-8, or null. */
export type Bytes = string | null | { readonly base64: string }

/** A record with its partition, as in an export. */
export interface LogRecord {
  readonly partition: number
  readonly offset: number
  /** Unix time in ms, or -1. */
  readonly timestamp: number
  readonly key: Bytes
  readonly value: Bytes
  readonly headers: readonly (readonly [Bytes, Bytes])[]
  /** True if a search sent only the start of the key, the value or the headers. */
  readonly isCut?: boolean
}

/** The state of a search. The counts cover one response. */
export interface Progress {
  /** The value of `resume` that continues the search, or null once it is complete. */
  readonly next: string | null
  /** From 0 to 1. Every partition weighs the same. */
  readonly share: number
  readonly records: number
  /** The size of the searched batches, as they were read. */
  readonly bytes: number
  /** True if a partition ended with the archive, because no broker supplied the rest. */
  readonly isArchiveEnd: boolean
}

/** Offsets `[from, to)` that were not searched. */
export interface Skipped {
  readonly partition: number
  readonly from: number
  readonly to: number
  readonly reason: 'deleted' | 'unreadable'
}

/** One line. A response that does not close with `end` or `problem` was interrupted. */
export type SearchLine =
  | { readonly hit: LogRecord }
  | { readonly progress: Progress }
  | { readonly skipped: Skipped }
  | { readonly end: Progress }
  | {
      readonly problem: { readonly status: number; readonly title: string; readonly detail: string }
    }

/** Maximum concurrent searches of a gateway. */
export const SEARCHES_MAX = 8
/** The default and the maximum of `limit`. */
export const HITS = { usual: 100, max: 1_000 } as const
/** A hit has at most this many bytes of its key, of its value and of its headers. */
export const PREVIEW_BYTES = 4096
