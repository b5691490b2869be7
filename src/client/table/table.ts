// The client of one table. It repeats a read after any passing failure, but a write only if the
// gateway reports that nothing has changed. All keys travel in JSON or base64, so any key works.
import { checkConditions, defined } from '../conditions.ts'
import { eventsOf, retriesMaxFor } from '../consume.ts'
import { StratalogError, checkUnapplied, isRetriable } from '../error.ts'
import type { IntakeOrder } from '../intake-order.ts'
import { toJson } from '../records.ts'
import { RETRIES_MAX, backOff, query } from '../transport.ts'
import type { OpenResponse, Transport } from '../transport.ts'
import { changeJson, entryOf } from './entry.ts'
import type { Change, Entry, EntryJson, Key, Result, Version, WriteOptions } from './entry.ts'

/** The settings of a table. */
export interface TableDefinition {
  /** Fixed when the table is created. */
  readonly partitions: number
  readonly replicas: number
  readonly conflicts: 'ordered' | 'siblings' | 'last-write-wins'
  readonly ttlMs: number
  /** How long a replaced value stays readable. */
  readonly historyMs: number
  /** JSON paths by name, such as `{ city: '$.address.city' }`. */
  readonly indexes: Readonly<Record<string, string>>
}

/** A table and its state. Progress goes from 0 to 1. */
export interface TableInfo extends TableDefinition {
  readonly name: string
  /** The topic id. Older brokers omit it. */
  readonly id?: string
  readonly keys: number
  readonly progress: number
  readonly indexProgress: Readonly<Record<string, number>>
  /** Why an existing topic cannot become a table. */
  readonly problem?: string
}

/** Further members of a definition. */
export interface DefineOptions {
  readonly settings?: Record<string, string>
  /** Fails with a 404 unless the table has this id. */
  readonly ifId?: string
  /** Fails with a 412 unless the table has exactly these indexes. */
  readonly ifIndexes?: TableDefinition['indexes']
}

/** Options of all calls of a table. */
export interface TableOptions {
  /** `any` lets the nearest replica answer reads. It may lag. */
  readonly consistency?: 'linearizable' | 'any' | undefined
  /** Passed to `JSON.parse` for each response. It can keep large integers exact. */
  readonly reviver?: Parameters<typeof JSON.parse>[1]
  /** Ends all calls and watches. A write may still happen. */
  readonly signal?: AbortSignal | undefined
}

/** Options of a get. */
export interface GetOptions {
  /** The replica must have reached this revision of the key. */
  readonly minRevision?: number | undefined
  /** Reads the version that was current at this revision. */
  readonly revision?: number | undefined
}

/** The keys that start with `prefix` and are in `[from, to)`, in byte order. */
export type KeyRange = { readonly [Name in 'prefix' | 'from' | 'to']?: Key | undefined }

/** The order and the total number of entries. */
export interface ListOptions {
  readonly descending?: boolean | undefined
  readonly limit?: number | undefined
}

/** A value that an index can hold. */
export type Term = string | number | boolean | null

/** Conditions by index name, which must all hold. `$and`, `$or` and `$not` combine others. */
export interface Where {
  readonly [index: string]:
    | Term
    | { readonly [Op in 'eq' | 'lt' | 'lte' | 'gt' | 'gte' | 'prefix']?: Term }
    | Where
    | readonly Where[]
}

/** Options of a watch. */
export interface WatchOptions extends KeyRange {
  /** Resumes an earlier watch. */
  readonly cursor?: string | undefined
  /** Called after each group of entries. `isCurrent` tells that all initial values have come. */
  readonly onProgress?: (cursor: string, isCurrent: boolean) => void
  readonly signal?: AbortSignal | undefined
}

/** The outcome of a batch. */
export interface Written {
  /** False if a condition has failed. Nothing has changed then. */
  readonly applied: boolean
  readonly results: readonly Result[]
  /** Set if the batch is one put or delete that waits in the intake. See `Log.receipt`. */
  readonly receipt?: string
}

/** The options of a batch. */
export interface BatchOptions {
  /** If false, a failure may leave part of the batch, which takes only plain puts and deletes. */
  readonly atomic?: boolean | undefined
}

interface PageJson {
  readonly entries: readonly EntryJson[]
  readonly cursor: string | null
}

interface GetJson {
  readonly entries: readonly (EntryJson | null)[]
}

type Reviver = (name: string, value: unknown, context?: { readonly source?: string }) => unknown

interface Paging {
  readonly limit: number
  readonly cursor: string | undefined
}

/** The path of all writes. */
const BATCH = '/batch'
/** Stands for the revision of a write in the intake. */
const PENDING = -1
const PAGE_MAX = 1000
/** Attempts of an update. They take up to a few minutes. */
const ATTEMPTS_MAX = 40
/** Shortens the backoff after a lost swap, to 3 ms at first. */
const BACKOFF_SHIFT = 5

function base64Of(key: Key | undefined): string | undefined {
  const bytes = typeof key === 'string' ? new TextEncoder().encode(key) : key
  return bytes && btoa(String.fromCharCode(...bytes)).replaceAll('/', '_')
}

function rangeQuery({ prefix, from, to }: KeyRange): Record<string, string | undefined> {
  return { prefix: base64Of(prefix), from: base64Of(from), to: base64Of(to), encoding: 'base64url' }
}

/**
 * A table whose values have the type `T`, which is not checked. A write throws UnknownOutcomeError
 * if it may have happened, and another StratalogError if it has not.
 */
export class Table<T> {
  readonly #transport: Transport
  readonly #path: string
  readonly #options: TableOptions
  readonly #order: IntakeOrder | null
  /** The table's name in `#order`. */
  readonly #name: string

  /** See `Log.table`. */
  constructor(
    transport: Transport,
    name: string,
    options: TableOptions,
    order: IntakeOrder | null = null,
  ) {
    this.#transport = transport
    this.#path = `/v1/tables/${encodeURIComponent(name)}`
    this.#options = options
    this.#order = order
    this.#name = `${name}/`
  }

  /** Creates or changes the table. `indexes` replaces all indexes. `settings` are its topic's. */
  async define(
    definition: Partial<TableDefinition> & DefineOptions = {},
  ): Promise<TableDefinition> {
    checkConditions(definition)
    return this.#send('', {}, definition, 'PUT')
  }

  describe(): Promise<TableInfo> {
    return this.#send('')
  }

  /** Returns null if the key does not exist. */
  async get(key: Key, options?: GetOptions): Promise<Entry<T> | null> {
    return (await this.getMany([key], options))[0] ?? null
  }

  /** Reads up to 1,000 keys, each at its own moment. */
  getMany(keys: readonly Key[], options?: GetOptions): Promise<(Entry<T> | null)[]> {
    return this.#get(keys, options)
  }

  /** Returns the new revision, or -1 if the write waits in a gateway's intake. */
  async put(key: Key, value: T, options?: WriteOptions): Promise<number> {
    return (await this.#apply([{ ...options, key, value }])).results[0]?.revision as number
  }

  /** Returns the new revision, or null if the key exists. */
  create(key: Key, value: T, options?: WriteOptions): Promise<number | null> {
    return this.swap(key, 'absent', value, options)
  }

  /** Returns the new revision, or null unless the key has `ifRevision`. */
  async swap(
    key: Key,
    ifRevision: number | 'absent' | 'present',
    value: T,
    options?: WriteOptions,
  ): Promise<number | null> {
    const { applied, results } = await this.batch([{ ...options, key, value, ifRevision }])
    return applied ? (results[0]?.revision as number) : null
  }

  /**
   * Reads, calls `next` and swaps, until no other writer comes between. Returns the new value.
   * Throws a 409 for a key with siblings, because `next` would see only one of them.
   */
  update(
    key: Key,
    next: (value: T | undefined) => T | Promise<T>,
    options?: WriteOptions,
  ): Promise<T> {
    return this.#rewrite(key, options, (values) => {
      if (values.length < 2) return next(values[0])
      throw new StratalogError(409, { detail: 'The key has siblings: use merge().' })
    })
  }

  /**
   * Replaces the values of a key by the result of `merge`, and returns it. A concurrent write stays
   * as a sibling, or else `merge` is called again.
   */
  merge(
    key: Key,
    merge: (values: readonly T[]) => T | Promise<T>,
    options?: WriteOptions,
  ): Promise<T> {
    return this.#rewrite(key, options, merge, true)
  }

  /** Returns false if `ifRevision` does not hold. */
  async delete(key: Key, options?: Pick<Change<T>, 'ifRevision' | 'context'>): Promise<boolean> {
    return (await this.batch([{ ...options, key, op: 'delete' }])).applied
  }

  /** Adds to an integer and returns the sum. A missing key counts as 0. */
  async increment(key: Key, by: number | string = 1, options?: WriteOptions): Promise<number> {
    return (await this.#apply([{ ...options, key, op: 'increment', by }])).results[0]
      ?.value as number
  }

  /** Applies all changes, or none if a condition fails. `atomic: false` is faster for loading. */
  async batch(changes: readonly Change<T>[], options?: BatchOptions): Promise<Written> {
    try {
      return await this.#apply(changes, options)
    } catch (error) {
      const results = (error as Partial<StratalogError>).problem?.['results']
      if (results === undefined) throw error
      return { applied: false, results: results as Result[] }
    }
  }

  /** Yields entries in the order of their keys. Each page is read at its own moment. */
  scan({ limit, descending, ...range }: KeyRange & ListOptions = {}): AsyncGenerator<Entry<T>> {
    const parameters = { ...rangeQuery(range), descending }
    return this.#list(limit, (paging) => this.#send('/keys', { ...parameters, ...paging }))
  }

  /** Yields the entries that match, ordered by an index or else by key. */
  query(
    where: Where,
    { limit, ...rest }: ListOptions & { readonly orderBy?: string | undefined } = {},
  ): AsyncGenerator<Entry<T>> {
    return this.#list(limit, (paging) =>
      this.#send('/query', {}, { where: defined(where), ...rest, ...paging }),
    )
  }

  async count(where: Where = {}): Promise<number> {
    return (await this.#send<{ count: number }>('/count', {}, { where: defined(where) })).count
  }

  /** Yields the kept versions of a key. */
  history(key: Key, { limit, descending }: ListOptions = {}): AsyncGenerator<Version<T>> {
    const path = `/history/${base64Of(key)}`
    const parameters = { ...rangeQuery({}), descending }
    return this.#list(limit, (paging) => this.#send(path, { ...parameters, ...paging }))
  }

  /** Yields the current entries and then each change. It reconnects without a gap. */
  async *watch(options: WatchOptions = {}): AsyncGenerator<Version<T>> {
    const { consistency, reviver } = this.#options
    const signal = AbortSignal.any([options.signal ?? [], this.#options.signal ?? []].flat())
    let { cursor } = options
    for (let retries = 0; !signal.aborted; retries++) {
      let stream: OpenResponse | undefined
      let failure: unknown
      try {
        const parameters = query({ ...rangeQuery(options), consistency, cursor })
        stream = await this.#transport.open(`${this.#path}/watch${parameters}`, { signal })
        for await (const [name, data] of eventsOf(stream)) {
          if (data === '') continue
          const step = JSON.parse(data, reviver) as Record<string, unknown>
          if (name === 'problem') throw new StratalogError(Number(step['status']), step)
          for (const json of step['entries'] as EntryJson[]) yield entryOf(json)
          cursor = step['cursor'] as string
          options.onProgress?.(cursor, step['current'] === true)
          retries = 0
        }
        retries = 0
      } catch (error) {
        // A token that has expired during a stream can be renewed.
        const isExpired = stream !== undefined && (error as StratalogError).status === 401
        if (error === signal.reason) return
        if (!isExpired && retries >= retriesMaxFor(error)) throw error
        failure = error
      } finally {
        stream?.abort()
      }
      await backOff(retries, signal, failure)
    }
  }

  async #get(
    keys: readonly Key[],
    options?: GetOptions,
    fallback?: Reviver,
  ): Promise<(Entry<T> | null)[]> {
    const body = { keys: keys.map((key) => ({ ...options, key: toJson(key) })) }
    const { entries } = await this.#send<GetJson>('/get', {}, body, 'POST', fallback)
    return entries.map((json) => (json === null || json.deleted ? null : entryOf(json)))
  }

  /** Replaces only what `next` has seen: by a context if it may, or else by a revision. */
  async #rewrite(
    key: Key,
    options: WriteOptions | undefined,
    next: (values: readonly T[]) => T | Promise<T>,
    usesContext?: boolean,
  ): Promise<T> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      let rounded: string | undefined
      const [entry] = await this.#get([key], {}, (_, value, { source = '' } = {}) => {
        if (/^-?\d{16,}$/.test(source) && source !== String(value)) rounded = source
        return value
      })
      if (rounded) throw new TypeError(`${rounded} needs a reviver`)
      const value = await next(entry?.values ?? [])
      const context = usesContext ? entry?.context : undefined
      const condition = !context && { ifRevision: entry?.revision ?? ('absent' as const) }
      if ((await this.batch([{ ...options, key, value, context, ...condition }])).applied)
        return value
      await backOff(attempt - BACKOFF_SHIFT, this.#options.signal)
    }
    throw new StratalogError(412, { detail: 'The key changes too often.' })
  }

  /** Throws a 412 if a condition has failed. Plain JavaScript can give one to any method. */
  async #apply(changes: readonly Change<T>[], options?: BatchOptions): Promise<Written> {
    const json = await this.#send<Partial<Written>>(
      BATCH,
      options as Pick<BatchOptions, 'atomic'>,
      {
        changes: changes.map(changeJson),
      },
    )
    if (json.receipt) this.#order?.add(this.#name, json.receipt, 'put')
    return { applied: true, results: [{ revision: PENDING }], ...json }
  }

  async *#list<E>(left = Infinity, read: (paging: Paging) => Promise<PageJson>): AsyncGenerator<E> {
    for (let cursor: string | null | undefined; cursor !== null && left > 0;) {
      const page: PageJson = await read({ limit: Math.min(left, PAGE_MAX), cursor })
      for (const json of page.entries) yield entryOf<E>(json)
      left -= page.entries.length
      cursor = page.cursor
    }
  }

  async #send<R>(
    path: string,
    parameters: Parameters<typeof query>[0] = {},
    json?: object,
    method = json ? 'POST' : 'GET',
    fallback?: Reviver,
  ): Promise<R> {
    const { consistency, reviver = fallback, signal } = this.#options
    const request = { method, signal, ...(json && { body: JSON.stringify(json) }) }
    for (let retries = 0; ; retries++) {
      // The gateway stores the write behind `after`, or refuses it for now.
      const route = path === BATCH ? await this.#order?.nextPut(this.#name, signal) : undefined
      const url = this.#path + path + query({ ...parameters, consistency, after: route?.after })
      try {
        const { response, receive } = await this.#transport.open(url, request)
        return await receive(response.text().then((text) => JSON.parse(text, reviver) as R))
      } catch (error) {
        if (!isRetriable(error)) throw error
        if (path === BATCH) checkUnapplied(error)
        if (retries >= RETRIES_MAX) throw error
        await backOff(retries, signal, error)
        signal?.throwIfAborted()
      }
    }
  }
}
