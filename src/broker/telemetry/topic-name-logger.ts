// A log for people. Most of a broker knows topics by their ids alone, and objects in a store by
// keys that are made of them; people know topics by their names. So each line that speaks of an id
// is given the name here, and for a key the partition and the offset as well.
import type { Telemetry } from '../../ports/telemetry.ts'

type Fields = Readonly<Record<string, unknown>>

/** A key of an archived object: topic, partition and, for a segment, its first offset. */
const KEY =
  /\b[0-9a-f]{2}\/([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})\/(\d+)\/(?:seg\/0*(\d+)-)?/

/** `telemetry`, with the names of topics in its log; `nameOf` knows those that there are. */
export const namingTopics = (
  telemetry: Telemetry,
  nameOf: (topicId: string) => string | undefined,
): Telemetry => ({
  counter: (...given) => telemetry.counter(...given),
  histogram: (...given) => telemetry.histogram(...given),
  gauge: (...given) => telemetry.gauge(...given),
  log: (level, event, fields) => telemetry.log(level, event, fields && named(fields, nameOf)),
})

function named(fields: Fields, nameOf: (topicId: string) => string | undefined): Fields {
  const { topicId, ...others } = fields
  if (typeof topicId === 'string') {
    const topic = nameOf(topicId)
    return topic === undefined ? fields : { topic, ...others }
  }
  if ('topic' in fields || 'archive' in fields) return fields
  for (const value of Object.values(fields)) {
    const [, id, partition, offset] = (typeof value === 'string' && KEY.exec(value)) || []
    const topic = id === undefined ? undefined : nameOf(id)
    if (topic === undefined) continue
    return {
      ...{ topic, partition: Number(partition) },
      ...(offset !== undefined && { offset: Number(offset) }),
      ...fields,
    }
  }
  return fields
}
