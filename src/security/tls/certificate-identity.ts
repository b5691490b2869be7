// Derives a client's identity from its verified certificate.
import { FormatError } from '../../base/errors.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Identity } from '../identity.ts'
import { userPrincipal } from '../identity.ts'
import type { PrincipalMapper } from './principal-rules.ts'
import { subjectOf, termsOf, type CertificateTerms } from './subject.ts'

/** Returns the identity, or a sentence for the log that says why the certificate gives none. */
export function certificateIdentity(
  certificate: Uint8Array,
  mapper: PrincipalMapper,
  { listener, host }: Pick<Identity, 'listener' | 'host'>,
  crypto: Pick<Crypto, 'sha256'>,
): (Identity & CertificateTerms) | string {
  let subject: string
  let terms: CertificateTerms
  try {
    subject = subjectOf(certificate)
    terms = termsOf(certificate, crypto)
  } catch (error) {
    if (error instanceof FormatError) return `${error.message}: reissue it`
    throw error
  }
  const name = mapper(subject)
  if (name === null) {
    return `The subject '${subject}' maps to no user: add a rule to ssl.principal.mapping.rules`
  }
  return {
    principal: userPrincipal(name),
    host,
    listener,
    mechanism: 'mTLS',
    tokenId: null,
    ...terms,
  }
}
