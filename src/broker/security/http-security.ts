// Connects the HTTP listener to the broker's users, ACLs, quotas and audit log. It also publishes
// the policy that standalone gateways enforce.
import { hex } from '../../base/bytes.ts'
import { OperatingError } from '../../base/errors.ts'
import { isRevoked, revokedSubjects } from '../../cluster/security/revoked.ts'
import { NO_SECURITY, type SecurityImage } from '../../cluster/security/security-image.ts'
import type { StoredToken } from '../../cluster/security/security-records.ts'
import { httpAccess, reservedPrincipals, type HttpAccess } from '../../config/security/http.ts'
import { listenerSecurity } from '../../config/security/listeners.ts'
import { bearerIssuer, hasBearerIssuer } from '../../config/security/sasl.ts'
import type { SettingReader } from '../../config/security/table.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Guard } from '../../security/acl/guard.ts'
import { NO_AUDIT, type Audit } from '../../security/audit/audit-event.ts'
import {
  HTTP_LISTENER,
  type BrokerSecurity,
  type Login,
  type Policy,
  type PolicyDocument,
  type UserCredentials,
} from '../../security/gateway-policy.ts'
import { anonymousIdentity, certificatesOf, principalName } from '../../security/identity.ts'
import type { ClientQuotas } from '../../security/quota/client-quotas.ts'
import type { Authenticator } from '../../security/sasl/authenticator.ts'
import { certificateIdentity } from '../../security/tls/certificate-identity.ts'
import { principalMapper, type PrincipalMapper } from '../../security/tls/principal-rules.ts'
import type { ClusterView } from '../http/routing.ts'

const FINGERPRINT_BYTES = 12
const encoder = new TextEncoder()

/** The broker's security components. */
export interface HttpSecurityDeps {
  readonly member: ClusterView
  readonly crypto: Pick<Crypto, 'sha256'>
  readonly guard: Guard
  readonly audit: Audit
  readonly quotas: ClientQuotas
  readonly authentication: Authenticator
}

interface Stamps {
  readonly of: SecurityImage['credentials']
  readonly byUser: ReadonlyMap<string, string>
  readonly all: ReadonlySet<string>
}

/** The stamp of a delegation token changes with its expiry, which can be shortened. */
const tokenStamp = ({ tokenId, expiryMs }: Pick<StoredToken, 'tokenId' | 'expiryMs'>): string =>
  `${tokenId}@${expiryMs}`

/** Returns null if the broker has neither authentication nor ACLs. */
export function httpSecurity(read: SettingReader, deps: HttpSecurityDeps): BrokerSecurity | null {
  const access = httpAccess(read)
  return access && new HttpSecurity(access, read, deps)
}

class HttpSecurity implements BrokerSecurity {
  readonly trustedGateways: readonly string[]
  readonly #access: HttpAccess
  readonly #read: SettingReader
  readonly #deps: HttpSecurityDeps
  readonly #policy: Policy
  #mapper: PrincipalMapper | null = null
  #stamps: Stamps | null = null
  #document: {
    readonly of: SecurityImage
    readonly bytes: Uint8Array
    readonly tag: string
  } | null = null

  constructor(access: HttpAccess, read: SettingReader, deps: HttpSecurityDeps) {
    this.trustedGateways = access.trustedGateways
    this.#access = access
    this.#read = read.forListener(HTTP_LISTENER)
    this.#deps = deps
    this.#policy = {
      guard: deps.guard,
      audit: deps.audit,
      quotas: deps.quotas,
      allowsAnonymous: access.allowsAnonymous,
      hasStamp: (stamp) => this.#currentStamps().all.has(stamp) || this.#hasTokenStamp(stamp),
      isRevoked: (subject) => isRevoked(deps.member.image().security, subject),
      reserved: reservedPrincipals(read),
      issuers: [{ name: HTTP_LISTENER }, ...listenerSecurity(read)]
        .map(({ name }) => read.forListener(name, 'OAUTHBEARER'))
        .filter(hasBearerIssuer)
        .map(bearerIssuer),
    }
  }

  refresh(): null {
    return null
  }

  policy(): Policy {
    return this.#policy
  }

  isCurrent(): boolean {
    return this.#deps.member.hasLease
  }

  async login(credentials: UserCredentials, host: string): Promise<Login | null> {
    const { authentication, audit } = this.#deps
    const from = { listener: HTTP_LISTENER, host }
    if ('token' in credentials) {
      const identity = await authentication.bearer(credentials.token, from)
      if (identity === null) return null
      const { principal, mechanism, roles, expiresAtMs } = identity
      return { principal, mechanism, expiresAtMs, stamp: null, ...(roles && { roles }) }
    }
    if (!this.#access.acceptsPasswords) {
      const event = { identity: anonymousIdentity(from), action: 'Authenticate', resource: null }
      audit.record({ ...event, outcome: 'refused', detail: 'no listener accepts passwords' })
      return null
    }
    const before = this.#currentStamps()
    const identity = await authentication.password(credentials.user, credentials.password, from)
    if (identity === null) return null
    const { principal, mechanism, tokenId, expiresAtMs } = identity
    if (tokenId !== null) {
      const stamp = tokenStamp({ tokenId, expiryMs: expiresAtMs })
      return { principal, mechanism, tokenId, stamp, expiresAtMs }
    }
    const stamp = before.byUser.get(principalName(principal))
    if (stamp !== this.#currentStamps().byUser.get(principalName(principal))) {
      throw new OperatingError('retry', 'The password changed during the check: try again')
    }
    return { principal, mechanism, stamp: stamp ?? null, expiresAtMs: null }
  }

  certificate(der: Uint8Array, host: string): Login | null {
    this.#mapper ??= principalMapper(this.#read.text('ssl.principal.mapping.rules') ?? '')
    const from = { listener: HTTP_LISTENER, host }
    const identity = certificateIdentity(der, this.#mapper, from, this.#deps.crypto)
    if (typeof identity === 'string') return null
    const { principal, mechanism, certificateKey, expiresAtMs } = identity
    const subjects = [principal, certificateKey, certificatesOf(principal)]
    if (!subjects.some((subject) => this.#policy.isRevoked(subject))) {
      const event = { identity, action: 'Authenticate', resource: null, detail: certificateKey }
      this.#deps.audit.record({ ...event, outcome: 'allowed' })
    }
    return { principal, mechanism, certificateKey, stamp: null, expiresAtMs }
  }

  document(): { readonly bytes: Uint8Array; readonly tag: string } {
    const { member, guard, audit } = this.#deps
    const { security } = member.image()
    if (this.#document?.of === security) return this.#document
    const document: PolicyDocument = {
      format: 1,
      access: guard.authorizer.policy,
      allowsAnonymous: this.#access.allowsAnonymous,
      isAudited: audit !== NO_AUDIT,
      acls: [...security.acls.values()],
      roleMembers: [...security.roleMembers.values()],
      quotas: [...security.quotas.values()],
      stamps: [
        ...this.#currentStamps().all,
        ...Array.from(this.#accepted().tokens.values(), tokenStamp),
      ].sort(),
      revoked: revokedSubjects(security),
      reserved: this.#policy.reserved,
      ...(this.#policy.issuers.length > 0 && { issuers: this.#policy.issuers }),
    }
    const bytes = encoder.encode(JSON.stringify(document))
    this.#document = { of: security, bytes, tag: this.#fingerprint(bytes) }
    return this.#document
  }

  /** A credential that cannot log in has no stamp, so its signed URLs end too. */
  #accepted(): SecurityImage {
    return this.#access.acceptsPasswords ? this.#deps.member.image().security : NO_SECURITY
  }

  /** A stamp covers only salts. A hash of the keys would allow offline guessing of the password. */
  #currentStamps(): Stamps {
    const { credentials } = this.#accepted()
    if (this.#stamps?.of === credentials) return this.#stamps
    const byUser = new Map<string, string>()
    for (const user of credentials.keys()) {
      const salts = Array.from(credentials.get(user)?.values() ?? [], ({ salt }) => salt).sort()
      byUser.set(user, this.#fingerprint(encoder.encode(JSON.stringify([user, salts]))))
    }
    this.#stamps = { of: credentials, byUser, all: new Set(byUser.values()) }
    return this.#stamps
  }

  #hasTokenStamp(stamp: string): boolean {
    const token = this.#accepted().tokens.get(stamp.split('@')[0] ?? '')
    return token !== undefined && tokenStamp(token) === stamp
  }

  #fingerprint(bytes: Uint8Array): string {
    return hex(this.#deps.crypto.sha256(bytes).subarray(0, FINGERPRINT_BYTES))
  }
}
