// The records of a queue's topic of dead jobs (cluster/decide/internal-topics.ts). Each has the
// key, value and headers of its job, and one more header with the job's origin and fate as JSON.
// That header comes last, so a producer cannot forge it.
import { hex } from '../../../../base/bytes.ts'
import { FormatError } from '../../../../base/errors.ts'
import type { Crypto } from '../../../../ports/crypto.ts'
import type { NewRecord } from '../../../../record/builder.ts'
import { DEAD_JOBS_PREFIX, type DeadJob, type Job } from '../../ports/queues.ts'

const encoder = new TextEncoder()
const decoder = new TextDecoder()
const HEADER = '__dead_job'

/** Returns the name of the topic that holds the dead jobs of a queue. */
export function deadJobsTopic(
  crypto: Crypto,
  queue: { readonly topic: string; readonly group: string },
): string {
  const digest = crypto.sha256(encoder.encode(`${queue.topic} ${queue.group}`))
  return DEAD_JOBS_PREFIX + hex(digest.subarray(0, 16))
}

/** Encodes a dead job. */
export function letterOf({ key, value, headers, ...fate }: DeadJob): NewRecord {
  const last = { key: encoder.encode(HEADER), value: encoder.encode(JSON.stringify(fate)) }
  return { timestampMs: fate.failedMs, key, value, headers: [...headers, last] }
}

/** Decodes a dead job. Throws FormatError if the record is none. */
export function deadJobOf({
  key,
  value,
  headers,
}: Pick<Job, 'key' | 'value' | 'headers'>): DeadJob {
  const last = headers.at(-1)
  if (!last?.value || decoder.decode(last.key) !== HEADER) {
    throw new FormatError('A record among the dead jobs was not written by a broker')
  }
  const fate = JSON.parse(decoder.decode(last.value)) as DeadJob
  return { ...fate, key, value, headers: headers.slice(0, -1) }
}
