// The settings of SASL, OAuth bearer tokens and delegation tokens. Names and defaults are Kafka's,
// except that SCRAM replaces Kerberos as the default mechanism.
import type { ClusterIssuer } from '../../security/gateway-policy.ts'
import { rowsOf } from '../setting.ts'
import { JAAS } from './jaas.ts'
import { listenerSecurity } from './listeners.ts'
import type { SettingReader, SettingTable } from './table.ts'
import { secretRows } from './table.ts'

/** The setting that enables bearer tokens. */
export const JWKS_URL = 'sasl.oauthbearer.jwks.endpoint.url'
const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER']
/** The shortest key of delegation tokens. */
export const SECRET_LENGTH_MIN = 16

const [int, long, list, string] = [rowsOf('int'), rowsOf('long'), rowsOf('list'), rowsOf('string')]
const perListener = true

function isTrustworthy(text: string): boolean {
  if (!URL.canParse(text)) return false
  const { protocol, hostname, username, password } = new URL(text)
  if (username !== '' || password !== '') return false
  if (protocol === 'http:') return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname)
  return protocol === 'https:' || protocol === 'file:'
}

/** Without an issuer and an audience, a token for any other service would be accepted. */
function bearerConflict(read: SettingReader): string | null {
  const required = [
    JWKS_URL,
    'sasl.oauthbearer.expected.issuer',
    'sasl.oauthbearer.expected.audience',
  ]
  const missing = required.filter((name) => (read.text(name) ?? '') === '')
  if (missing.length > 0) return `OAUTHBEARER needs more settings: set ${missing.join(' and ')}`
  if (isTrustworthy(read.text(JWKS_URL) ?? '')) return null
  return `${read.nameOf(JWKS_URL)} must be an https:, file: or loopback http: URL without a user`
}

function listenerConflict(read: SettingReader, listener: string): string | null {
  const own = read.forListener(listener)
  const enabled = own.list('sasl.enabled.mechanisms')
  if (enabled.length === 0 || enabled.some((name) => !MECHANISMS.includes(name))) {
    return `${own.nameOf('sasl.enabled.mechanisms')} must list some of ${MECHANISMS.join(', ')}`
  }
  if (!enabled.includes('OAUTHBEARER')) return null
  return bearerConflict(read.forListener(listener, 'OAUTHBEARER'))
}

/** Earlier versions ignored these settings, so a plaintext broker still accepts any value. */
function conflict(read: SettingReader): string | null {
  const listeners = listenerSecurity(read)
  if (listeners.every(({ protocol }) => protocol === 'PLAINTEXT')) return null
  const secret = read.text('delegation.token.secret.key') ?? ''
  if (secret !== '' && secret.length < SECRET_LENGTH_MIN) {
    return (
      `delegation.token.secret.key is shorter than ${SECRET_LENGTH_MIN} characters: create one ` +
      'with "openssl rand -hex 32" and copy it to every broker'
    )
  }
  const conflicts = listeners.map(({ name, usesSasl }) =>
    usesSasl ? listenerConflict(read, name) : null,
  )
  return conflicts.find((text) => text !== null) ?? null
}

/** Whether the settings fully describe an issuer of bearer tokens. */
export const hasBearerIssuer = (read: SettingReader): boolean => bearerConflict(read) === null

/** Returns that issuer. */
export const bearerIssuer = (read: SettingReader): ClusterIssuer => ({
  issuer: read.text('sasl.oauthbearer.expected.issuer') ?? '',
  audiences: read.list('sasl.oauthbearer.expected.audience'),
  subjectClaim: read.text('sasl.oauthbearer.sub.claim.name') ?? '',
  groupsClaim: read.text('sasl.oauthbearer.groups.claim.name') ?? '',
})

/** The settings of authentication. */
export const SASL_TABLE: SettingTable = {
  conflict,
  settings: [
    list(
      'sasl.enabled.mechanisms',
      'SCRAM-SHA-256,SCRAM-SHA-512',
      `Mechanisms of SASL listeners, from ${MECHANISMS.join(', ')}.`,
      { perListener },
    ),
    string(
      'sasl.initial.credentials.file',
      null,
      'File of salted SCRAM credentials. The cluster applies each line once.',
      { isPath: true },
    ),
    ...secretRows(
      JAAS,
      'Users of PLAIN on one listener, with the prefix listener.name.NAME.plain.',
      {
        perListener,
      },
    ),
    long(
      'connections.max.reauth.ms',
      0,
      'Time within which a SASL client must re-authenticate. 0 disables the limit.',
      { min: 0, perListener },
    ),
    int(
      'connection.failed.authentication.delay.ms',
      100,
      'Delay of the response to a failed authentication.',
      { min: 0 },
    ),
    ...secretRows(JWKS_URL, "URL of the token issuer's public keys: https: or file:.", {
      perListener,
    }),
    long(
      'sasl.oauthbearer.jwks.endpoint.refresh.ms',
      3_600_000,
      "Age at which the issuer's keys are reloaded.",
      { min: 0, perListener },
    ),
    string('sasl.oauthbearer.expected.issuer', null, 'Required iss claim of a token.', {
      perListener,
    }),
    list('sasl.oauthbearer.expected.audience', null, 'Accepted aud claims of a token.', {
      perListener,
    }),
    string('sasl.oauthbearer.sub.claim.name', 'sub', 'Claim that holds the user name.', {
      perListener,
    }),
    string('sasl.oauthbearer.groups.claim.name', null, 'Claim whose groups are roles.', {
      perListener,
    }),
    int('sasl.oauthbearer.clock.skew.seconds', 30, 'Tolerated clock skew of the issuer.', {
      min: 0,
      perListener,
    }),
    ...secretRows(
      'delegation.token.secret.key',
      'Key that signs delegation tokens and enables them. It must be equal on all brokers.',
    ),
    long(
      'delegation.token.expiry.time.ms',
      86_400_000,
      'Time until a delegation token needs renewal.',
      { min: 1 },
    ),
    long(
      'delegation.token.max.lifetime.ms',
      604_800_000,
      'Maximum lifetime of a delegation token, including renewals.',
      { min: 1 },
    ),
    long(
      'delegation.token.expiry.check.interval.ms',
      3_600_000,
      'Interval between removals of expired delegation tokens.',
      { min: 1 },
    ),
  ],
}
