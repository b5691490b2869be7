// Assembles a broker's authentication from its settings: the SASL sessions of each listener, and
// the same checks for the HTTP gateway. It also runs the background work for initial credentials
// and expired tokens. A broker without security settings starts no timer here.
import { must } from '../../base/assert.ts'
import { hex } from '../../base/bytes.ts'
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import type { CredentialRules } from '../../cluster/security/credentials.ts'
import { USER_REVOKED, isRevoked } from '../../cluster/security/revoked.ts'
import { accessPolicy } from '../../config/security/authorization.ts'
import { reservedPrincipals } from '../../config/security/http.ts'
import { jaasUsers } from '../../config/security/jaas.ts'
import { listenerSecurity } from '../../config/security/listeners.ts'
import { JWKS_URL, bearerIssuer, hasBearerIssuer } from '../../config/security/sasl.ts'
import type { SettingReader } from '../../config/security/table.ts'
import { sleep } from '../../flow/backoff.ts'
import { Loop } from '../../flow/loop.ts'
import { RETRY_MS } from '../../flow/retry-policies.ts'
import type { Hashing } from '../../ports/hashing.ts'
import type { Audit } from '../../security/audit/audit-event.ts'
import { RESERVED_NAME } from '../../security/gateway-policy.ts'
import { principalName, userPrincipal } from '../../security/identity.ts'
import type {
  Authenticator,
  Exchange,
  ExpiringIdentity,
  Origin,
  Rejected,
  Verdict,
} from '../../security/sasl/authenticator.ts'
import { rejected } from '../../security/sasl/authenticator.ts'
import type { BearerTokens } from '../../security/sasl/bearer-tokens.ts'
import { DerivationQueue } from '../../security/sasl/derivation-queue.ts'
import type { InitialCredential } from '../../security/sasl/initial-credentials.ts'
import { ListedUsers } from '../../security/sasl/listed-users.ts'
import { LoginLog } from '../../security/sasl/login-log.ts'
import { bearerExchange, plainExchange, scramExchange } from '../../security/sasl/mechanisms.ts'
import { SCRAM_MECHANISMS, scramMechanism } from '../../security/sasl/scram.ts'
import type { SessionHost } from '../../security/sasl/session.ts'
import { SaslSession } from '../../security/sasl/session.ts'
import type { BrokerPorts } from '../options.ts'
import { DelegationTokens } from './delegation-tokens.ts'
import { applyInitialCredentials, newDecoyKey } from './initial-users.ts'
import { Sessions } from './sessions.ts'
import { Users } from './users.ts'

const NONCE_BYTES = 18

/** The dependencies of Authentication. */
export interface AuthenticationDeps extends Pick<
  BrokerPorts,
  'clock' | 'crypto' | 'hashing' | 'telemetry' | 'readUrl'
> {
  readonly member: Pick<
    ClusterMember,
    'image' | 'controller' | 'controllerFor' | 'isController' | 'peers'
  >
  readonly settings: SettingReader
  readonly audit: Audit
  readonly background: (name: string, work: Promise<void>) => void
}

/** Authenticates the clients of one broker. */
export class Authentication implements Authenticator {
  readonly hashing: Hashing
  readonly tokens: DelegationTokens
  readonly sessions: Sessions
  readonly #deps: AuthenticationDeps
  readonly #users: Users
  readonly #log: LoginLog
  readonly #reserved: readonly string[]
  readonly #queue = new DerivationQueue()
  readonly #abort = new AbortController()
  /** These maps are keyed by listener name. */
  readonly #listed = new Map<string, ListedUsers>()
  readonly #hosts = new Map<string, SessionHost>()
  readonly #issuers = new Map<string, Promise<BearerTokens | null>>()
  /** Listeners with equal settings share their keys, so all of them outlast an outage. */
  readonly #issuersBySettings = new Map<string, BearerTokens>()
  #sweeper: Loop | null = null
  #seeding: Loop | null = null

  constructor(deps: AuthenticationDeps) {
    const { member } = deps
    const shared = { ...deps, queue: this.#queue, security: () => member.image().security }
    this.#deps = deps
    this.hashing = deps.hashing
    this.tokens = new DelegationTokens(shared)
    this.sessions = new Sessions(member, deps)
    this.#reserved = reservedPrincipals(deps.settings)
    this.#log = new LoginLog(deps)
    for (const { name, usesSasl } of listenerSecurity(deps.settings)) {
      if (!usesSasl) continue
      this.#hosts.set(name, this.#sessionHost(name))
      this.#listed.set(name, new ListedUsers(deps.hashing, jaasUsers(deps.settings, name)))
    }
    this.#users = new Users(shared, this.#storedMechanisms())
  }

  /** Applies the initial credentials and starts the background work. Call it once registered. */
  async start(initial: readonly InitialCredential[]): Promise<void> {
    const { settings, member, background } = this.#deps
    await this.#seed(initial)
    for (const [listener, { mechanisms }] of this.#hosts) {
      const issuer = mechanisms.has('OAUTHBEARER') ? await this.#issuer(listener) : null
      if (issuer !== null) background('load JWKS', issuer.keys.load())
    }
    if (!this.tokens.isEnabled) return
    this.#sweeper = new Loop(this.#deps, {
      name: 'sweep tokens',
      pauseMs: settings.number('delegation.token.expiry.check.interval.ms'),
      round: async () => {
        if (member.isController) await this.tokens.sweep()
      },
    })
    this.#sweeper.start()
  }

  async close(): Promise<void> {
    this.#abort.abort()
    this.#seeding?.stop()
    this.#queue.close()
    await this.#sweeper?.close()
  }

  /** Creates the session of a new connection. */
  session(from: Origin): SaslSession {
    return new SaslSession(must(this.#hosts.get(from.listener), 'The listener uses SASL'), from)
  }

  password(user: string, password: string, from: Origin): Promise<ExpiringIdentity | null> {
    const check = async (): Promise<Verdict> =>
      this.tokens.check(user, password) ?? this.#users.checkPassword(user, password, from.host)
    return this.#identify(from, 'PLAIN', check)
  }

  bearer(token: string, from: Origin): Promise<ExpiringIdentity | null> {
    return this.#identify(from, 'OAUTHBEARER', () => this.#checkBearer(token, from))
  }

  /** Returns the inputs that the controller needs to decide a credential change. */
  credentialRules(): CredentialRules {
    const { crypto, settings } = this.#deps
    return {
      decoyKey: newDecoyKey(crypto),
      superUsers: accessPolicy(settings).superUsers.map(principalName),
      mechanisms: this.#storedMechanisms(),
      keepsAccess: false,
    }
  }

  /** Kafka's tools change one mechanism, so a disabled one may still hold an old password. */
  #storedMechanisms(): string[] {
    const enabled = [...this.#hosts.values()].flatMap(({ mechanisms }) => [...mechanisms.keys()])
    const acceptsAll = enabled.length === 0 || enabled.includes('PLAIN')
    return acceptsAll ? SCRAM_MECHANISMS.map(({ name }) => name) : enabled
  }

  /** Retries in the background, because the controller refuses until all brokers are upgraded. */
  async #seed(initial: readonly InitialCredential[]): Promise<void> {
    let lastReason: string | null = null
    const round = async (): Promise<number> => {
      const reason = await applyInitialCredentials(this.#deps, initial)
      if (reason === null || this.#abort.signal.aborted) return Infinity
      if (reason !== lastReason)
        this.#deps.telemetry.log('warn', 'cannot apply initial credentials', { reason })
      lastReason = reason
      return RETRY_MS.write
    }
    const name = 'apply initial credentials'
    this.#seeding = new Loop(this.#deps, { name, pauseMs: Infinity, round })
    this.#seeding.start(await round())
  }

  #sessionHost(listener: string): SessionHost {
    const { clock, settings } = this.#deps
    const enabled = settings.forListener(listener).list('sasl.enabled.mechanisms')
    return {
      clock,
      mechanisms: new Map(enabled.map((name) => [name, (from) => this.#exchange(name, from)])),
      lifetimeMsMax: (mechanism) =>
        settings.forListener(listener, mechanism).number('connections.max.reauth.ms') || Infinity,
      accepted: (identity, isReauthentication) => {
        this.sessions.begin(identity)
        this.#log.accepted(identity, isReauthentication)
      },
      rejected: (...event) => this.#reject(...event),
    }
  }

  #exchange(name: string, from: Origin): Exchange {
    const { hashing, crypto } = this.#deps
    if (name === 'OAUTHBEARER') return bearerExchange((token) => this.#checkBearer(token, from))
    if (name === 'PLAIN') {
      const own = must(this.#listed.get(from.listener), 'The listener uses SASL')
      return plainExchange((user, password) => {
        const stored = (): Promise<Verdict> => this.#users.checkPassword(user, password, from.host)
        return this.#isRevoked(userPrincipal(user)) ? stored() : own.check(user, password, stored)
      })
    }
    const mechanism = must(scramMechanism(name), 'The settings list only known mechanisms')
    return scramExchange({
      hashing,
      mechanism,
      nonce: () => hex(crypto.randomBytes(NONCE_BYTES)),
      account: (user, isToken) =>
        isToken
          ? this.tokens.account(user, mechanism, from.host)
          : this.#users.account(user, mechanism),
    })
  }

  /** Reports only failures, because HTTP clients authenticate with every request. */
  async #identify(
    from: Origin,
    mechanism: string,
    check: () => Promise<Verdict>,
  ): Promise<ExpiringIdentity | null> {
    const startMs = this.#deps.clock.monotonicMs()
    const verdict = await check()
    if (verdict.kind === 'rejected') {
      await this.#reject(from, mechanism, verdict, startMs)
      return null
    }
    const { principal, tokenId, roles, expiresAtMs } = verdict
    const { host, listener } = from
    return { host, listener, principal, mechanism, tokenId, expiresAtMs, ...(roles && { roles }) }
  }

  /** The delay includes the check, so it hides differences down to the timer's resolution. */
  async #reject(
    from: Origin,
    mechanism: string,
    failure: Rejected,
    startMs: number,
  ): Promise<void> {
    const { clock, settings } = this.#deps
    const endMs = startMs + settings.number('connection.failed.authentication.delay.ms')
    const leftMs = endMs - clock.monotonicMs()
    const delay = leftMs > 0 ? sleep(clock, leftMs) : null
    this.#log.rejected(from, mechanism, failure)
    await delay
  }

  async #checkBearer(token: string, { listener }: Origin): Promise<Verdict> {
    const issuer = await this.#issuer(listener)
    const remedy = `set ${JWKS_URL} and the expected issuer and audience`
    if (issuer === null) return rejected(`no token issuer is trusted; ${remedy}`)
    const verdict = await issuer.check(token)
    if (verdict.kind === 'rejected') return verdict
    const { principal } = verdict
    if (this.#reserved.includes(principal)) return rejected(RESERVED_NAME, principal)
    return this.#isRevoked(principal) ? rejected(USER_REVOKED, principal) : verdict
  }

  #isRevoked(principal: string): boolean {
    return isRevoked(this.#deps.member.image().security, principal)
  }

  #issuer(listener: string): Promise<BearerTokens | null> {
    const issuer = this.#issuers.get(listener) ?? this.#createIssuer(listener)
    this.#issuers.set(listener, issuer)
    return issuer
  }

  async #createIssuer(listener: string): Promise<BearerTokens | null> {
    const { clock, telemetry, readUrl } = this.#deps
    const settings = this.#deps.settings.forListener(listener, 'OAUTHBEARER')
    if (readUrl === undefined || !hasBearerIssuer(settings)) return null
    const { BearerTokens } = await import('../../security/sasl/bearer-tokens.ts')
    const rules = {
      ...bearerIssuer(settings),
      clockSkewSeconds: settings.number('sasl.oauthbearer.clock.skew.seconds'),
    }
    const url = settings.text(JWKS_URL) ?? ''
    const refreshMs = settings.number('sasl.oauthbearer.jwks.endpoint.refresh.ms')
    const read = (): Promise<string> => readUrl(url, this.#abort.signal)
    const key = JSON.stringify([rules, url, refreshMs])
    const issuer =
      this.#issuersBySettings.get(key) ??
      new BearerTokens(rules, { clock, telemetry, read, refreshMs })
    this.#issuersBySettings.set(key, issuer)
    return issuer
  }
}
