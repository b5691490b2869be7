// Adds topic names to log lines. Most components identify topics only by id, but operators know
// them by name. A line that contains an object key also gets the partition and base offset.
import type { Telemetry } from '../../ports/telemetry.ts'

type Fields = Readonly<Record<string, unknown>>

/** Matches an object key. Captures the topic id, the partition and a segment's base offset. */
const KEY =
  /\b[0-9a-f]{2}\/([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})\/(\d+)\/(?:seg\/0*(\d+)-)?/

/** Wraps `telemetry` so that log lines include the topic names that `nameOf` resolves. */
export const withTopicNames = (
  telemetry: Telemetry,
  nameOf: (topicId: string) => string | undefined,
): Telemetry => ({
  counter: (...args) => telemetry.counter(...args),
  forget: (...args) => telemetry.forget?.(...args),
  histogram: (...args) => telemetry.histogram(...args),
  gauge: (...args) => telemetry.gauge(...args),
  log: (level, event, fields) =>
    telemetry.log(level, event, fields && withTopicName(fields, nameOf)),
})

function withTopicName(fields: Fields, nameOf: (topicId: string) => string | undefined): Fields {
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
      topic,
      partition: Number(partition),
      ...(offset !== undefined && { offset: Number(offset) }),
      ...fields,
    }
  }
  return fields
}
