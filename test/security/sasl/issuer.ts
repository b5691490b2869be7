// A token issuer for tests. It signs with node:crypto, so it can also produce invalid tokens.
import { generateKeyPairSync, sign } from 'node:crypto'

/** Encodes a part of a token. A string is taken as finished JSON. */
export const part = (value: unknown): string =>
  Buffer.from(typeof value === 'string' ? value : JSON.stringify(value)).toString('base64url')

/** The time of issue, in seconds. */
export const NOW = Math.floor(Date.now() / 1000)

/** The claims of a valid token. */
export const CLAIMS = {
  iss: 'https://issuer.test',
  aud: 'logs',
  sub: 'alice',
  iat: NOW,
  exp: NOW + 600,
}

/** Creates a signing key: ES256, or RS256 if `rsaBits` is given. */
export function signer(kid: string, rsaBits?: number) {
  const { publicKey, privateKey: key } =
    rsaBits === undefined
      ? generateKeyPairSync('ec', { namedCurve: 'P-256' })
      : generateKeyPairSync('rsa', { modulusLength: rsaBits })
  const header = { alg: rsaBits === undefined ? 'ES256' : 'RS256', kid }
  const signed = (input: string, dsaEncoding: 'der' | 'ieee-p1363' = 'ieee-p1363'): string =>
    `${input}.${sign('sha256', Buffer.from(input), { key, dsaEncoding }).toString('base64url')}`
  return {
    publicKey,
    jwk: { ...publicKey.export({ format: 'jwk' }), ...header },
    signed,
    token: (claims: object = {}, fields: object = {}): string =>
      signed(`${part({ ...header, ...fields })}.${part({ ...CLAIMS, ...claims })}`),
  }
}
