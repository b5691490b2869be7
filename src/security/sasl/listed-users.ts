// Checks PLAIN passwords against the users that a listener's settings list. A failed check goes on
// to the cluster's users, so a listed name and an unknown one take the same time to reject.
import type { Hashing } from '../../ports/hashing.ts'
import { userPrincipal } from '../identity.ts'
import type { Verdict } from './authenticator.ts'
import { rejected } from './authenticator.ts'
import { utf8 } from './scram.ts'

/** The users of one listener. */
export class ListedUsers {
  readonly #hashing: Hashing
  readonly #passwords: ReadonlyMap<string, string>

  constructor(hashing: Hashing, passwords: ReadonlyMap<string, string>) {
    this.#hashing = hashing
    this.#passwords = passwords
  }

  /** Accepts a listed password, and otherwise asks `others`. */
  async check(user: string, password: string, others: () => Promise<Verdict>): Promise<Verdict> {
    const expected = this.#passwords.get(user)
    const digest = (text: string): Uint8Array => this.#hashing.hash('sha256', utf8(text))
    const isEqual = this.#hashing.equal(digest(password), digest(expected ?? ''))
    if (expected === undefined) return others()
    const principal = userPrincipal(user)
    if (isEqual) return { kind: 'accepted', principal, tokenId: null, expiresAtMs: Infinity }
    const verdict = await others()
    if (verdict.kind !== 'rejected') return verdict
    return rejected('the password is wrong; correct it in the client', principal)
  }
}
