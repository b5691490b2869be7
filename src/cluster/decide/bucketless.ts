// The marks of brokers that cannot use a store which other brokers reach. Each broker sets and
// removes its own. A mark outlasts a restart, because only a working store disproves it.
//
// All marks share one property, as in `3:main 4:backup`.
import type { ClusterImage } from '../image.ts'

/** The name of the property. It is absent while no broker has a mark. */
export const BUCKETLESS_PROPERTY = 'diskless.bucketless'

const marksIn = (image: ClusterImage): readonly string[] =>
  image.property(BUCKETLESS_PROPERTY)?.split(' ') ?? []

/** Whether a broker lacks the store of this name. */
export const lacksStore = (image: ClusterImage, id: number, store: string): boolean =>
  marksIn(image).includes(`${id}:${store}`)

/** The names of the stores that a broker lacks. */
export const storesLacked = (image: ClusterImage, id: number): string[] =>
  marksIn(image).flatMap((mark) => (parseInt(mark) === id ? mark.slice(mark.indexOf(':') + 1) : []))

/** Whether a broker lacks any store. */
export const isBucketless = (image: ClusterImage, id: number): boolean =>
  marksIn(image).some((mark) => parseInt(mark) === id)

/** Whether two images have the same marks. */
export const sameBucketless = (a: ClusterImage, b: ClusterImage): boolean =>
  a.property(BUCKETLESS_PROPERTY) === b.property(BUCKETLESS_PROPERTY)

/** The value of the property with or without one mark. It drops the marks of removed brokers. */
export function marksWith(
  image: ClusterImage,
  { id, store }: { readonly id: number; readonly store: string },
  isMarked: boolean,
): string | null {
  const own = `${id}:${store}`
  const others = marksIn(image).filter((mark) => mark !== own && image.broker(parseInt(mark)))
  return [...others, ...(isMarked ? [own] : [])].join(' ') || null
}
