// Session windows. A record joins all open sessions of its key that lie within the gap, so it can
// merge two. A session closes once the time has passed its end plus the gap.
//
// A key's sessions are listed by the period in which they end. One worker may be far ahead of
// another, which leaves many sessions open, and a record then still reads only a few.
import type { Context, Operator } from '../core/graph.ts'
import type { Item } from '../core/record.ts'
import { unpack } from '../core/values.ts'
import { folded, packTotal, resultOf, type Folding } from './aggregate.ts'

/** The gaps in a period, and so the most sessions in its list. */
const PERIOD_GAPS = 64

type Span = readonly [start: number, end: number]

/** Returns the operator. With updates, a session that changes its bounds is withdrawn by a null. */
export function sessionWindows(
  context: Context,
  { fold, isFinal }: Folding,
  gapMs: number,
): Operator {
  const { state, prefix, emit } = context
  const periodOf = (time: number): number => Math.floor(time / (gapMs * PERIOD_GAPS))
  const listAt = <T>(id: string): T[] => unpack(state.get(prefix + id) ?? '[]')
  const save = (id: string, list: readonly unknown[]): void =>
    void state.set(prefix + id, list.length === 0 ? null : JSON.stringify(list))
  const spansIn = (id: string, period: number): Span[] => listAt(`${id} ${period}`)

  const unlist = (id: string, end: number): void => {
    const period = periodOf(end)
    const rest = spansIn(id, period).filter((span) => span[1] !== end)
    save(`${id} ${period}`, rest)
    if (rest.length === 0)
      save(
        id,
        listAt(id).filter((other) => other !== period),
      )
  }
  const list = (id: string, span: Span): void => {
    const period = periodOf(span[1])
    const others = spansIn(id, period)
    save(
      `${id} ${period}`,
      [...others, span].sort((a, b) => a[0] - b[0]),
    )
    if (others.length === 0)
      save(
        id,
        [...listAt<number>(id), period].sort((a, b) => a - b),
      )
  }
  const totals = context.timeline('w', {
    until: () => context.time() - gapMs - 1,
    emits: isFinal,
    read: ({ time, id }) => [listAt(id), spansIn(id, periodOf(time))],
    fire({ time: end, id, value }) {
      const [start] = spansIn(id, periodOf(end)).find((span) => span[1] === end) as Span
      unlist(id, end)
      if (isFinal) emit(resultOf(id, value, { start, end }, end))
    },
  })
  const read = ({ timestamp }: Item, id: string) => {
    spansIn(id, periodOf(timestamp))
    // A record touches at most two sessions. The first period may hold only earlier ones.
    return listAt<number>(id)
      .filter((period) => period >= periodOf(timestamp - gapMs))
      .toSpliced(3)
      .flatMap((period) => spansIn(id, period))
      .filter(([start, end]) => start - gapMs <= timestamp && timestamp <= end + gapMs)
      .map(([start, end]) => ({ start, end, total: state.get(totals.key(end, id)) as string }))
  }
  return {
    read,
    accept(item, id) {
      const touched = read(item, id)
      const [first, second] = touched
      const start = Math.min(item.timestamp, first?.start ?? Infinity)
      const end = Math.max(item.timestamp, touched.at(-1)?.end ?? 0)
      if (end + gapMs < context.time()) {
        context.late(item)
        return
      }
      const merged =
        first &&
        second &&
        packTotal(fold.merge(unpack(first.total), unpack(second.total)), first.total + second.total)
      const total = folded(fold, merged ?? first?.total ?? null, item)
      for (const { total: _, ...old } of touched) {
        totals.delete(old.end, id)
        unlist(id, old.end)
        const hasMoved = old.start !== start || old.end !== end
        if (!isFinal && hasMoved) emit(resultOf(id, null, old, end, item))
      }
      list(id, [start, end])
      totals.add(end, id, total)
      if (!isFinal) emit(resultOf(id, total, { start, end }, end, item))
    },
  }
}
