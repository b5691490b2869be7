// Batches intake requests per topic. Requests that arrive during an upload share the next object,
// so a thousand requests cost only a few writes and reads. The first request is sent at once, and a
// timer limits the wait behind a stuck upload.
//
//   first request ──▶ in flight
//   later requests ──▶ grouped ──previous upload done, group full or timer──▶ in flight
import { OperatingError } from '../../base/errors.ts'
import { MiB } from '../../base/units.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import { bytesOf, type IntakeRequest } from './intake-object.ts'
import type { IntakeName, IntakePlace } from './intake-keys.ts'
import { ProducerCounts } from './producer-counts.ts'

const OBJECT_BYTES_MAX: number = 4 * MiB
const REQUESTS_MAX = 1_000
/** Maximum time that a group waits for the previous upload. */
const LINGER_MS = 50
/** Maximum bytes queued or in flight. Further requests fail with `retry`. */
const IN_FLIGHT_BYTES_MAX: number = 256 * MiB

interface Group {
  readonly requests: IntakeRequest[]
  readonly producers: ProducerCounts
  bytes: number
  readonly sent: Promise<IntakeName>
  readonly send: () => void
  readonly cancel: Cancel
}

interface TopicQueue {
  /** Number of uploads in flight. */
  inFlight: number
  /** The requests that wait for the next upload. */
  group: Group | null
}

/** Groups requests into objects and uploads them with `put`. */
export class RequestBatcher {
  readonly #clock: Pick<Clock, 'after'>
  readonly #put: (topicId: string, requests: readonly IntakeRequest[]) => Promise<IntakeName>
  readonly #queues = new Map<string, TopicQueue>()
  #bytes = 0

  constructor(
    clock: Pick<Clock, 'after'>,
    put: (topicId: string, requests: readonly IntakeRequest[]) => Promise<IntakeName>,
  ) {
    this.#clock = clock
    this.#put = put
  }

  /** Resolves once the request is durable. Throws `retry` if overloaded, or the error of `put`. */
  async add(topicId: string, request: IntakeRequest): Promise<IntakePlace> {
    const bytes = bytesOf(request)
    if (this.#bytes + bytes > IN_FLIGHT_BYTES_MAX) {
      throw new OperatingError('retry', 'Too many records are in flight to the store: try again')
    }
    this.#bytes += bytes
    try {
      const queue = this.#queues.get(topicId) ?? { inFlight: 0, group: null }
      this.#queues.set(topicId, queue)
      // The drain orders batches of one partition only per object, so this request needs its own.
      const isSplit = repeatsPartition(request)
      if (queue.group !== null && (isSplit || !hasRoom(queue.group, request, bytes)))
        queue.group.send()
      const group = queue.group ?? this.#open(topicId, queue)
      const index = group.requests.push(request) - 1
      group.producers.add([request])
      group.bytes += bytes
      if (isSplit || queue.inFlight === 0) group.send()
      return { name: await group.sent, index }
    } finally {
      this.#bytes -= bytes
    }
  }

  #open(topicId: string, queue: TopicQueue): Group {
    const { promise, resolve } = Promise.withResolvers<void>()
    const requests: IntakeRequest[] = []
    const send = (): void => {
      queue.group = null
      queue.inFlight++
      group.cancel()
      resolve()
    }
    const sent = promise
      .then(() => this.#put(topicId, requests))
      .finally(() => {
        queue.inFlight--
        if (queue.group !== null) queue.group.send()
        else if (queue.inFlight === 0) this.#queues.delete(topicId)
      })
    const cancel = this.#clock.after(LINGER_MS, send)
    const group = { requests, producers: new ProducerCounts(), bytes: 0, sent, send, cancel }
    queue.group = group
    return group
  }
}

/** Whether several batches of a request are for the same partition. */
export const repeatsPartition = (request: IntakeRequest): boolean =>
  new Set(request.map(({ partition }) => partition)).size < request.length

const hasRoom = (group: Group, request: IntakeRequest, bytes: number): boolean =>
  group.requests.length < REQUESTS_MAX &&
  group.bytes + bytes <= OBJECT_BYTES_MAX &&
  group.producers.hasRoom([request])
