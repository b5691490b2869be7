// The format of the audit log. An entry is one line of JSON whose last field is `hash`. The hash
// covers the bytes of the line before that field, which include the previous entry's hash. It is
// SHA-256, or HMAC-SHA-256 if the broker has a key. Files and the topic hold the same lines.
import { hex } from '../../base/bytes.ts'
import type { Hashing } from '../../ports/hashing.ts'
import type { Identity } from '../identity.ts'

/** The actions with which the log describes itself. */
export const LogAction = {
  START: 'AuditStart',
  STOP: 'AuditStop',
  /** `count` events were dropped. */
  LOSS: 'AuditLoss',
  /** Retention deletes the files with the first `count` entries of the chain. */
  PRUNE: 'AuditPrune',
} as const

/** No entry is longer. The limits of audit-queue.ts guarantee it. */
export const LINE_BYTES_MAX = 65_536

/** The content of an entry. */
export interface Statement extends Identity {
  /** Unix milliseconds. */
  readonly timeMs: number
  readonly action: string
  readonly resource: string | null
  readonly outcome: 'allowed' | 'refused'
  readonly detail: string
  /** The number of equal events that the entry stands for. */
  readonly count: number
}

/** Identifies an entry and, through its hash, all entries before it. */
export interface Head {
  /** A random id. Each data directory has one chain. */
  readonly chain: string
  /** Counts from 0. An empty chain has -1 and an empty hash. */
  readonly seq: number
  readonly hash: string
}

/** One entry of the log. */
export interface Entry extends Statement, Head {
  readonly broker: number
  readonly keyed: boolean
  readonly prev: string
}

/** The hash functions of a chain. */
export type ChainHashing = Pick<Hashing, 'hash' | 'hmac'>

/** The broker that extends a chain. */
export interface Signer {
  readonly hashing: ChainHashing
  readonly broker: number
  readonly key: Uint8Array | null
}

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const NEWLINE = 10
const ending = (hash: string): string => `,"hash":"${hash}"}`
const ENDING_BYTES = ending('').length + 64

const digest = (hashing: ChainHashing, key: Uint8Array | null, bytes: Uint8Array): string =>
  hex(key === null ? hashing.hash('sha256', bytes) : hashing.hmac('sha256', key, bytes))

/** Returns the bytes of a key without the white space around it. */
export const keyOf = (text: string): Uint8Array => encoder.encode(text.trim())

/** Formats a head as `stratalog audit verify --expect` takes it. */
export const headText = ({ chain, seq, hash }: Head): string => `${chain}:${seq}:${hash}`

/** Returns the entry that follows `head`. The line ends with a line break. */
export function seal(
  { hashing, broker, key }: Signer,
  head: Head,
  statement: Statement,
): { readonly line: Uint8Array; readonly head: Head } {
  const next = { chain: head.chain, seq: head.seq + 1 }
  const fields = { ...next, broker, ...statement, keyed: key !== null, prev: head.hash }
  const body = JSON.stringify(fields).slice(0, -1)
  const hash = digest(hashing, key, encoder.encode(body))
  return { line: encoder.encode(`${body}${ending(hash)}\n`), head: { ...next, hash } }
}

/** Computes the hash that a line without its line break should have. */
export const hashOf = (hashing: ChainHashing, key: Uint8Array | null, line: Uint8Array): string =>
  digest(hashing, key, line.subarray(0, line.length - ENDING_BYTES))

const isHex = (value: unknown, length: number): value is string =>
  typeof value === 'string' && value.length === length && /^[0-9a-f]*$/.test(value)

/** Whether a value is a whole number from 0. */
export const isCount = (value: unknown): value is number =>
  Number.isSafeInteger(value) && (value as number) >= 0

/** Whether an object has the fields of a head. */
export const isHead = <T extends Partial<Head>>(value: T): value is T & Head =>
  isHex(value.chain, 16) && isCount(value.seq) && isHex(value.hash, 64)

/** Parses a JSON object without checking its fields. Returns an empty one for other input. */
export function parseObject(text: string): object {
  try {
    const value: unknown = JSON.parse(text)
    return typeof value === 'object' && value !== null ? value : {}
  } catch {
    return {}
  }
}

/** Parses a line without its line break. Returns null if it is no entry. Checks no hash. */
export function parseEntry(line: Uint8Array): Entry | null {
  const text = decoder.decode(line)
  const entry: Partial<Entry> = parseObject(text)
  const { principal, host, action, outcome, detail, resource, prev } = entry
  const isValid =
    isHead(entry) &&
    text.endsWith(ending(entry.hash)) &&
    [entry.broker, entry.timeMs, entry.count].every(isCount) &&
    [principal, host, action, outcome, detail, resource ?? '', prev].every(
      (field) => typeof field === 'string',
    )
  return isValid ? (entry as Entry) : null
}

/** Whether an entry is of a principal or a user's name, or is a failed login under that name. */
export const isOfPrincipal = ({ principal, action, resource }: Entry, name: string): boolean =>
  [principal, action === 'Authenticate' && resource].some(
    (one) => one === name || one === `User:${name}`,
  )

/** Yields views of the complete lines in `bytes`, without their line breaks. */
export function* linesOf(bytes: Uint8Array): Generator<Uint8Array> {
  let at = 0
  for (let end = bytes.indexOf(NEWLINE); end >= 0; end = bytes.indexOf(NEWLINE, at)) {
    yield bytes.subarray(at, end)
    at = end + 1
  }
}

/** Returns the position after the last line break, or 0. */
export const linesEnd = (bytes: Uint8Array): number => bytes.lastIndexOf(NEWLINE) + 1
