// Turns the options of a window into its operator.
import { checkChoice, checkOptions, integer, named } from '../core/error.ts'
import type { Stateful, Timing } from '../core/graph.ts'
import { hoppingWindows, type Fold } from './aggregate.ts'
import { sessionWindows } from './sessions.ts'
import { slidingWindows } from './sliding.ts'

/** The most hopping windows that hold one record. */
const OVERLAP_MAX = 10_000

/** How a step treats records that are out of order. */
export interface Lateness {
  /** How long the step waits for them, in event time. */
  readonly graceMs?: number
  /** A topic for those that come even later. Without one they are only counted. */
  readonly late?: string
}

/** The kind and size of windows. */
export type WindowOptions = Lateness & {
  /** `updates`, the default, emits a result for each record, and `final` one for each window. */
  readonly emit?: 'updates' | 'final'
} & (
    | { readonly type: 'tumbling' | 'sliding'; readonly sizeMs: number }
    | { readonly type: 'hopping'; readonly sizeMs: number; readonly everyMs: number }
    | { readonly type: 'session'; readonly gapMs: number }
  )

const SIZES = {
  tumbling: ['sizeMs'],
  hopping: ['sizeMs', 'everyMs'],
  sliding: ['sizeMs'],
  session: ['gapMs'],
}

/** Checks the options about late records. */
export const timingOf = (
  label: string,
  { graceMs = 0, late }: Lateness,
  emitsLater: boolean,
  holdMs = 0,
): Timing => ({
  emitsLater,
  graceMs: integer(`graceMs of ${label}`, graceMs),
  holdMs: graceMs + holdMs,
  late: late === undefined ? late : { label, topic: named(`The late topic of ${label}`, late) },
})

/** Returns the parts of a step that depend on its window. Throws TypeError. */
export function windowed(
  label: string,
  options: WindowOptions,
  fold: Fold,
): Pick<Stateful, 'shape' | 'timing' | 'open'> {
  checkChoice(`The window type of ${label}`, String(options.type), Object.keys(SIZES))
  checkOptions(label, options, ['type', ...SIZES[options.type], 'graceMs', 'late', 'emit'])
  checkChoice(`emit of ${label}`, options.emit, ['updates', 'final'])
  const folding = { fold, isFinal: options.emit === 'final' }
  if (options.type === 'session') {
    const gapMs = integer(`gapMs of ${label}`, options.gapMs, 1)
    return {
      shape: `sessions with a gap of ${gapMs} ms`,
      timing: timingOf(label, options, folding.isFinal, gapMs),
      open: (context) => sessionWindows(context, folding, gapMs),
    }
  }
  const timing = timingOf(label, options, folding.isFinal)
  const sizeMs = integer(`sizeMs of ${label}`, options.sizeMs, 1)
  if (options.type === 'sliding') {
    const shape = `sliding windows of ${sizeMs} ms`
    return { shape, timing, open: (context) => slidingWindows(context, folding, sizeMs) }
  }
  const everyMs = options.type === 'hopping' ? options.everyMs : sizeMs
  integer(`everyMs of ${label}`, everyMs, Math.ceil(sizeMs / OVERLAP_MAX), sizeMs)
  const shape = `windows of ${sizeMs} ms every ${everyMs} ms`
  return { shape, timing, open: (context) => hoppingWindows(context, folding, { sizeMs, everyMs }) }
}
