// Sends a batch of events to a broker: the gateway's own, or another over HTTP.
//
// An event with a key must not overtake one that the intake has acknowledged. A gateway has nothing
// there only if a look has shown that since its last write. Otherwise, or if a broker suspects
// records there, it waits briefly for the drain. If that is in vain, the events follow into the
// intake (store.ts), unless that would never end (core/following.ts). A broker's own gateway has no
// intake.
import type { GatewayDeps } from '../../../../edge/deps.ts'
import { BATCH_TYPE } from '../../../../edge/media-types.ts'
import { ProblemError, problemOf } from '../../../../edge/problems.ts'
import { invalidResponse, jsonOf, passedOn } from '../../../../edge/upstream/responses.ts'
import { unsignedOf } from '../../../../edge/upstream/responses.ts'
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import { withRetries, within } from '../../../flow/backoff.ts'
import { LogLimiter } from '../../../flow/log-limiter.ts'
import type { AppendPlace } from '../../../ports/upstream.ts'
import { recordCount } from '../../../record/header.ts'
import type { IntakeStore } from '../../../tier/intake/inbox.ts'
import { Following } from '../core/following.ts'
import type { EventPlace, EventTarget } from '../ports/events.ts'

/** How long events wait for the drain. Two such waits fit into the patience of store.ts. */
const DRAIN_WAIT_MS = 800
const DRAIN_BACKOFF = { firstMs: 50, waitMsMax: 200 }

/** The state of one topic's intake, as a gateway knows it. */
interface Trail {
  /** The gateway's last receipt, or null once that is known to be drained. */
  receipt?: string | null
  readonly following: Following
  readonly warnings: LogLimiter
}

/** The place of an event. It may lie before those of earlier events that are in the intake. */
export type SentEvent = EventPlace & { readonly mayOvertake?: true }

const TRAILS = new WeakMap<IntakeStore, Map<string, Trail>>()

function trailOf(inbox: IntakeStore, topic: string): Trail {
  const trails = TRAILS.get(inbox) ?? new Map<string, Trail>()
  const trail = trails.get(topic) ?? { following: new Following(), warnings: new LogLimiter() }
  TRAILS.set(inbox, trails.set(topic, trail))
  return trail
}

/** Notes that an event with a key waits in the intake. Brokers see it at their next poll. */
export function noteWaiting(inbox: IntakeStore, topic: string, receipt: string): void {
  trailOf(inbox, topic).receipt = receipt
}

/** A broker would take the events, but earlier ones may wait in the intake. */
export class BehindError extends OperatingError {
  constructor() {
    super('retry', 'Earlier events are still in the intake: retry later')
  }
}

/** Returns the place of each event. Throws like `sendNow`, or BehindError. */
export async function sendInOrder(
  deps: GatewayDeps,
  to: AppendPlace,
  batch: Uint8Array,
): Promise<readonly SentEvent[]> {
  const { inbox, clock } = deps
  if (inbox === undefined) return sendNow(deps, to, batch)
  const trail = trailOf(inbox, to.topic)
  const { receipt } = trail
  try {
    // Even a refusal shows that the topic still has its id.
    return await sendNow(deps, to, batch, receipt === null ? 'if-behind' : 'always')
  } catch (error) {
    if (!(error instanceof KafkaError) || error.code !== ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)
      throw error
  }
  const last = { topicId: to.expectedId ?? '', madeMs: clock.wallMs() + 1, count: 0, nonce: '' }
  const deadlineMs = clock.monotonicMs() + DRAIN_WAIT_MS
  const seen: { oldestMs?: number | null } = {}
  const isEndless = trail.following.isEndless(clock.wallMs())
  const attemptsMax = isEndless ? 1 : Infinity
  const looking = withRetries({ clock, deadlineMs, attemptsMax }, DRAIN_BACKOFF, async () => {
    seen.oldestMs = await inbox.waitingSince(last.topicId, last)
    if (seen.oldestMs !== null) throw new BehindError()
  })
  await within(clock, DRAIN_WAIT_MS, Promise.allSettled([looking]))
  const { oldestMs } = seen
  if (typeof oldestMs === 'number') trail.following.note(clock.wallMs(), oldestMs)
  // A silent store delays no event for the sake of other gateways.
  if (oldestMs === undefined ? receipt !== null : oldestMs !== null) {
    if (isEndless) return overtake(deps, to, batch)
    throw new BehindError()
  }
  if (trail.receipt === receipt) trail.receipt = null
  return sendNow(deps, to, batch)
}

/**
 * Like `sendNow`, for events that earlier ones in the intake should have preceded. It warns first,
 * because a broker may store them although its response is late or lost.
 */
export async function overtake(
  deps: GatewayDeps,
  to: AppendPlace,
  batch: Uint8Array,
): Promise<readonly SentEvent[]> {
  const [{ inbox, clock }, { topic }] = [deps, to]
  if (inbox && trailOf(inbox, topic).warnings.admits(clock.monotonicMs()))
    deps.log?.('warn', 'webhooks overtake the intake', { topic })
  return (await sendNow(deps, to, batch)).map((place) => ({ ...place, mayOvertake: true }))
}

/** Returns the place of each event. Throws like `Upstream.append`, or a 503 for old brokers. */
async function sendNow(
  { events, forwarder }: GatewayDeps,
  to: AppendPlace,
  batch: Uint8Array,
  yields: EventTarget['yields'] = 'never',
): Promise<readonly EventPlace[]> {
  try {
    if (events !== undefined) return await events.store({ ...to, yields }, batch)
    if (forwarder === undefined) throw new OperatingError('retry', 'This gateway has no broker')
    const path = `/v1/topics/${to.topic}/events?id=${to.expectedId}&yields=${yields}`
    const request = { path, type: BATCH_TYPE, body: batch, place: to, isIdempotent: true }
    const places: unknown = jsonOf(await forwarder.send({ ...request, method: 'POST', call: {} }))
    if (!Array.isArray(places) || places.length !== recordCount(batch, 0))
      throw invalidResponse(true)
    return (places as (Partial<EventPlace> | null)[]).map((place) => ({
      partition: unsignedOf(place?.partition, true),
      offset: unsignedOf(place?.offset, true),
      isDuplicate: place?.isDuplicate === true,
    }))
  } catch (error) {
    // A sender repeats a 503, and the brokers may be upgraded by then.
    const problem = problemOf(passedOn(error, 'endpoints'))
    throw problem?.status === 501 ? new ProblemError({ ...problem, status: 503 }, error) : error
  }
}
