// Calls between the parts of a service on different brokers. A call to this broker skips the
// network, and a broker that does not respond is a result instead of an error.
import { OperatingError } from '../../base/errors.ts'
import type { PeerMethod, Peers } from '../../peer/peers.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Input } from '../../wire/schema.ts'

/** Time limit of a call. All calls are idempotent, so a retry soon reaches a new leader. */
const CALL_MS = 2500

type Reaching = Pick<Peers, 'selfId' | 'call' | 'callHere'>

interface Calling {
  readonly member: { readonly peers: Reaching & Pick<Peers, 'handle'> }
  readonly ports: { readonly clock: Clock }
}

/** Calls a broker, which may be this one. Resolves to null if it does not respond. */
export type Caller<Q, R> = (brokerId: number, request: Q) => Promise<R | null>

/** Serves a method to other brokers, and returns the function that calls it. */
export function serveMethod<Q, R>(
  { member: { peers }, ports: { clock } }: Calling,
  method: PeerMethod<Q, R>,
  handle: (request: Q) => Promise<R>,
): Caller<Q, R> {
  peers.handle(method, handle as (request: Q) => Promise<Input<R>>)
  return (brokerId, request) => atBroker({ peers, clock }, brokerId, method, request)
}

/** Calls a method once. See `Caller`. */
export async function atBroker<Q, R>(
  { peers, clock }: { readonly peers: Reaching; readonly clock: Clock },
  brokerId: number,
  method: PeerMethod<Q, R>,
  request: NoInfer<Q>,
  timeoutMs = CALL_MS,
): Promise<R | null> {
  if (brokerId === peers.selfId) return peers.callHere(method, request)
  if (brokerId < 0) return null
  const deadlineMs = clock.monotonicMs() + timeoutMs
  try {
    return await peers.call(method, brokerId, request as Input<Q>, { deadlineMs })
  } catch (error) {
    if (error instanceof OperatingError) return null
    throw error
  }
}
