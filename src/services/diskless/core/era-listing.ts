// Lists packs and order objects by their eras. A bucket with versioning keeps a marker for each
// deleted object, and a listing is slow across many of those. So a listing covers one span of ten
// eras, whose keys share all digits but the last.
import type { ListedObject, ObjectStore } from '../../../ports/object-store.ts'
import { listAll } from '../../../tier/bucket/bulk-operations.ts'
import { ORDER_PREFIX, PACKS_PREFIX } from '../../../tier/keys.ts'

/** A pack or an order object. */
export interface EraObject extends ListedObject {
  readonly era: number
}

/** The objects of one life, in some spans or, with null, in all. */
export interface Scope {
  readonly restores: number
  readonly spans: readonly number[] | null
}

const ERAS_PER_SPAN = 10
const PREFIXES = { packs: PACKS_PREFIX, orders: ORDER_PREFIX }
const ERA = /^\w+\/\d+\/(\d{10})-/

/** The span of an era. */
export const spanOf = (era: number): number => Math.floor(Math.max(era, 0) / ERAS_PER_SPAN)

/** The spans from `first` to `last`. */
export const spansBetween = (first: number, last: number): number[] =>
  Array.from({ length: Math.max(last - first + 1, 0) }, (_, at) => first + at)

/** Draws a span below `end` to search for late uploads. Recent ones are the most likely. */
export const earlierSpan = (end: number, random: number): number[] =>
  end === 0 ? [] : [end - Math.floor((end + 1) ** random)]

/** Yields the objects of a scope by ascending era, if its spans ascend. */
export async function* listEras(
  store: ObjectStore,
  kind: keyof typeof PREFIXES,
  { restores, spans }: Scope,
): AsyncGenerator<EraObject> {
  const life = `${PREFIXES[kind]}${String(restores).padStart(5, '0')}/`
  for (const span of spans?.map((one) => String(one).padStart(9, '0')) ?? ['']) {
    for await (const object of listAll(store, life + span)) {
      const digits = ERA.exec(object.key)?.[1]
      if (digits !== undefined) yield { ...object, era: Number(digits) }
    }
  }
}
