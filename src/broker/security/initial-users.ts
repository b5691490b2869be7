// Applies `sasl.initial.credentials.file` when a broker starts. The cluster remembers each applied
// line, so a restart neither restores a deleted user nor resets a password. A new line replaces the
// user's credential, which lets an operator recover from a lost password.
import { hex } from '../../base/bytes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import { isOutdated, isSeeded, lacksSalt } from '../../cluster/security/credentials.ts'
import { isBarred } from '../../cluster/security/revoked.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { Audit } from '../../security/audit/audit-event.ts'
import { anonymousIdentity, userPrincipal } from '../../security/identity.ts'
import type { InitialCredential } from '../../security/sasl/initial-credentials.ts'
import { orKafkaError } from '../admin/request-error.ts'
import { encodeCredential } from './users.ts'

/** Returns a candidate for the cluster's decoy key. */
export const newDecoyKey = (crypto: Crypto): string => hex(crypto.randomBytes(32))

/** Applies the new lines. Returns the reason if the controller cannot do so yet, otherwise null. */
export async function applyInitialCredentials(
  deps: {
    readonly member: Pick<ClusterMember, 'image' | 'controller'>
    readonly crypto: Crypto
    readonly telemetry: Pick<Telemetry, 'log'>
    readonly audit: Audit
  },
  lines: readonly InitialCredential[],
): Promise<string | null> {
  const { member, crypto, telemetry, audit } = deps
  const image = member.image()
  const all = lines.map((line) => ({ ...line, credential: encodeCredential(line.credential) }))
  const renewed = new Set(all.filter((seed) => !isOutdated(image, seed)).map(({ user }) => user))
  for (const user of new Set(all.map((seed) => seed.user))) {
    if (renewed.has(user) || image.security.credentials.has(user)) continue
    const advice =
      'the password was changed or the user deleted before the restore; to set a password, ' +
      `append the output of 'stratalog secure credential ${user} --password-file FILE'`
    telemetry.log('warn', 'initial credentials skipped', { user, advice })
  }
  const seeds = all.filter(
    (seed) => lacksSalt(image, seed) || !(isSeeded(image, seed) || isOutdated(image, seed)),
  )
  if (seeds.length === 0) return null
  const users = await orKafkaError(member.controller.seedCredentials(seeds, newDecoyKey(crypto)))
  if (users instanceof KafkaError) return users.message
  for (const user of new Set(seeds.map((seed) => seed.user))) {
    if (users.includes(user) || !isBarred(member.image().security, userPrincipal(user))) continue
    const advice = "the user is revoked; a password needs 'user admit --password-only' first"
    telemetry.log('warn', 'initial credentials skipped', { user, advice })
  }
  for (const user of users) {
    telemetry.log('info', 'initial credentials applied', { user })
    audit.record({
      identity: anonymousIdentity({ host: '', listener: '' }),
      action: 'ApplyInitialCredentials',
      resource: userPrincipal(user),
      outcome: 'allowed',
      isChange: true,
    })
  }
  return null
}
