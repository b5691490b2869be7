// The call with which a broker passes a request to the leader of the schema registry.
import type { PeerMethod } from '../../../peer/calls.ts'
import { peerMethod } from '../../../peer/methods.ts'

interface Message {
  readonly json: Uint8Array
}

/** Carries a RegistryRequest and its Reply, as JSON. */
export const CALL_REGISTRY: PeerMethod<Message, Message> = peerMethod(
  ['CallRegistry', 170, 'forward'],
  [['json', 'bytes']],
  [['json', 'bytes']],
)
