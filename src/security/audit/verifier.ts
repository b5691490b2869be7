// Verifies audit chains line by line. The chains of several brokers may be interleaved. After a
// fault it continues from the entry that it found, so one run reports every damaged place.
//
// A chain cannot show that its newest entries were removed. Only a head that was noted earlier can.
// Without a key, the same holds for a chain whose hashes were all computed again.
import type { ChainHashing, Entry, Head } from './chain.ts'
import { LogAction, hashOf, parseEntry } from './chain.ts'

/** Maximum faults that a report describes. It counts all of them. */
const FAULTS_MAX = 100

/** Options of a Verifier. */
export interface VerifierOptions {
  readonly hashing: ChainHashing
  /** All keys that the brokers have used. With any key, each chain must end in a keyed entry. */
  readonly keys: readonly Uint8Array[]
  /** Entries that must be present. */
  readonly expected: readonly Head[]
  /** Accepts exact copies of earlier entries. A broker may write to the topic more than once. */
  readonly allowsRepeats: boolean
  /** Accepts chains that lack their beginning. */
  readonly isPartial: boolean
}

/** The verified range of one chain. */
export interface ChainReport {
  readonly firstSeq: number
  last: Entry
  /** Events that the broker dropped. */
  lost: number
}

/** The result of a verification. */
export interface Report {
  readonly chains: readonly ChainReport[]
  readonly faults: readonly string[]
  readonly faultCount: number
}

interface Chain extends ChainReport {
  /** Retention has deleted the entries below this number. */
  prunedSeq: number
  /** A prefix of each hash from `firstSeq` on, if repeats are allowed. */
  readonly prefixes: number[]
}

const prefixOf = ({ hash }: Head): number => parseInt(hash.slice(0, 13), 16)

/** Checks the lines of one source in order. */
export class Verifier {
  readonly #options: VerifierOptions
  readonly #chains = new Map<string, Chain>()
  readonly #unseen: Set<Head>
  readonly #faults: string[] = []
  #faultCount = 0

  constructor(options: VerifierOptions) {
    this.#options = options
    this.#unseen = new Set(options.expected)
  }

  /** Checks a line without its line break. `place` names it in faults. */
  add(line: Uint8Array, place: string): void {
    const entry = parseEntry(line)
    if (entry === null) return this.#fault(`${place}: the line is not an audit entry`)
    const fault = this.#hashFault(entry, line)
    if (fault !== null) this.#fault(`${place}: entry ${entry.seq} ${fault}`)
    let chain = this.#chains.get(entry.chain)
    if (chain === undefined) {
      chain = { firstSeq: entry.seq, last: entry, lost: 0, prunedSeq: 0, prefixes: [] }
      this.#chains.set(entry.chain, chain)
    } else if (!this.#follows(chain, entry, place)) return
    chain.last = entry
    if (this.#options.allowsRepeats) chain.prefixes[entry.seq - chain.firstSeq] = prefixOf(entry)
    if (entry.action === LogAction.LOSS) chain.lost += entry.count
    if (entry.action === LogAction.PRUNE) chain.prunedSeq = Math.max(chain.prunedSeq, entry.count)
    for (const head of this.#unseen) {
      if (head.hash === entry.hash && head.seq === entry.seq && head.chain === entry.chain)
        this.#unseen.delete(head)
    }
  }

  /** Checks both ends of each chain. Call it once, after the last line. */
  finish(): Report {
    const { keys, isPartial } = this.#options
    if (this.#chains.size === 0) this.#fault('there are no audit entries')
    for (const [id, { firstSeq, prunedSeq, last }] of this.#chains) {
      if (firstSeq > prunedSeq && !isPartial) {
        this.#fault(`chain ${id}: entries ${prunedSeq} to ${firstSeq - 1} are missing`)
      }
      // A keyed entry vouches for all entries before it. Anyone could have written later ones.
      if (keys.length > 0 && !last.keyed)
        this.#fault(`chain ${id}: the newest entries are not keyed`)
    }
    for (const { chain, seq } of this.#unseen) {
      this.#fault(`chain ${chain}: the expected entry ${seq} is missing or has another hash`)
    }
    return {
      chains: [...this.#chains.values()],
      faults: this.#faults,
      faultCount: this.#faultCount,
    }
  }

  #hashFault(entry: Entry, line: Uint8Array): string | null {
    const { hashing, keys } = this.#options
    if (!entry.keyed) return hashOf(hashing, null, line) === entry.hash ? null : 'was edited'
    if (keys.length === 0) return 'is keyed; pass the key with --key-file'
    const isValid = keys.some((key) => hashOf(hashing, key, line) === entry.hash)
    return isValid ? null : 'was edited, or has another key'
  }

  /** Checks the hash of the previous entry. Returns whether the entry extends the chain. */
  #follows({ firstSeq, last, prefixes }: Chain, entry: Entry, place: string): boolean {
    const { seq } = entry
    if (seq <= last.seq) {
      // Retention may have deleted the original of a repeat.
      const isRepeat =
        seq < firstSeq ? this.#options.isPartial : prefixes[seq - firstSeq] === prefixOf(entry)
      if (!isRepeat || !this.#options.allowsRepeats)
        this.#fault(`${place}: entry ${seq} is out of order after entry ${last.seq}`)
      return false
    }
    if (seq > last.seq + 1)
      this.#fault(`${place}: entries ${last.seq + 1} to ${seq - 1} are missing`)
    else if (entry.prev !== last.hash)
      this.#fault(`${place}: entry ${seq} does not follow the entry before it`)
    else if (last.keyed && !entry.keyed)
      this.#fault(`${place}: the key was removed at entry ${seq}`)
    return true
  }

  #fault(text: string): void {
    if (this.#faultCount++ < FAULTS_MAX) this.#faults.push(text)
  }
}
