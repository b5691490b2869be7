// Turns the form of an export into the route's parameters, and reads what the response promises.
import type { Query } from '../app/url.ts'

/** The most partitions that one export takes. */
export const PARTITIONS_MAX = 64

/** The form, as its URL holds it. Times are local, as `datetime-local` inputs write them. */
export type Selection = Readonly<Partial<Record<string, string>>>

/** Expands `0-2, 5` for a topic with `count` partitions. Empty text selects the first ones. */
export function partitionsIn(text: string, count: number): number[] | string {
  const chosen = new Set<number>()
  for (const part of (text.trim() || `0-${Math.min(count, PARTITIONS_MAX) - 1}`).split(',')) {
    const [, first, last = first] = /^\s*(\d+)\s*(?:[-–]\s*(\d+)\s*)?$/.exec(part) ?? []
    if (!(Number(first) <= Number(last))) return 'Enter partitions like 0-3, 7.'
    if (Number(last) >= count) return `The last partition is ${count - 1}.`
    for (let at = Number(first); at <= Number(last); at++) {
      if (chosen.add(at).size > PARTITIONS_MAX) return `Choose at most ${PARTITIONS_MAX}.`
    }
  }
  return [...chosen]
}

/** Returns the parameters of the export route. */
export function parametersOf(form: Selection, partitions: readonly number[], count: number): Query {
  const { range, format, fromOffset, toOffset } = form
  const time = (text = ''): string => (text && new Date(text).toJSON()) ?? text
  return {
    format,
    partitions: partitions.length === count ? null : partitions.join(),
    ...(range === 'time' && { from: time(form['from']), to: time(form['to']) }),
    ...(range === 'offsets' && { fromOffset, toOffset }),
    decode: format === 'kafka' ? null : form['decode'],
  }
}

/** Returns the number of offsets in a `Stratalog-Ranges` header. */
export const offsetsIn = (ranges: string): number =>
  Array.from(ranges.matchAll(/:(\d+)-(\d+)/g)).reduce(
    (sum, [, from, to]) => sum + Number(to) - Number(from),
    0,
  )
