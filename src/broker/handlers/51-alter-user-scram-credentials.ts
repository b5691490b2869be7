// AlterUserScramCredentials (KIP-554) sets and deletes credentials, with one result per user. As in
// Kafka, a request may name each user only once, even for different mechanisms.
import { must } from '../../base/assert.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { Outcome } from '../../cluster/decision.ts'
import { errorOutcome, findDuplicates } from '../../cluster/decision.ts'
import type { CredentialChange } from '../../cluster/security/security-records.ts'
import type { Hashing } from '../../ports/hashing.ts'
import { Operation } from '../../security/acl/acl.ts'
import { credentialOf, saltingProblem, scramMechanism } from '../../security/sasl/scram.ts'
import { userNameProblem } from '../../security/sasl/user-name.ts'
import type {
  AlterUserScramCredentialsRequest,
  ScramCredentialDeletion,
  ScramCredentialUpsertion,
} from '../../wire/messages/51-alter-user-scram-credentials.ts'
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
} from '../../wire/messages/51-alter-user-scram-credentials.ts'
import { encodeCredential } from '../security/users.ts'
import { onCluster } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'
import { orKafkaError } from './shared/request-error.ts'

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

const unacceptable = (text: string): Outcome =>
  errorOutcome(ErrorCode.UNACCEPTABLE_CREDENTIAL, text)

/** Returns the change for the controller, or the error of an invalid item. */
function changeOf(
  hashing: Hashing,
  item: ScramCredentialDeletion | ScramCredentialUpsertion,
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

/** The AlterUserScramCredentials API. */
export const alterUserScramCredentialsApi: Api = defineApi({
  key: 51,
  minVersion: 0,
  maxVersion: 0,
  request: alterUserScramCredentialsRequest,
  response: alterUserScramCredentialsResponse,
  access: onCluster(
    Operation.ALTER,
    ({ deletions, upsertions }: AlterUserScramCredentialsRequest, denial) => {
      const users = new Set([...deletions, ...upsertions].map(({ name }) => name))
      return { results: [...users].map((user) => ({ user, ...denial })) }
    },
  ),
  handler:
    ({ authentication, controller }) =>
    async ({ deletions, upsertions }) => {
      // Upsertions come first, so that one request can replace the last super user.
      const items = [...upsertions, ...deletions]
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
      const rules = authentication.credentialRules()
      const decided = await orKafkaError(controller.alterCredentials(changes, rules))
      for (const [at, { user }] of changes.entries()) {
        const outcome = decided instanceof KafkaError ? decided : decided[at]
        outcomes.set(user, must(outcome, 'Each change has an outcome'))
      }
      return {
        results: [...outcomes].map(([user, { code, message }]) => ({
          user,
          errorCode: code,
          errorMessage: message,
        })),
      }
    },
})
