// The cluster's record of ended access. A subject is a principal, all certificates of a principal,
// or the key of one.
//
// The cluster deletes the credentials that it stores: passwords and delegation tokens. It cannot
// delete certificates, a provider's tokens, API keys or the users in a broker's settings, so it
// refuses those until the subject is admitted again. A new password therefore revives none of them.
//
// A deleted user may get a new password. An explicit revocation bars that too, because a tool that
// repairs drift would set the old one again.
//
// The entries are secrets of the metadata, because gateways of every release can decode those.
import { certificatesOf, KEY_PREFIX } from '../../security/identity.ts'
import type { SecurityImage } from './security-image.ts'
import type { SecurityRecord, StoredToken } from './security-records.ts'

/** The prefix of an entry. Its value is a serial number, and then any state. */
export const REVOKED = 'revoked/'
/** The state of a deleted user. */
export const REFUSED = ' refused'
/** The state after an explicit revocation. */
export const BARRED = ' barred refused'

/** Returns a value that changes whenever the subject's connections must end. */
export const revocationOf = ({ secrets }: SecurityImage, subject: string): string | undefined =>
  secrets.get(REVOKED + subject)

/** Whether the subject's credentials from outside the cluster are refused. */
export const isRevoked = (security: SecurityImage, subject: string): boolean =>
  revocationOf(security, subject)?.endsWith(REFUSED) === true

/** Whether the subject may get no password. */
export const isBarred = (security: SecurityImage, subject: string): boolean =>
  revocationOf(security, subject)?.endsWith(BARRED) === true

/** Returns the revoked subjects, sorted. */
export const revokedSubjects = (security: SecurityImage): string[] =>
  [...security.secrets.keys()]
    .flatMap((name) => (name.startsWith(REVOKED) ? name.slice(REVOKED.length) : []))
    .filter((subject) => isRevoked(security, subject))
    .sort()

/**
 * Returns the subjects that can know a token's HMAC. The stored renewers include the key of the
 * certificate that has requested it.
 */
export const managersOf = (token: StoredToken): string[] => [
  token.owner,
  token.requester,
  ...token.renewers,
]

const isOfCertificate = ({ renewers }: StoredToken): boolean =>
  renewers.some((one) => one.startsWith(KEY_PREFIX))

/** Returns the subjects whose revocation ends a token. */
export const subjectsOf = (token: StoredToken): string[] =>
  managersOf(token).concat(isOfCertificate(token) ? certificatesOf(token.requester) : [])

/** Ends the delegation tokens that the passwords of these users may have requested. */
export const passwordTokenRecords = (
  security: SecurityImage,
  users: readonly string[],
): SecurityRecord[] =>
  [...security.tokens.values()]
    .filter((token) => users.includes(token.requester) && !isOfCertificate(token))
    .map(({ tokenId }) => ({ kind: 'removeToken', tokenId }))

/** Ends the connections and delegation tokens of subjects. Without `state`, theirs stays. */
export function endingRecords(
  security: SecurityImage,
  subjects: ReadonlySet<string>,
  state?: typeof REFUSED | typeof BARRED,
): SecurityRecord[] {
  const records = Array.from(subjects, (subject): SecurityRecord => {
    const before = revocationOf(security, subject) ?? '0'
    const value = `${Number.parseInt(before) + 1}${state ?? before.replace(/^\d+/, '')}`
    return { kind: 'secret', name: REVOKED + subject, value }
  })
  for (const token of subjects.size === 0 ? [] : security.tokens.values()) {
    if (subjectsOf(token).some((subject) => subjects.has(subject)))
      records.push({ kind: 'removeToken', tokenId: token.tokenId })
  }
  return records
}
