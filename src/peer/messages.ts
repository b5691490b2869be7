// The schemas of the handshake and of call envelopes. The handshake precedes version negotiation,
// so its messages stay at version 0 and can only gain tagged fields.
import { Writer } from '../base/writer.ts'
import { encode } from '../wire/codec.ts'
import type { Field, Input, Schema } from '../wire/schema.ts'
import type { PeerProcess } from './processes.ts'

/** An inclusive range of protocol versions. */
export interface VersionRange {
  readonly min: number
  readonly max: number
}

/** The versions of the internal protocol that this build supports. */
export const PEER_VERSIONS: VersionRange = { min: 0, max: 0 }

const schema = <T>(name: string, fields: readonly Field[]): Schema<T> => {
  return { name, key: null, min: 0, max: 0, flexibleFrom: 0, fields }
}

/** The first message in each direction. */
export const CHALLENGE: Schema<{ readonly magic: number; readonly nonce: Uint8Array }> = schema(
  'PeerChallenge',
  [
    ['magic', 'uint32'],
    ['nonce', 'bytes'],
  ],
)

/** The second message: an encoded Hello and its HMAC. Both are empty to reject a wrong key. */
export const PROOF: Schema<{ readonly hello: Uint8Array; readonly mac: Uint8Array }> = schema(
  'PeerProof',
  [
    ['hello', 'bytes'],
    ['mac', 'bytes'],
  ],
)

/** A broker's description of itself. */
export interface Hello extends PeerProcess {
  readonly versionMin: number
  readonly versionMax: number
  readonly nodeId: number
  /** The node id that the sender expects on the other side, or -1 for any. */
  readonly expectedId: number
  /** Null until the sender knows its cluster. */
  readonly clusterId: string | null
  /** The kind of channel that the dialer requests and the acceptor confirms. Empty for none. */
  readonly channel: string
  readonly wallMs: number
  /** The highest broker epoch of the other side that the sender knows, or -1. */
  readonly yourEpoch: number
  /** With a cluster id: the `cluster.restore` that began its metadata, 0, or -1 if not known. */
  readonly restores?: number
}

/** The schema of `Hello`. */
export const HELLO: Schema<Hello> = schema('PeerHello', [
  ['versionMin', 'int16'],
  ['versionMax', 'int16'],
  ['nodeId', 'int32'],
  ['expectedId', 'int32'],
  ['clusterId', 'string', { nullFrom: 0 }],
  ['channel', 'string'],
  ['wallMs', 'float64'],
  ['incarnation', 'string', { tag: 0 }],
  ['brokerEpoch', 'int64', { tag: 1, default: -1 }],
  ['yourEpoch', 'int64', { tag: 2, default: -1 }],
  ['restores', 'int32', { tag: 3, default: 0 }],
])

/** The method key that cancels the call with the same id. No request follows its header. */
export const CANCEL_KEY = -1

/** Precedes a request. */
export const REQUEST_HEADER: Schema<{ readonly id: number; readonly key: number }> = schema(
  'PeerRequestHeader',
  [
    ['id', 'int64'],
    ['key', 'int16'],
  ],
)

/** Precedes a response, or replaces it if the call failed. */
export interface ResponseHeader {
  readonly id: number
  /** Empty on success, `dropped` for a discarded response, `kafka`, or an OperatingError's kind. */
  readonly failure: string
  readonly code: number
  readonly message: string
}

/** The schema of `ResponseHeader`. */
export const RESPONSE_HEADER: Schema<ResponseHeader> = schema('PeerResponseHeader', [
  ['id', 'int64'],
  ['failure', 'string'],
  ['code', 'int16'],
  ['message', 'string'],
])

/** Returns the version of a message on a channel of `channelVersion`. */
export const versionOn = ({ min, max }: VersionRange, channelVersion: number): number =>
  Math.max(min, Math.min(max, channelVersion))

/** Encodes a message into bytes that the caller owns. */
export function encoded<T>(message: Schema<T>, value: Input<T>, channelVersion = 0): Uint8Array {
  const writer = new Writer()
  encode(message, versionOn(message, channelVersion), value, writer)
  return writer.bytes()
}
