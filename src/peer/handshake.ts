// The handshake of an internal connection, as a state machine without I/O.
//
//   dialer ── challenge ─▶ acceptor      Each challenge is a random nonce. Each proof is a Hello
//          ◀─ challenge ──               and an HMAC over the sender's role, both nonces and that
//          ── proof ─────▶               Hello, so it cannot be replayed or reflected. The dialer
//          ◀─ proof ──────               proves itself first, so a stranger receives only a nonce.
//
// The key authenticates the start of a connection. Only TLS protects the frames that follow.
import { concatBytes } from '../base/bytes.ts'
import { FormatError, OperatingError } from '../base/errors.ts'
import { Reader } from '../base/reader.ts'
import type { Crypto } from '../ports/crypto.ts'
import { decode } from '../wire/codec.ts'
import type { Hello } from './messages.ts'
import { CHALLENGE, HELLO, PROOF, encoded } from './messages.ts'

/** "SLPR" in ASCII. */
const MAGIC = 0x534c5052
const NONCE_BYTES = 16
const SHA256_BLOCK_BYTES = 64

/** The inputs of one side of a handshake. */
export interface HandshakeOptions {
  readonly crypto: Pick<Crypto, 'sha256' | 'randomBytes'>
  readonly key: Uint8Array | null
  readonly isDialer: boolean
  /** Returns this side's Hello. The acceptor is given the dialer's. */
  hello(theirs: Hello | null): Hello
  send(frame: Uint8Array): void
}

/** The result of a successful handshake. */
export interface Agreement {
  readonly theirs: Hello
  readonly version: number
  /** Empty if the acceptor does not serve the requested kind of channel. */
  readonly channel: string
}

/** Both sides have the same node id. A broker that has dialed itself gets this too. */
export class SameIdError extends OperatingError {}

/** One side of a handshake. */
export class Handshake {
  readonly #options: HandshakeOptions
  #nonce: Uint8Array | null = null
  /** The dialer's nonce, then the acceptor's. Null until both are known. */
  #nonces: Uint8Array | null = null
  #ours: Hello | null = null

  constructor(options: HandshakeOptions) {
    this.#options = options
  }

  /** Sends the first message, if this side dials. */
  start(): void {
    if (this.#options.isDialer) this.#challenge()
  }

  /**
   * Consumes a frame. Returns null if another must follow, and an error if the two sides must not
   * talk. Throws FormatError if the other side is not a broker.
   */
  step(frame: Uint8Array): Agreement | OperatingError | null {
    const { isDialer } = this.#options
    if (this.#nonces === null) {
      const { magic, nonce } = decode(CHALLENGE, 0, new Reader(frame))
      if (magic !== MAGIC || nonce.length !== NONCE_BYTES) throw new FormatError('Not a challenge')
      const own = this.#nonce ?? this.#challenge()
      this.#nonces = concatBytes(isDialer ? [own, nonce] : [nonce, own])
      if (isDialer) this.#ours = this.#prove(this.#nonces, null)
      return null
    }
    const { hello, mac } = decode(PROOF, 0, new Reader(frame))
    if (!equalInConstantTime(mac, this.#mac(!isDialer, this.#nonces, hello))) {
      if (!isDialer) this.#options.send(encoded(PROOF, {}))
      const fault =
        this.#options.key === null ? 'this broker has no cluster key' : 'the cluster keys differ'
      return new OperatingError('refused', `${fault}; give all brokers the same --cluster-key-file`)
    }
    const theirs = decode(HELLO, 0, new Reader(hello))
    return agree(this.#ours ?? this.#prove(this.#nonces, theirs), theirs)
  }

  #challenge(): Uint8Array {
    this.#nonce = this.#options.crypto.randomBytes(NONCE_BYTES)
    this.#options.send(encoded(CHALLENGE, { magic: MAGIC, nonce: this.#nonce }))
    return this.#nonce
  }

  #prove(nonces: Uint8Array, theirs: Hello | null): Hello {
    const ours = this.#options.hello(theirs)
    const hello = encoded(HELLO, ours)
    const mac = this.#mac(this.#options.isDialer, nonces, hello)
    this.#options.send(encoded(PROOF, { hello, mac }))
    return ours
  }

  #mac(isDialer: boolean, nonces: Uint8Array, hello: Uint8Array): Uint8Array {
    const { crypto, key } = this.#options
    const message = concatBytes([Uint8Array.of(isDialer ? 1 : 2), nonces, hello])
    return hmacSha256(crypto, key ?? new Uint8Array(0), message)
  }
}

const restoresOf = ({ clusterId, restores = 0 }: Hello): number =>
  clusterId === null ? -1 : restores

/** Decides whether two brokers may talk. Both sides reach the same decision. */
function agree(ours: Hello, theirs: Hello): Agreement | OperatingError {
  const version = Math.min(ours.versionMax, theirs.versionMax)
  if (version < Math.max(ours.versionMin, theirs.versionMin)) {
    return new OperatingError(
      'refused',
      `it supports protocol versions ${theirs.versionMin} to ${theirs.versionMax} and this ` +
        `broker ${ours.versionMin} to ${ours.versionMax}; upgrade the older broker`,
    )
  }
  if (areOtherClusters(ours.clusterId, theirs.clusterId)) {
    return new OperatingError(
      'refused',
      `it belongs to cluster ${theirs.clusterId} and this broker to ${ours.clusterId}; correct ` +
        '--peer, --join or --cluster-id, or start the new broker with an empty data directory',
    )
  }
  const [own, other] = [restoresOf(ours), restoresOf(theirs)]
  if (own !== other && Math.min(own, other) >= 0) {
    return new OperatingError(
      'refused',
      `the disk of broker ${(own < other ? ours : theirs).nodeId} is from before the cluster's ` +
        'restore; start that broker with an empty data directory, and upgrade it if it is older',
    )
  }
  if (ours.nodeId === theirs.nodeId) {
    return new SameIdError(
      'refused',
      `both sides have node id ${ours.nodeId}; give each broker its own --node-id and address`,
    )
  }
  const [dialer, acceptor] = ours.expectedId === -1 ? [theirs, ours] : [ours, theirs]
  if (dialer.expectedId !== -1 && dialer.expectedId !== acceptor.nodeId) {
    // Brokers can swap addresses in a restart, so a later attempt may succeed.
    return new OperatingError(
      'retry',
      `broker ${dialer.nodeId} dialed broker ${dialer.expectedId} but reached broker ` +
        `${acceptor.nodeId}; correct --peer, --node-id or internal.advertised`,
    )
  }
  return { theirs, version, channel: ours.channel === theirs.channel ? ours.channel : '' }
}

/** Whether both cluster ids are known and differ. */
export const areOtherClusters = (a: string | null, b: string | null): boolean =>
  a !== null && b !== null && a !== b

/** Computes HMAC-SHA-256 (RFC 2104). */
export function hmacSha256(
  crypto: Pick<Crypto, 'sha256'>,
  key: Uint8Array,
  message: Uint8Array,
): Uint8Array {
  const block = new Uint8Array(SHA256_BLOCK_BYTES)
  block.set(key.length > block.length ? crypto.sha256(key) : key)
  const inner = crypto.sha256(concatBytes([block.map((byte) => byte ^ 0x36), message]))
  return crypto.sha256(concatBytes([block.map((byte) => byte ^ 0x5c), inner]))
}

function equalInConstantTime(given: Uint8Array, expected: Uint8Array): boolean {
  let difference = given.length ^ expected.length
  for (const [at, byte] of expected.entries()) difference |= byte ^ (given[at] ?? 0)
  return difference === 0
}
