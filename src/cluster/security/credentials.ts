// Decides changes to SCRAM credentials and delegation tokens.
import type { Decision, Outcome } from '../decision.ts'
import { OK, atomic, chunked } from '../decision.ts'
import type { ClusterImage } from '../image.ts'
import type { CredentialChange, StoredToken } from './security-records.ts'

/** Sets and removes credentials in one atomic entry. */
export function alterCredentials(
  _image: ClusterImage,
  changes: readonly CredentialChange[],
): Decision<readonly Outcome[]> {
  const entries = atomic(changes.map((change) => ({ kind: 'credential', ...change })))
  return { entries, result: changes.map(() => OK) }
}

/** Creates or replaces a token. */
export function putToken(_image: ClusterImage, token: StoredToken): Decision<Outcome> {
  return { entries: [[{ kind: 'token', token }]], result: OK }
}

/** Removes tokens. Unknown ids are ignored. */
export function removeTokens(image: ClusterImage, tokenIds: readonly string[]): Decision<null> {
  const known = tokenIds.filter((tokenId) => image.security.tokens.has(tokenId))
  return {
    entries: chunked(known.map((tokenId) => ({ kind: 'removeToken', tokenId }))),
    result: null,
  }
}
