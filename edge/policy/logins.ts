// Lets cluster users log in at a standalone gateway. Brokers check the credentials, so a gateway
// holds no password hashes. It caches successful logins under a salted hash. A cached login ends
// with its stamp or its expiry, and otherwise also serves while no broker answers.
import { hex } from '../../src/base/bytes.ts'
import { Cache } from '../../src/base/collections/cache.ts'
import { OperatingError } from '../../src/base/errors.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import type { Login, UserCredentials } from '../../src/security/gateway-policy.ts'
import { JSON_TYPE } from '../media-types.ts'
import type { Brokers } from '../upstream/brokers.ts'
import { invalidResponse } from '../upstream/responses.ts'
import { GATEWAY_PATHS, LOGIN_RESULT, parseMessage, type LoginRequest } from './messages.ts'
import type { PolicyCache } from './policy-cache.ts'

/** The interval at which a broker checks a login again. */
const RECHECK_MS = 60_000
/** Maximum cached logins. The oldest is evicted. */
const LOGINS_MAX = 10_000

/** Dependencies of Logins. */
export interface LoginsDeps {
  readonly brokers: Pick<Brokers, 'send'> | null
  readonly policies: PolicyCache
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly crypto: Pick<Crypto, 'sha256' | 'randomBytes'>
  /** How long a login lasts while no broker answers. */
  readonly outageMsMax: () => number
}

/** Checks credentials at the brokers. */
export class Logins {
  readonly #deps: LoginsDeps
  readonly #cache = new Cache<string, { readonly login: Login; readonly checkedMs: number }>({
    entriesMax: LOGINS_MAX,
  })
  #salt: string | null = null

  constructor(deps: LoginsDeps) {
    this.#deps = deps
  }

  /** See `ClusterSecurity.login`. */
  async login(credentials: UserCredentials, host: string): Promise<Login | null> {
    const { brokers, policies, clock, outageMsMax } = this.#deps
    if (brokers === null) return null
    await policies.refresh()
    if (policies.policy() === null) return null
    const key = this.#keyOf(credentials)
    const checkedMs = clock.monotonicMs()
    const cached = this.#cache.get(key)
    const ageMs = cached && this.#isKnown(cached.login) ? checkedMs - cached.checkedMs : Infinity
    if (cached !== undefined && ageMs < RECHECK_MS) return cached.login
    let login: Login | null
    try {
      login = await ask(brokers, { credentials, host })
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error
      if (cached !== undefined && ageMs < outageMsMax()) return cached.login
      throw new OperatingError('retry', 'No broker can check the credentials: try again', error)
    }
    this.#cache.delete(key)
    if (login === null) return null
    this.#cache.set(key, { login, checkedMs })
    // The password is newer than this gateway's policy.
    if (!this.#isKnown(login)) await policies.reload()
    return login
  }

  #isKnown({ stamp }: Login): boolean {
    return stamp === null || this.#deps.policies.policy()?.hasStamp(stamp) === true
  }

  #keyOf(credentials: UserCredentials): string {
    const { crypto } = this.#deps
    this.#salt ??= hex(crypto.randomBytes(16))
    return hex(crypto.sha256(new TextEncoder().encode(this.#salt + JSON.stringify(credentials))))
  }
}

async function ask(brokers: Pick<Brokers, 'send'>, request: LoginRequest): Promise<Login | null> {
  const { body } = await brokers.send({
    method: 'POST',
    path: GATEWAY_PATHS.logins,
    type: JSON_TYPE,
    body: JSON.stringify(request),
    isIdempotent: true,
    call: {},
  })
  const result = parseMessage(LOGIN_RESULT, body)
  if (result === null) throw invalidResponse(false)
  return result.login
}
