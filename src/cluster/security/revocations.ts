// Decides an administrator's request to end or restore a subject's access. See revoked.ts.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { AccessChange } from '../../ports/admin/security.ts'
import { ANONYMOUS, KEY_PREFIX, principalName } from '../../security/identity.ts'
import { HISTORY_LEVEL, SECURITY_FEATURE, firstUseFault, hasLevel } from '../decide/features.ts'
import type { Decision } from '../decision.ts'
import type { ClusterImage } from '../image.ts'
import { SECRETS_MAX, alterCredentials, type CredentialRules } from './credentials.ts'
import { BARRED, REFUSED, REVOKED, endingRecords, isBarred, managersOf } from './revoked.ts'
import { revocationOf, serialOf } from './revoked.ts'

/** Keeps out the brokers that would ignore a revocation. */
const FEATURE = { ...SECURITY_FEATURE, level: HISTORY_LEVEL }
const SUBJECT = new RegExp(
  `^((User|Certificate):(?!\\*$).{1,1000}|${KEY_PREFIX}[0-9a-f]{64})$`,
  's',
)

/** Applies a change in one entry. Throws a KafkaError. */
export function alterAccess(
  image: ClusterImage,
  { action, subject }: AccessChange,
  rules: CredentialRules & { readonly finalizesFeatures: boolean },
): Decision<null> {
  if (!SUBJECT.test(subject) || subject === ANONYMOUS) {
    const text = `Name one user as User:NAME, or a certificate as ${KEY_PREFIX}SHA256.`
    throw new KafkaError(ErrorCode.INVALID_REQUEST, text)
  }
  if (action === 'admit') {
    // A user's serial number stays while there is room, so that no login ends or comes back.
    const serial = serialOf(revocationOf(image.security, subject))
    const stays = subject.startsWith('User:') && image.security.secrets.size < SECRETS_MAX
    const value = stays && serial > 0 ? String(serial) : null
    return { entries: [[{ kind: 'secret', name: REVOKED + subject, value }]], result: null }
  }
  const subjects = new Set([subject])
  if (action === 'admit-password') {
    const isDue = isBarred(image.security, subject)
    return {
      entries: isDue ? [endingRecords(image.security, subjects, REFUSED)] : [],
      result: null,
    }
  }
  const isReady = hasLevel(image, FEATURE.level)
  const fault = isReady ? null : firstUseFault(image, FEATURE, rules.finalizesFeatures)
  if (fault !== null) {
    const lead = image.isAlone ? 'Cannot enforce this yet' : 'Not all brokers would enforce this'
    const text = `${lead}: ${fault}. Until then, deny it with an ACL.`
    throw new KafkaError(ErrorCode.UNSUPPORTED_VERSION, text)
  }
  const user = principalName(subject)
  const deletes = action === 'revoke' && subject.startsWith('User:')
  const mechanisms = (deletes ? image.security.credentials.get(user)?.keys() : null) ?? []
  const deletions = Array.from(mechanisms, (mechanism) => ({ user, mechanism, credential: null }))
  const deleted = alterCredentials(image, deletions, { ...rules, keepsAccess: undefined })
  const failed = deleted.result.find(({ code }) => code !== ErrorCode.NONE)
  if (failed !== undefined) throw new KafkaError(failed.code, failed.message ?? '')
  const weaker = action === 'refuse' && !isBarred(image.security, subject) ? REFUSED : undefined
  const records = endingRecords(image.security, subjects, action === 'revoke' ? BARRED : weaker)
  const entry = [...deleted.entries.flat(), ...records]
  return { entries: isReady ? [entry] : [[FEATURE], entry], result: null }
}

/** Whether the metadata names a user. If not, a revocation may be for a misspelt name. */
export const isNamed = ({ security }: ClusterImage, subject: string): boolean =>
  security.credentials.has(principalName(subject)) ||
  [...security.acls.values(), ...security.roleMembers.values()].some(
    ({ principal }) => principal === subject,
  ) ||
  [...security.tokens.values()].some((token) => managersOf(token).includes(subject))
