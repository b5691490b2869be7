// Accounts for records in constant memory. Each writer numbers the records of a stream from 0, and
// retries each until it is acknowledged. A reader must then get 0, 1, 2 and so on: anything else is
// a loss, a duplicate, a change of order or an aborted record.
import { hash } from 'node:crypto'

/** The value of a record. */
export interface Item {
  readonly stream: string
  readonly n: number
  /** Follows from the other two, so that a changed byte shows. */
  readonly seal: string
}

const numbered = (name: string, count: number): string[] =>
  Array.from({ length: count }, (_, at) => `${name}-${at}`)
const ORDERS = numbered('orders', 2)

/** The streams that each topic holds. A stream lies in one partition. */
export const STREAMS: Readonly<Record<string, readonly string[]>> = {
  events: numbered('events', 3),
  clicks: numbered('clicks', 3),
  orders: ORDERS,
  invoices: ORDERS,
  debits: [...ORDERS, 'transfers'],
  credits: [...ORDERS, 'transfers'],
}

/** Builds record `n` of a stream. kafka.py does the same. */
export const itemOf = (stream: string, n: number): Item => ({
  stream,
  n,
  seal: hash('sha512', `${stream}/${n}`),
})

/** The customers of each stream of orders. */
export const CUSTOMERS = 25

/** The key under which the processor counts an order. */
export const customerOf = ({ stream, n }: Pick<Item, 'stream' | 'n'>): string =>
  `${stream}/${n % CUSTOMERS}`

/** One reader's place in the streams of one topic. */
export class Reading {
  readonly name: string
  /** The number that each stream must continue with. */
  readonly next: Map<string, number>

  /** Without `streams`, each stream may begin anywhere, as it does after retention. */
  constructor(name: string, streams: readonly string[] = []) {
    this.name = name
    this.next = new Map(streams.map((stream) => [stream, 0]))
  }

  /** Takes one record. Throws unless it is intact and the next one. */
  see(item: Item): void {
    if (item.seal !== itemOf(item.stream, item.n).seal)
      throw new Error(`${this.name} got a record that was never committed: ${JSON.stringify(item)}`)
    this.seeRun(item.stream, item.n, item.n + 1)
  }

  /** Takes the records `[from, to)` of a stream. */
  seeRun(stream: string, from: number, to: number): void {
    const expected = this.next.get(stream) ?? from
    if (from !== expected)
      throw new Error(`${this.name} got record ${from} of ${stream} in place of ${expected}`)
    this.next.set(stream, to)
  }
}

/** The acknowledgements of all writers, and the places of all readers. */
export class Tally {
  /** The number of acknowledged records of each stream. */
  readonly acknowledged: Map<string, number> = new Map()
  readonly #readings = new Map<string, Reading>()

  /** Returns a reader's place in a topic. It must read all of the topic from then on. */
  reading(reader: string, topic: string): Reading {
    const name = `the ${reader} reader of ${topic}`
    const reading = this.#readings.get(name) ?? new Reading(name, STREAMS[topic])
    this.#readings.set(name, reading)
    return reading
  }

  /** Describes the readers that lack a record below these counts. */
  behind(counts: ReadonlyMap<string, number>): string[] {
    return [...this.#readings.values()].flatMap(({ name, next }) =>
      [...next]
        .filter(([stream, n]) => n < (counts.get(stream) ?? 0))
        .map(([stream, n]) => `${name} is at ${n} of ${counts.get(stream)} in ${stream}`),
    )
  }
}

/** Accounts for jobs, which may come in any order, and again until they are settled. */
export class Jobs {
  /** From this job on, the workers leave some unsettled. */
  neglectedFrom: number = Infinity
  /** All jobs below it are done. */
  #floor = 0
  readonly #done = new Set<number>()
  /** When the broker confirmed each of the newest settlements. */
  readonly #settledMs = new Map<number, number>()
  /** All jobs below it were settled long ago. */
  #forgotten = 0

  /** The number of jobs that are done, without a gap. */
  get done(): number {
    return this.#floor
  }

  isNeglected(n: number): boolean {
    return n >= this.neglectedFrom && n % 10 === 1
  }

  /** Throws if a receive that began at `askedMs` has delivered a job that was settled by then. */
  delivered(n: number, askedMs: number): void {
    const settledMs = this.#settledMs.get(n) ?? (n < this.#forgotten ? -Infinity : Infinity)
    if (settledMs < askedMs) throw new Error(`Job ${n} came again after it was settled`)
  }

  /** Notes that a worker has finished a job. `confirmedMs` is null if the outcome is unknown. */
  finished(n: number, confirmedMs: number | null): void {
    if (n >= this.#floor) this.#done.add(n)
    while (this.#done.delete(this.#floor)) this.#floor++
    if (confirmedMs !== null) this.#settledMs.set(n, confirmedMs)
    for (; this.#forgotten < this.#floor - REMEMBERED_JOBS; this.#forgotten++)
      this.#settledMs.delete(this.#forgotten)
  }
}

/** Far more jobs than are produced during a lease and its retries. */
const REMEMBERED_JOBS = 10_000
