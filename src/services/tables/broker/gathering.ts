// Joins single gets or puts into one operation for each partition, because the way to a replica
// costs more than a key. Items gather until the end of the turn, and while an earlier operation is
// in flight, so the groups grow with the load.
//
// A joint operation has one attempt, and waits for no lock. An item that it leaves open goes alone,
// so no item shares the delay or the error of another.
import type { Cancel, Clock } from '../../../ports/clock.ts'
import type { Table } from '../core/entry.ts'
import { isExpected, isRefusal } from './context.ts'
import type { Destination } from './router.ts'

/** The items of one joint operation. A full one starts at once. */
const ITEMS_MAX = 64
/** The longest wait for an earlier operation. */
const WAIT_MS_MAX = 20

/** The two ways to run an item. */
export interface Ways<Q, R> {
  /** Returns a result for each item, or undefined to leave it open. */
  together(to: Destination, items: readonly Q[]): Promise<readonly (R | undefined)[]>
  alone(to: Destination, item: Q): Promise<R>
  /** Whether `together` may have had an effect before it failed with `fenced`. */
  readonly isWrite: boolean
}

interface Waiting<Q, R> {
  readonly item: Q
  resolve(result: R | Promise<R>): void
  reject(error: unknown): void
}

/** It exists while its partition has an item. */
interface Queue<Q, R> extends Destination {
  waiting: Waiting<Q, R>[]
  running: number
  cancelWait: Cancel | null
}

/** The items of one kind. */
export class Gathering<Q, R extends object> {
  readonly #clock: Clock
  readonly #ways: Ways<Q, R>
  readonly #queues = new WeakMap<Table, Map<number, Queue<Q, R>>>()

  constructor(clock: Clock, ways: Ways<Q, R>) {
    this.#clock = clock
    this.#ways = ways
  }

  add(table: Table, partition: number, item: Q): Promise<R> {
    const queue = this.#queueOf(table, partition)
    return new Promise((resolve, reject) => {
      const count = queue.waiting.push({ item, resolve, reject })
      if (count === ITEMS_MAX) void this.#run(queue)
      else if (count > 1) return
      else if (queue.running === 0) this.#clock.turn(() => void this.#run(queue))
      else queue.cancelWait = this.#clock.after(WAIT_MS_MAX, () => void this.#run(queue))
    })
  }

  #queueOf(table: Table, partition: number): Queue<Q, R> {
    const found = this.#queues.get(table)?.get(partition)
    if (found !== undefined) return found
    const queue = { table, partition, waiting: [], running: 0, cancelWait: null }
    const queues = this.#queues.get(table) ?? new Map<number, Queue<Q, R>>()
    this.#queues.set(table, queues.set(partition, queue))
    return queue
  }

  async #run(queue: Queue<Q, R>): Promise<void> {
    const group = queue.waiting
    if (group.length === 0) return
    queue.waiting = []
    queue.cancelWait?.()
    queue.cancelWait = null
    queue.running++
    await this.#serve(queue, group)
    queue.running--
    if (queue.waiting.length > 0) void this.#run(queue)
    else if (queue.running === 0) this.#queues.get(queue.table)?.delete(queue.partition)
  }

  async #serve(to: Destination, group: readonly Waiting<Q, R>[]): Promise<void> {
    const ways = this.#ways
    const items = group.map(({ item }) => item)
    let results: readonly (R | undefined)[] = []
    try {
      results = await ways.together(to, items)
    } catch (error) {
      const mayGoAlone = ways.isWrite ? isRefusal(error) : isExpected(error)
      if (!mayGoAlone) {
        for (const one of group) one.reject(error)
        return
      }
    }
    group.forEach((one, at) => one.resolve(results[at] ?? ways.alone(to, one.item)))
  }
}
