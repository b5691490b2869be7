// Tells the newest process of each broker from those that it has replaced (KIP-903). A hung process
// can wake up after its replacement has started, and must then count in no quorum.
//
// Broker epochs order the registered processes of an id. This broker learns them from its metadata
// and from handshakes, so the rule holds even while its metadata lags: a leader that has streamed
// to a replacement never hears the predecessor again. A process that has not registered yet has no
// epoch. It may connect, because it needs the metadata log to register.

/** One process of a broker. */
export interface PeerProcess {
  /** Random for each process. Empty if its version does not send one. */
  readonly incarnation: string
  /** The epoch of its registration, or -1 before that. */
  readonly brokerEpoch: number
}

/** A process that has said nothing about itself. */
export const ANONYMOUS: PeerProcess = { incarnation: '', brokerEpoch: -1 }

interface Newest extends PeerProcess {
  /** The incarnation that it has replaced, or null. */
  readonly previous: string | null
  /** Whether it has named itself in a handshake. An anonymous process is then another one. */
  isNamed: boolean
}

/** The newest known process of each broker. */
export class Processes {
  readonly #newest = new Map<number, Newest>()

  /** The highest known epoch of a broker, or -1. */
  epochOf(id: number): number {
    return this.#newest.get(id)?.brokerEpoch ?? -1
  }

  /** Notes a registered process. Returns whether it is newer than all known ones. */
  note(id: number, { incarnation, brokerEpoch }: PeerProcess): boolean {
    if (brokerEpoch <= this.epochOf(id)) return false
    const previous = this.#newest.get(id)?.incarnation ?? null
    this.#newest.set(id, { incarnation, brokerEpoch, previous, isNamed: false })
    return true
  }

  /** Notes the other side of a handshake. Returns as `note` does. */
  meet(id: number, process: PeerProcess): boolean {
    const isNewer = this.note(id, process)
    const newest = this.#newest.get(id)
    if (newest?.incarnation === process.incarnation) newest.isNamed = true
    return isNewer
  }

  /** Whether `process` has been replaced. `isRegistered` says that it must have an epoch. */
  isReplaced(id: number, process: PeerProcess, isRegistered: boolean): boolean {
    const newest = this.#newest.get(id)
    if (newest === undefined) return false
    if (process.incarnation === '') return isRegistered && newest.isNamed
    if (process.brokerEpoch >= 0) return process.brokerEpoch < newest.brokerEpoch
    return process.incarnation === newest.previous
  }
}
