// Defines a remote procedure between brokers, beside the code that serves it. Brokers of different
// releases meet during an upgrade, so a released method keeps its key and channel, and a key is
// never reused. test/peer/methods.test.ts lists the keys that are taken.
import type { Field } from '../wire/schema.ts'
import type { PeerMethod } from './calls.ts'

/** The name, the key and the channel of a method. */
export type MethodId = readonly [name: string, key: number, channel: 'calls' | 'forward']

/** Defines a method with one flexible version, so a later release can add tagged fields. */
export function peerMethod<Q, R>(
  [name, key, channel]: MethodId,
  request: readonly Field[],
  response: readonly Field[],
): PeerMethod<Q, R> {
  const versions = { key: null, min: 0, max: 0, flexibleFrom: 0 }
  return {
    key,
    channel,
    request: { ...versions, name: `${name}Request`, fields: request },
    response: { ...versions, name: `${name}Response`, fields: response },
  }
}
