// Tells a user how the records that a push will send differ from those of the place that she has
// asked for. The losses cannot say that, because they count only what is removed later.
import type { TopicImage } from '../../../cluster/image.ts'
import type { PushFrom } from '../ports/pushes.ts'
import type { PushDeps } from './context.ts'
import { offsetsAt } from './progress.ts'

/** A user's clock may be ahead by this much. */
const SKEW_MS = 60_000

const COMPACTED = 'The losses omit the earlier records that compaction removes, also from now on'
const AHEAD = 'That place is after the end of a partition, so the push sends earlier records too'

/** Returns the notes on a place. A replay leaves a partition alone that ends before it. */
export async function placeNotes(
  deps: PushDeps,
  topic: TopicImage,
  from: PushFrom,
  action: 'create' | 'replay',
): Promise<string[]> {
  if (from === 'end') return []
  const [starts, offsets, ends] = [
    await offsetsAt(deps, topic, 'start'),
    await offsetsAt(deps, topic, from),
    await offsetsAt(deps, topic, 'end'),
  ]
  const hasHistory = offsets.some((offset, partition) => offset < (ends[partition] ?? 0))
  const notes = hasHistory && deps.settings.topic(topic.configs).isCompacting ? [COMPACTED] : []
  if (from === 'start') return notes
  const isAhead =
    'offset' in from
      ? ends.some((end) => end < from.offset)
      : from.timeMs > deps.ports.clock.wallMs() + SKEW_MS
  if (isAhead && action === 'create') notes.push(AHEAD)
  const places = starts.flatMap((start, partition) => {
    // The times of deleted records are unknown.
    const asked = 'offset' in from ? from.offset : Math.max(0, (offsets[partition] ?? 0) - 1)
    return asked < start ? `${topic.name}-${partition} before offset ${start}` : []
  })
  const [first] = places
  if (first === undefined) return notes
  const others =
    places.length > 1 ? `, and those of ${places.length - 1} more of its partitions,` : ''
  return [...notes, `The records of ${first}${others} are deleted, so the push starts after them`]
}
