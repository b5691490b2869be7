// Joins two tables into a third, which follows the changes of both. A row that leaves the result
// is deleted with a null. The join by a foreign key has three parts, as in KIP-213:
//
//   left row ──▶ its task keeps it, with a version ──▶ the right row's task keeps a subscription
//            ◀── that task answers now, and at each change; an answer to an old version is dropped
import type { Context, Operator, Stateful } from '../core/graph.ts'
import { Item, NO_ORIGIN, keyOf, type Key } from '../core/record.ts'
import { checkKey, escapeKey, storable } from '../core/state.ts'
import { pack, unpack } from '../core/values.ts'
import type { JoinType } from './stream-join.ts'

/** The most answers to a changed right row between two pauses, and their bytes. */
const ANSWERS_MAX = 100
const ANSWER_BYTES = 1 << 18

type LeftRow = readonly [version: number, foreignKey: string | null, value: unknown]
type Subscriber = readonly [key: string, version: number]
/** A row without a foreign key only needs its answer, and one that leaves needs none. */
type Request = readonly [...Subscriber, wish: 'subscribe' | 'answer' | 'leave']

const isJoined = (type: JoinType, left: unknown, right: unknown): boolean =>
  (left !== null || (type === 'outer' && right !== null)) && (right !== null || type !== 'inner')

const readerOf =
  ({ state }: Context, prefix: string) =>
  <T>(id: string): T | null =>
    unpack(state.get(prefix + id) ?? 'null')

const textOf = (value: unknown): string | null => (value === null ? null : storable(pack(value)))

/** Returns the operator that joins rows of equal keys. */
export function keyJoin(context: Context, type: JoinType): Operator {
  const { state, prefix, emit } = context
  const get = readerOf(context, prefix)
  const read = (_: Item, id: string): unknown[] => [get(`${id} 0`), get(`${id} 1`)]
  return {
    read,
    accept(item, id, side) {
      const rows = read(item, id)
      const wasJoined = isJoined(type, rows[0], rows[1])
      const { key, value = null, timestamp } = item
      const [left, right] = rows.with(side, value)
      state.set(`${prefix}${id} ${side}`, textOf(value))
      const row = isJoined(type, left, right) ? { left, right } : null
      if (value !== null) context.status[row ? 'matched' : 'unmatched']++
      if (row !== null || wasJoined) emit(new Item(key, row, timestamp, item))
    },
  }
}

/** Returns the parts of a join by a foreign key. */
export const foreignKeyJoin =
  (type: JoinType, select: (item: Item) => Key): NonNullable<Stateful['parts']> =>
  (step, add) => {
    const part = (
      name: string,
      inputs: Stateful['inputs'],
      rowSides: number[],
      open: Stateful['open'],
    ): Stateful => add({ ...step, name: step.name + name, inputs, rowSides, open })
    const [left, right] = [step.inputs.toSpliced(1), step.inputs.toSpliced(0, 1)]
    const rows = part('/left', left, [0], (context) => leftRows(context, select))
    const answers = part('/right', [rows, ...right], [1], rightRows)
    return part('', [answers], [], (context) => results(context, `${rows.name} = `, type))
  }

function leftRows(context: Context, select: (item: Item) => Key): Operator {
  const { state, prefix, emit } = context
  const get = readerOf(context, prefix)
  return {
    read: (_, id) => get(id),
    accept(item, id) {
      const { value = null, timestamp } = item
      const key = item.key as string
      const [, before = null] = get<LeftRow>(id) ?? []
      const foreignKey = value === null ? null : keyOf(select(item))
      if (foreignKey !== null) checkKey(foreignKey, id)
      const version = context.sequence()
      state.set(prefix + id, value === null ? null : textOf([version, foreignKey, value]))
      const ask = (to: string, wish: Request[2]): void =>
        emit(new Item(to, [key, version, wish], timestamp, item))
      if (before !== null && before !== foreignKey) ask(before, 'leave')
      ask(foreignKey ?? key, foreignKey === null ? 'answer' : 'subscribe')
    },
  }
}

/** A row's subscribers are numbered without a gap, so they can be read by key, and in pages. */
function rightRows(context: Context): Operator {
  const { state, prefix, emit } = context
  const get = readerOf(context, prefix)
  const set = (id: string, value: unknown): unknown => state.set(prefix + id, textOf(value))
  const countOf = (id: string): number => get<number>(`${id} #`) ?? 0
  const indexOf = (id: string, key: string): string => `${id} @${escapeKey(key)}`
  const page = (id: string, text: string) => {
    const [end, timestamp] = unpack<[number, number]>(text)
    const size = Math.ceil(ANSWER_BYTES / (state.get(prefix + id)?.length ?? 1))
    const length = Math.min(end, size, ANSWERS_MAX)
    const subscribers = Array.from({ length }, (_, at) => get<Subscriber>(`${id} ${end - 1 - at}`))
    return { subscribers, timestamp, rest: end - length }
  }
  // The step takes no record until these entries have all fired.
  const changes = context.timeline('changes', {
    until: () => 0,
    read: ({ id, value }) => page(id, value),
    fire({ id, value }) {
      const { subscribers, timestamp, rest } = page(id, value)
      const right = get(id)
      if (rest > 0) changes.add(0, id, pack([rest, timestamp]))
      for (const [key, version] of subscribers as Subscriber[])
        emit(new Item(key, [version, right], timestamp, NO_ORIGIN))
    },
  })
  const read = (item: Item, id: string, side: number) => {
    const count = countOf(id)
    const at = side === 0 ? get<number>(indexOf(id, (item.value as Request)[0])) : null
    return { count, at, last: get<Subscriber>(`${id} ${count - 1}`), right: get(id) }
  }
  return {
    read,
    accept(item, id, side) {
      const { count, at, last, right } = read(item, id, side)
      const { value = null, timestamp } = item
      if (side === 1) {
        set(id, value)
        if (count > 0) changes.add(0, id, pack([count, timestamp]))
        return
      }
      const [key, version, wish] = value as Request
      const place = (subscriber: Subscriber, index: number): void => {
        set(`${id} ${index}`, subscriber)
        set(indexOf(id, subscriber[0]), index)
      }
      if (wish === 'subscribe') {
        place([key, version], at ?? count)
        if (at === null) set(`${id} #`, count + 1)
      } else if (wish === 'leave' && at !== null) {
        place(last as Subscriber, at)
        set(`${id} ${count - 1}`, null)
        set(indexOf(id, key), null)
        set(`${id} #`, count - 1 || null)
      }
      if (wish !== 'leave')
        emit(new Item(key, [version, wish === 'answer' ? null : right], timestamp, item))
    },
  }
}

/** It runs on the task of the left row, and reads that from the state of the first part. */
function results(context: Context, leftPrefix: string, type: JoinType): Operator {
  const { state, prefix, emit } = context
  const get = readerOf(context, leftPrefix)
  const read = (_: Item, id: string) => ({ row: get<LeftRow>(id), stands: state.get(prefix + id) })
  return {
    read,
    accept(item, id) {
      const { row, stands } = read(item, id)
      const [version, right] = item.value as [number, unknown]
      if (row !== null && row[0] !== version) return
      const joined = row && isJoined(type, row[2], right) ? { left: row[2], right } : null
      if (row !== null) context.status[joined ? 'matched' : 'unmatched']++
      if ((joined === null) !== (stands === null)) state.set(prefix + id, joined && '1')
      if (joined !== null || stands !== null) emit(new Item(item.key, joined, item.timestamp, item))
    },
  }
}
