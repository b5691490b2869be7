// Invents credentials for unknown users, so that neither a SCRAM challenge nor the cost of a
// password check reveals who exists. A decoy depends only on the name, a secret key and the
// metadata, so all brokers agree on it.
//
// Admin tools differ in their iteration counts and salts. Each name imitates one of the styles in
// use, chosen by rendezvous hashing, so a new style changes few decoys.
import { concatBytes, hex } from '../../base/bytes.ts'
import type { Hashing, Salting } from '../../ports/hashing.ts'
import type { ScramCredential, ScramMechanism } from './scram.ts'
import { ITERATIONS_MIN, SALT_BYTES, utf8 } from './scram.ts'

/** Each style costs one HMAC per login. The most common ones are imitated. */
const STYLES_MAX = 8
/** Kafka's Java tools use a 130-bit number in base 36 as the salt. */
const JAVA_SALT = /^[0-9a-z]{22,26}$/
const JAVA_SALT_BITS = 130
const SHA512_BYTES = 64

/** The properties of a credential that a challenge exposes. */
export interface Style {
  readonly iterations: number
  /** The number of random bytes, or `java`. */
  readonly salt: number | 'java'
}

const DEFAULT_STYLE: Style = { iterations: ITERATIONS_MIN, salt: SALT_BYTES }

const keyOf = ({ iterations, salt }: Style): string => `${iterations}/${salt}`

/** Counts the styles of the cluster's credentials. */
export class Styles {
  readonly #counts = new Map<string, { mechanism: string; style: Style; count: number }>()
  readonly #common = new Map<string, readonly Style[]>()

  /** Adds or removes one credential. */
  count(mechanism: string, { salt, iterations }: Salting, change: 1 | -1): void {
    const isJava = JAVA_SALT.test(String.fromCharCode(...salt))
    const style: Style = { iterations, salt: isJava ? 'java' : salt.length }
    const key = `${mechanism}/${keyOf(style)}`
    const count = (this.#counts.get(key)?.count ?? 0) + change
    if (count === 0) this.#counts.delete(key)
    else this.#counts.set(key, { mechanism, style, count })
    this.#common.delete(mechanism)
  }

  /** Returns a mechanism's most common styles. The order of the changes does not matter. */
  common(mechanism: string): readonly Style[] {
    const styles =
      this.#common.get(mechanism) ??
      [...this.#counts]
        .filter(([, entry]) => entry.mechanism === mechanism)
        .sort(([keyA, a], [keyB, b]) => b.count - a.count || (keyA < keyB ? -1 : 1))
        .slice(0, STYLES_MAX)
        .map(([, { style }]) => style)
    this.#common.set(mechanism, styles)
    return styles
  }
}

/** Returns the decoy of a name. No password matches it. */
export function decoyOf(
  hashing: Hashing,
  cluster: { readonly key: string; readonly styles: readonly Style[] },
  mechanism: ScramMechanism,
  user: string,
): ScramCredential {
  const draw = (purpose: string): Uint8Array =>
    hashing.hmac('sha512', utf8(cluster.key), utf8(`${purpose}\0${user}`))
  let best = { style: DEFAULT_STYLE, score: '' }
  for (const style of cluster.styles) {
    const score = hex(draw(keyOf(style)).subarray(0, 8))
    if (score > best.score) best = { style, score }
  }
  const { iterations, salt: kind } = best.style
  const blocks = { length: kind === 'java' ? 1 : Math.ceil(kind / SHA512_BYTES) }
  const label = `${mechanism.name}/${keyOf(best.style)}`
  const random = concatBytes(Array.from(blocks, (_, block) => draw(`${label}/${block}`)))
  const salt =
    kind === 'java'
      ? utf8(BigInt.asUintN(JAVA_SALT_BITS, BigInt(`0x${hex(random)}`)).toString(36))
      : random.subarray(0, kind)
  const key = new Uint8Array(mechanism.keyBytes)
  return { salt, iterations, storedKey: key, serverKey: key }
}
