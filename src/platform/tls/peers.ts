// Ends the connections whose certificates have lost their CA. TLS verifies a peer only in the
// handshake, so a connection would otherwise outlive the removal of a CA from the truststore.
//
// A connection stays if a remaining anchor is its certificate or has signed it. A peer with a
// longer chain has to reconnect, which leaves the validation of paths to the runtime.
import { X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import { setImmediate } from 'node:timers/promises'

type Anchors = readonly X509Certificate[]

/** A check takes about 0.3 ms, and other work runs between batches. */
const CHECKS_PER_TURN = 32

/** Whether `after` lacks one of the certificates of `before`. */
export const dropsAnchor = (before: Anchors, after: Anchors): boolean =>
  before.some((old) => !after.some(({ raw }) => raw.equals(old.raw)))

function isAnchored(der: Uint8Array, anchors: Anchors): boolean {
  try {
    const own = new X509Certificate(der)
    return anchors.some(
      (ca) => ca.raw.equals(der) || (ca.subject === own.issuer && own.verify(ca.publicKey)),
    )
  } catch {
    return false
  }
}

/** The open connections, accepted or dialed, that one listener's truststore has verified. */
export class VerifiedPeers {
  readonly #certificates = new Map<TLSSocket, Uint8Array>()
  #anchors: Anchors

  constructor(anchors: Anchors) {
    this.#anchors = anchors
  }

  /** Tracks a connection. Returns false if its handshake has used an anchor that is gone by now. */
  admit(socket: TLSSocket, certificate: Uint8Array, used: Anchors): boolean {
    const isStale = used !== this.#anchors && dropsAnchor(used, this.#anchors)
    if (isStale && !isAnchored(certificate, this.#anchors)) return false
    this.#certificates.set(socket, certificate)
    socket.once('close', () => this.#certificates.delete(socket))
    return true
  }

  /** Switches to new anchors at once. Resolves to the number of connections that it has closed. */
  async trust(anchors: Anchors): Promise<number> {
    const suspects = dropsAnchor(this.#anchors, anchors) ? [...this.#certificates] : []
    this.#anchors = anchors
    let closed = 0
    for (const [at, [socket, certificate]] of suspects.entries()) {
      if (at % CHECKS_PER_TURN === 0) await setImmediate()
      if (isAnchored(certificate, anchors)) continue
      socket.destroy()
      closed++
    }
    return closed
  }
}
