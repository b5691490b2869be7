// Derives a client's identity from its verified certificate.
import { FormatError } from '../../base/errors.ts'
import type { Identity } from '../identity.ts'
import { userPrincipal } from '../identity.ts'
import type { PrincipalMapper } from './principal-rules.ts'
import { subjectOf } from './subject.ts'

/** Returns the identity, or a sentence for the log that says why the certificate gives none. */
export function certificateIdentity(
  certificate: Uint8Array,
  mapper: PrincipalMapper,
  { listener, host }: Pick<Identity, 'listener' | 'host'>,
): Identity | string {
  let subject: string
  try {
    subject = subjectOf(certificate)
  } catch (error) {
    if (error instanceof FormatError) return `${error.message}: reissue it`
    throw error
  }
  const name = mapper(subject)
  if (name === null) {
    return `The subject '${subject}' maps to no user: add a rule to ssl.principal.mapping.rules`
  }
  return { principal: userPrincipal(name), host, listener, mechanism: 'mTLS', tokenId: null }
}
