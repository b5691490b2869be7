// Joins the single gets or puts of one turn into one operation for each partition, because the way
// to a replica costs more than a key. The joint operation has one attempt, and waits for no lock.
// An item that it leaves open goes alone, so no item shares the delay or the error of another.
import { KafkaError, OperatingError } from '../../base/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Table } from '../../table/entry.ts'
import type { Destination } from './router.ts'

/** The items of one joint operation. */
const ITEMS_MAX = 64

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

/** The items of one kind that wait for the end of the turn. */
export class Gathering<Q, R> {
  readonly #clock: Clock
  readonly #ways: Ways<Q, R>
  #tables = new Map<Table, Map<number, Waiting<Q, R>[]>>()

  constructor(clock: Clock, ways: Ways<Q, R>) {
    this.#clock = clock
    this.#ways = ways
  }

  add(table: Table, partition: number, item: Q): Promise<R> {
    if (this.#tables.size === 0) this.#clock.turn(() => this.#flush())
    let partitions = this.#tables.get(table)
    if (partitions === undefined) {
      this.#tables.set(table, (partitions = new Map<number, Waiting<Q, R>[]>()))
    }
    const group = partitions.get(partition) ?? []
    if (group.length === 0) partitions.set(partition, group)
    return new Promise((resolve, reject) => group.push({ item, resolve, reject }))
  }

  #flush(): void {
    const tables = this.#tables
    this.#tables = new Map()
    for (const [table, partitions] of tables) {
      for (const [partition, group] of partitions) {
        while (group.length > 0) void this.#run({ table, partition }, group.splice(0, ITEMS_MAX))
      }
    }
  }

  async #run(to: Destination, group: readonly Waiting<Q, R>[]): Promise<void> {
    const ways = this.#ways
    const items = group.map(({ item }) => item)
    let results: readonly (R | undefined)[] = []
    try {
      if (items.length > 1) results = await ways.together(to, items)
    } catch (error) {
      const isUnknown = ways.isWrite && error instanceof OperatingError && error.kind === 'fenced'
      if (isUnknown || !(error instanceof KafkaError || error instanceof OperatingError)) {
        return group.forEach((one) => one.reject(error))
      }
    }
    group.forEach((one, at) => {
      const result = results[at]
      one.resolve(result === undefined ? ways.alone(to, one.item) : result)
    })
  }
}
