// A join takes the results of a total for its history. That holds only if the total gets its
// records in the order of their times, from whichever partition. They therefore wait for the time.
import type { Context, Operator } from '../graph.ts'
import { freeze, thaw, type Item } from '../record.ts'
import { storable, unescapeKey } from '../state.ts'
import type { Due } from './timeline.ts'

const SEQUENCE_DIGITS = 11

/** The times of a step's inputs, and the way to handle a record that has waited. */
export interface Order {
  reached(): number
  newest(): number
  accept(item: Item, side: number): void
}

/** Returns an operator that only queues. Call it first, so that its records precede all timers. */
export function inOrder(context: Context, order: Order, inner: () => Operator): Operator {
  const open = ({ id, value }: Due): [item: Item, id: string, side: number] => {
    const [, side, key = ''] = id.split(' ')
    return [thaw(unescapeKey(key), value), key, Number(side)]
  }
  const queue = context.timeline('order', {
    until: order.reached,
    holds: true,
    read: (due) => inner().read(...open(due)),
    fire(due) {
      const [item, , side] = open(due)
      order.accept(item, side)
    },
  })
  return {
    read: () => undefined,
    accept(item, id, side) {
      const sequence = context.sequence().toString(36).padStart(SEQUENCE_DIGITS, '0')
      // The time would never reach a timestamp that is far ahead.
      const time = Math.max(0, Math.min(item.timestamp, order.newest()))
      queue.add(time, `${sequence} ${side} ${id}`, storable(freeze(item)))
    },
  }
}
