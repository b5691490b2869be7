// Manages the SCRAM credentials of users (KIP-554). It never returns salts or keys. As in Kafka, a
// request may name each user only once, even for different mechanisms. It also revokes access.
import { must } from '../../base/assert.ts'
import { crc32c } from '../../base/crc32c.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { errorOutcome, findDuplicates, OK, type Outcome } from '../../cluster/decision.ts'
import { alterCredentials, type CredentialRules } from '../../cluster/security/credentials.ts'
import { isNamed } from '../../cluster/security/revocations.ts'
import { isBarred, isRevoked, revokedSubjects } from '../../cluster/security/revoked.ts'
import type { CredentialChange } from '../../cluster/security/security-records.ts'
import { httpAccess } from '../../config/security/http.ts'
import type { AccessChange, AccessResult, Reach } from '../../ports/admin/security.ts'
import type { Hashing } from '../../ports/hashing.ts'
import { Operation } from '../../security/acl/acl.ts'
import { certificatesOf } from '../../security/identity.ts'
import {
  credentialOf,
  saltingProblem,
  SCRAM_MECHANISMS,
  scramMechanism,
} from '../../security/sasl/scram.ts'
import { userNameProblem } from '../../security/sasl/user-name.ts'
import { encodeCredential } from '../security/users.ts'
import { attempt, demand, demandGuarded, record, resultsOf, takeBy, type Actor } from './actor.ts'

/** A user's credential for one mechanism, which is given by its code. */
export interface CredentialName {
  readonly name: string
  readonly mechanism: number
}

/** A credential to store. The client has salted the password. */
export interface NewCredential extends CredentialName {
  readonly iterations: number
  readonly salt: Uint8Array
  readonly saltedPassword: Uint8Array
}

/**
 * The outcome for one user. Only a description has `credentials` and `stamp`, and only a request
 * that has deleted or replaced a credential has a reach.
 */
export interface UserOutcome extends Outcome, Partial<Reach> {
  readonly user: string
  readonly credentials?: readonly Pick<NewCredential, 'mechanism' | 'iterations'>[]
  /** A checksum of the salts, which are random. It says nothing about the password. */
  readonly stamp?: number
}

/** Bounds the hashing and the metadata entry of one request. */
const CHANGES_MAX = 1000

const TOO_MANY = errorOutcome(
  ErrorCode.POLICY_VIOLATION,
  `A request may alter at most ${CHANGES_MAX} users.`,
)
const DUPLICATE = errorOutcome(
  ErrorCode.DUPLICATE_RESOURCE,
  'A request may alter a user only once; send one request per mechanism.',
)

/** The names in the audit log, by code. */
const MECHANISMS = ['unknown', 'SCRAM-SHA-256', 'SCRAM-SHA-512']

const auditedPart = ({ mechanism, iterations }: Omit<NewCredential, 'name'>): object => ({
  mechanism: MECHANISMS[mechanism],
  iterations,
})

const isFailed = ({ code }: Outcome): boolean => code !== ErrorCode.NONE

const unacceptable = (text: string): Outcome =>
  errorOutcome(ErrorCode.UNACCEPTABLE_CREDENTIAL, text)

/** Returns the change for the controller, or the error of an invalid item. */
function changeOf(
  hashing: Hashing,
  item: CredentialName | NewCredential,
): CredentialChange | Outcome {
  const nameProblem = userNameProblem(item.name)
  if (nameProblem !== null) return unacceptable(nameProblem)
  const mechanism = scramMechanism(item.mechanism)
  if (mechanism === undefined) {
    return errorOutcome(ErrorCode.UNSUPPORTED_SASL_MECHANISM, 'Use SCRAM-SHA-256 or SCRAM-SHA-512.')
  }
  const target = { user: item.name, mechanism: mechanism.name }
  if (!('salt' in item)) return { ...target, credential: null }
  const problem = saltingProblem(item)
  if (problem !== null) return unacceptable(problem)
  // Kafka accepts any length. An empty value would let anyone compute the client's proof.
  if (item.saltedPassword.length === 0) return unacceptable('The salted password is empty.')
  const credential = credentialOf(hashing, mechanism, item.saltedPassword, item)
  return { ...target, credential: encodeCredential(credential) }
}

/** The operations on users. */
export class UserAdmin {
  readonly #actor: Actor

  constructor(actor: Actor) {
    this.#actor = actor
  }

  /** Describes the named users, or all if there are none. Needs Describe on the cluster. */
  describe(names: readonly string[] = []): UserOutcome[] {
    demand(this.#actor, Operation.DESCRIBE)
    const stored = this.#actor.image().security.credentials
    const duplicates = findDuplicates(names)
    return (names.length > 0 ? [...new Set(names)] : [...stored.keys()].sort()).map((user) => {
      const own = stored.get(user)
      if (duplicates.has(user))
        return { user, code: ErrorCode.DUPLICATE_RESOURCE, message: `User ${user} is named twice.` }
      if (own === undefined) {
        const message = `User ${user} has no SCRAM credentials.`
        return { user, code: ErrorCode.RESOURCE_NOT_FOUND, message }
      }
      const credentials = SCRAM_MECHANISMS.flatMap(({ name, code }) => {
        const iterations = own.get(name)?.iterations
        return iterations === undefined ? [] : { mechanism: code, iterations }
      })
      const salts = SCRAM_MECHANISMS.map(({ name }) => own.get(name)?.salt).join()
      return { user, ...OK, credentials, stamp: crc32c(new TextEncoder().encode(salts)) | 0 }
    })
  }

  /** Sets and deletes credentials, with one outcome per user. Needs Alter on the cluster. */
  async alter(
    set: readonly NewCredential[],
    deleted: readonly CredentialName[],
    options: Pick<CredentialRules, 'mustExist' | 'keepsAccess'> = {},
  ): Promise<UserOutcome[]> {
    this.#demandAlter()
    const { authentication, controller, image } = this.#actor
    const before = image().security.credentials
    // New credentials come first, so that one request can replace the last super user.
    const items = [...set, ...deleted]
    const duplicates = findDuplicates(items.map(({ name }) => name))
    const outcomes = new Map<string, Outcome>()
    const changes: CredentialChange[] = []
    for (const item of items) {
      const duplicate = duplicates.has(item.name) ? DUPLICATE : null
      const refusal = items.length > CHANGES_MAX ? TOO_MANY : duplicate
      const checked = refusal ?? changeOf(authentication.hashing, item)
      if ('code' in checked) outcomes.set(item.name, checked)
      else changes.push(checked)
    }
    const rules = { ...this.#rules(), ...options }
    const decided = await resultsOf(controller.alterCredentials(changes, rules), changes)
    for (const [at, { user }] of changes.entries())
      outcomes.set(user, must(decided[at], 'Each change has an outcome'))
    const results = [...outcomes].map(([user, { code, message }]) => ({ user, code, message }))
    const deletedOf = takeBy(deleted, ({ name }) => name)
    const setOf = takeBy(set, ({ name }) => name)
    await record(this.#actor, () =>
      results.map(({ user, code }) => {
        const content = {
          deleted: deletedOf(user).map(({ mechanism }) => MECHANISMS[mechanism]),
          set: setOf(user).map(auditedPart),
          ...this.#standing(user),
        }
        return [`User:${user}`, code, content]
      }),
    )
    const hasEnded = changes.some(
      ({ user, mechanism, credential }) =>
        (!credential || before.get(user)?.has(mechanism)) && outcomes.get(user)?.code === 0,
    )
    const reach = hasEnded && (await authentication.sessions.reach())
    return results.map((result) => ({ ...result, ...reach }))
  }

  /**
   * Replaces all credentials of a user in one change, so that no mechanism keeps an old password.
   * An empty `set` deletes the user. The controller checks `mustExist`. Needs Alter on the cluster.
   */
  async replace(
    name: string,
    set: readonly Omit<NewCredential, 'name'>[],
    mustExist?: boolean,
  ): Promise<Outcome & Partial<Reach>> {
    this.#demandAlter()
    const { authentication, controller, image } = this.#actor
    const stored = image().security.credentials.get(name)
    const deleted = SCRAM_MECHANISMS.filter(
      (one) => stored?.has(one.name) === true && set.every((added) => added.mechanism !== one.code),
    )
    const checked = [...set, ...deleted.map(({ code }) => ({ mechanism: code }))].map((item) =>
      changeOf(authentication.hashing, { ...item, name }),
    )
    const changes = checked.flatMap((one) => ('code' in one ? [] : one))
    const rules = { ...this.#rules(), mustExist }
    const outcome =
      checked.find((one) => 'code' in one) ??
      // The controller would apply the valid part of a change. This trial refuses it as a whole.
      alterCredentials(image(), changes, rules).result.find(isFailed) ??
      (await resultsOf(controller.alterCredentials(changes, rules), changes)).find(isFailed) ??
      OK
    const content = {
      deleted: deleted.map((mechanism) => mechanism.name),
      set: set.map(auditedPart),
      ...this.#standing(name),
    }
    await record(this.#actor, () => [[`User:${name}`, outcome.code, content]])
    const reach = stored && !isFailed(outcome) && (await authentication.sessions.reach())
    return { code: outcome.code, message: outcome.message, ...reach }
  }

  /** Lists the revoked users and keys. Needs Describe on the cluster. */
  revoked({ onlyBarred = false } = {}): string[] {
    demand(this.#actor, Operation.DESCRIBE)
    const { security } = this.#actor.image()
    return revokedSubjects(security).filter((one) => !onlyBarred || isBarred(security, one))
  }

  /** Ends or restores the access of a user or a key. Needs Alter on the cluster. */
  async alterAccess(change: AccessChange): Promise<AccessResult> {
    this.#demandAlter()
    const { access, authentication, controller, image, settings } = this.#actor
    const { principal, certificateKey } = access.identity
    const { action, subject } = change
    const own = certificateKey ? [certificateKey, certificatesOf(principal)] : []
    const ends = action === 'revoke' || action === 'refuse'
    if (ends && [principal, ...own].includes(subject)) {
      const text = 'You cannot revoke yourself. Log in as another administrator.'
      throw new KafkaError(ErrorCode.INVALID_REQUEST, text)
    }
    if (ends && httpAccess(settings.read) === null) {
      const text =
        'This broker has no authentication, so gateways learn no revocation from it. Remove the ' +
        "key or the issuer from each gateway's auth file."
      throw new KafkaError(ErrorCode.SECURITY_DISABLED, text)
    }
    const user = subject.replace(/^Certificate:/, 'User:')
    const isUnknown = ends && user.startsWith('User:') && !isNamed(image(), user)
    const work = controller.alterAccess(change, this.#rules())
    await attempt(this.#actor, work, subject, action)
    await record(this.#actor, () => [[subject, ErrorCode.NONE, action]])
    return { ...(await authentication.sessions.reach()), isUnknown }
  }

  /** Tells a deletion that has revoked a user from one that has left her other credentials. */
  #standing(user: string): object {
    const { security } = this.#actor.image()
    const revoked = isRevoked(security, `User:${user}`) && !security.credentials.has(user)
    return revoked ? { revoked } : {}
  }

  #rules(): CredentialRules {
    const { principal, mechanism } = this.#actor.access.identity
    // As in Kafka, a user may delete the password of her own login.
    const caller = /^(PLAIN|SCRAM)/.test(mechanism) ? undefined : principal
    return { ...this.#actor.authentication.credentialRules(), caller }
  }

  #demandAlter(): void {
    demand(this.#actor, Operation.ALTER)
    demandGuarded(this.#actor)
  }
}
