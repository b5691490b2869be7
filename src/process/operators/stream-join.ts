// Joins two streams by key within a window. A pair is emitted when its second record arrives. An
// outer join emits an unmatched record only after the time has passed its last possible partner.
// As in Kafka Streams, a record that comes after that is late, but still meets those that are kept.
import type { Context, Operator } from '../core/graph.ts'
import { Item, freeze, thaw } from '../core/record.ts'
import { storable, unescapeKey } from '../core/state.ts'
import { RecordBuffer } from './buffer.ts'

/** Which records without a partner a join emits: none, the left ones, or all. */
export type JoinType = 'inner' | 'left' | 'outer'

/** A right record matches from `beforeMs` before the left one to `afterMs` after it. */
export interface JoinWindow {
  readonly type: JoinType
  readonly beforeMs: number
  readonly afterMs: number
}

/** Returns the operator. Side 0 is the left stream. */
export function streamJoin(context: Context, { type, beforeMs, afterMs }: JoinWindow): Operator {
  const { emit } = context
  const sideOf = (name: 'left' | 'right', reachMs: number, isOuter: boolean) => {
    const pair = (own: unknown, other: unknown): object =>
      name === 'left' ? { left: own, right: other } : { left: other, right: own }
    const unmatched = isOuter
      ? context.timeline(`${name}-alone`, {
          until: () => context.time() - reachMs - 1,
          emits: true,
          fire({ id, value }) {
            const item = thaw(unescapeKey(id.substring(0, id.indexOf(' '))), value)
            emit(new Item(item.key, pair(item.value, null), item.timestamp, item))
          },
        })
      : null
    const records = new RecordBuffer(context, name, beforeMs + afterMs)
    return { reachMs, pair, unmatched, records }
  }
  const left = sideOf('left', afterMs, type !== 'inner')
  const right = sideOf('right', beforeMs, type === 'outer')
  const read = ({ timestamp }: Item, id: string, side: number) => {
    const [own, other] = side === 0 ? [left, right] : [right, left]
    own.records.count(id, timestamp)
    const keptFrom =
      timestamp < context.time() ? context.time() - beforeMs - afterMs + 1 : -Infinity
    const from = Math.max(keptFrom, timestamp - other.reachMs)
    const partners = other.records.between(id, from, timestamp + own.reachMs)
    return { own, other, partners, isLate: from > timestamp - other.reachMs }
  }
  return {
    read,
    accept(item, id, side) {
      const { key, value, timestamp } = item
      const { own, other, partners, isLate } = read(item, id, side)
      const frozen = storable(freeze(item))
      if (isLate) context.late(item)
      const recordId = own.records.add(id, timestamp, frozen)
      if (type === 'inner') context.status[partners.length > 0 ? 'matched' : 'unmatched']++
      if (partners.length === 0) own.unmatched?.add(timestamp, recordId, frozen)
      for (const partner of partners) {
        other.unmatched?.delete(partner.time, partner.id)
        const pair = own.pair(value, thaw(key, partner.frozen).value)
        emit(new Item(key, pair, Math.max(timestamp, partner.time), item))
      }
    },
  }
}
