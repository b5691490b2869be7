// The general step: a user's functions with a state and named timers for each key. The effects of a
// call are collected and applied after it has returned.
import { checkChoice, settled, timeOf } from '../core/error.ts'
import type { Context, Operator } from '../core/graph.ts'
import { Item, NO_ORIGIN, keyOf, type Key, type StreamRecord } from '../core/record.ts'
import { escapeKey, storable, unescapeKey } from '../core/state.ts'
import type { Timeline } from '../core/time/timeline.ts'
import { checkNumbers, pack, unpack } from '../core/values.ts'

const TIMER_NAME_LENGTH_MAX = 200

/** A timer fires once its clock has reached `time`. */
export interface Timer {
  readonly name: string
  readonly time: number
  readonly clock: 'event' | 'wall'
}

/** One key during one call. */
export interface KeyContext<S, Out> {
  readonly key: string
  /** Assign or change it. Undefined deletes it. */
  state: S | undefined
  /** The wall clock in Unix ms, which a test driver controls. */
  readonly now: number
  /** The defaults are this key, and the time of the record or timer. */
  emit(value: Out, options?: { readonly key?: Key; readonly timestamp?: number | Date }): void
  /** Replaces the key's timer of that name. The default clock is the event time. */
  setTimer(name: string, time: number | Date, clock?: Timer['clock']): void
  clearTimer(name: string): void
}

/** The functions of a general step. */
export interface Handlers<V, W, S, Out> {
  onRecord(record: StreamRecord<V, W>, context: KeyContext<S, Out>): void
  onTimer?(timer: Timer, context: KeyContext<S, Out>): void
}

type Saved = readonly [timers: readonly Timer[], state?: unknown]

/** Returns the operator. */
export function customStep(
  context: Context,
  handlers: Handlers<unknown, unknown, unknown, unknown>,
): Operator {
  const { state, prefix } = context
  const load = (id: string): Saved => unpack(state.get(prefix + id) ?? '[[]]')
  const save = (id: string, timers: readonly Timer[], value: unknown): void => {
    const saved = value === undefined ? [timers] : [timers, value]
    const before = state.get(prefix + id)
    // A first state may begin at Infinity, as a minimum does.
    const text = value === undefined && timers.length === 0 ? null : storable(pack(saved))
    if (text !== before) state.set(prefix + id, text && checkNumbers(text, before ?? text))
  }

  const call = (
    id: string,
    cause: Item,
    run: (key: KeyContext<unknown, unknown>) => unknown,
    fired?: Timer,
  ) => {
    const [before, value] = load(id)
    const timers = new Map(before.map((timer) => [timer.name, timer]))
    const results: Item[] = []
    const checkOpen = (): void => {
      if (Object.isFrozen(keyContext))
        throw new TypeError(
          'onRecord or onTimer has returned: only forEach and mapAsync may be asynchronous',
        )
    }
    const keyContext: KeyContext<unknown, unknown> = {
      key: cause.key as string,
      state: value,
      now: context.now(),
      emit(result, { key = cause.key, timestamp = cause.timestamp } = {}) {
        checkOpen()
        // The copy keeps later changes of the state out of the result.
        results.push(new Item(keyOf(key), unpack(pack(result)), timeOf(timestamp), cause))
      },
      setTimer(name, time, clock = 'event') {
        checkOpen()
        if (handlers.onTimer === undefined) throw new TypeError('A timer needs onTimer')
        if (typeof name !== 'string' || name.length > TIMER_NAME_LENGTH_MAX)
          throw new TypeError(`A timer needs a name of up to ${TIMER_NAME_LENGTH_MAX} characters`)
        checkChoice("A timer's clock", clock, ['event', 'wall'])
        if (name === fired?.name && clock === fired.clock && timeOf(time) <= fired.time)
          throw new RangeError(`Timer '${name}' would fire without end: set it after ${fired.time}`)
        timers.set(name, { name, time: timeOf(time), clock })
      },
      clearTimer(name) {
        checkOpen()
        timers.delete(name)
      },
    }
    settled(run(keyContext))
    // A change from a later callback would be lost, so it must throw.
    Object.freeze(keyContext)
    save(id, [...timers.values()], keyContext.state)
    for (const timer of before) {
      if (timers.get(timer.name) === timer) timers.delete(timer.name)
      else timelines[timer.clock].delete(timer.time, `${id} ${escapeKey(timer.name)}`)
    }
    for (const { name, time, clock } of timers.values())
      timelines[clock].add(time, `${id} ${escapeKey(name)}`, '0')
    for (const result of results) context.emit(result)
  }

  const timelineOf = (clock: Timer['clock'], until: () => number): Timeline =>
    context.timeline(clock, {
      until,
      emits: clock === 'event',
      read: ({ id }) => load(id.split(' ')[0] ?? ''),
      fire({ time, id: timerId }) {
        const [id = '', escaped = ''] = timerId.split(' ')
        const name = unescapeKey(escaped)
        const [timers, value] = load(id)
        save(
          id,
          timers.filter((timer) => timer.name !== name),
          value,
        )
        const cause = new Item(unescapeKey(id), null, time, NO_ORIGIN)
        const fired = { name, time, clock }
        call(id, cause, (key) => handlers.onTimer?.(fired, key), fired)
      },
    })
  const timelines = {
    event: timelineOf('event', context.time),
    wall: timelineOf('wall', context.now),
  }
  return {
    read: (_, id) => load(id),
    accept: (item, id) => call(id, item, (key) => handlers.onRecord(item, key)),
  }
}
