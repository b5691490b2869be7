// Decides whether a Kafka connection may go on. A login lasts only as long as its credential, and
// only until its principal is revoked or disconnected. The listener asks after each change of the
// security metadata and once a second, so requests pay nothing for this.
import { assert } from '../../base/assert.ts'
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import { AWAIT_IMAGE } from '../../cluster/member/methods.ts'
import { endOfLogin, loginOf, type Login } from '../../cluster/security/revoked.ts'
import type { Reach } from '../../ports/admin/security.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { Identity } from '../../security/identity.ts'
import type { CertificateTerms } from '../../security/tls/subject.ts'

const REACH_MS = 2000
/** The part of that time in which a broker may catch up. */
const LAG_MS = 1500

/** The logins of one broker's connections. */
export class Sessions {
  readonly #member: Pick<ClusterMember, 'image' | 'peers'>
  readonly #clock: Clock
  readonly #telemetry: Telemetry
  readonly #logins = new WeakMap<Identity, Login>()

  constructor(
    member: Pick<ClusterMember, 'image' | 'peers'>,
    { clock, telemetry }: { readonly clock: Clock; readonly telemetry: Telemetry },
  ) {
    this.#member = member
    this.#clock = clock
    this.#telemetry = telemetry
  }

  /** Notes a login. */
  begin(identity: Identity): void {
    this.#logins.set(identity, loginOf(this.#member.image().security, identity))
  }

  /** Returns the reason why a login has ended, or null. */
  endOf(identity: Identity & Partial<CertificateTerms>): string | null {
    if (identity.mechanism === 'none') return null
    const login = this.#logins.get(identity)
    assert(login !== undefined, 'Each authenticated connection can be revoked')
    return endOfLogin(this.#member.image().security, identity, login, this.#clock.wallMs())
  }

  /** Finds the brokers that may lack a loss of access. Kafka's tools have only the log for it. */
  async reach(): Promise<Reach> {
    const { peers } = this.#member
    const image = this.#member.image()
    const ids = image.brokers().flatMap(({ id }) => (id === peers.selfId ? [] : id))
    const live = ids.filter((id) => image.isLive(id))
    const request = { version: image.version, waitMs: LAG_MS }
    const { responses } = await peers.callAll(AWAIT_IMAGE, live, request, { timeoutMs: REACH_MS })
    const unconfirmed = ids.filter((id) => !responses.has(id))
    if (unconfirmed.length > 0)
      this.#telemetry.log('warn', 'change of access not confirmed', { brokers: unconfirmed.join() })
    return { unconfirmed }
  }
}
