// The authorization settings, and the ways to log in that the lockout check derives from listeners.
import { expect, test } from 'vitest'
import { loadSettings } from '../../src/config/load.ts'
import { accessPolicy, administrationRules } from '../../src/config/security/authorization.ts'
import { Settings } from '../../src/config/settings.ts'

const ENABLED = 'authorizer.class.name=StandardAuthorizer'
const policyOf = (...flags: string[]) =>
  accessPolicy(new Settings(loadSettings({ flags }).values).read)

test('super.users keeps the commas of a certificate subject', () => {
  expect(policyOf(ENABLED, 'super.users=User:a; User:CN=b,O=c d;')).toEqual({
    isEnabled: true,
    superUsers: ['User:a', 'User:CN=b,O=c d'],
    allowsIfNoAcl: false,
  })
})

test.each(['admin', 'User:a,User:b', 'User:*', 'User:', 'Role:ops'])(
  'super.users=%s is refused if it takes effect',
  (value) => {
    expect(() => policyOf(ENABLED, `super.users=${value}`)).toThrow('User:alice;User:bob')
    expect(policyOf(`super.users=${value}`).isEnabled).toBe(false)
  },
)

test('An unknown authorizer stops the start instead of allowing everything', () => {
  expect(() => policyOf('authorizer.class.name=com.example.Custom')).toThrow('StandardAuthorizer')
})

test.each([
  ['PLAINTEXT', {}, true, false, []],
  ['SSL', {}, true, false, []],
  ['SSL', { 'ssl.client.auth': 'requested' }, true, true, []],
  ['SSL', { 'ssl.client.auth': 'required' }, false, true, []],
  ['SASL_SSL', { 'sasl.enabled.mechanisms': 'OAUTHBEARER' }, false, true, []],
  ['SASL_SSL', { 'sasl.enabled.mechanisms': 'SCRAM-SHA-512' }, false, false, ['SCRAM-SHA-512']],
])('The logins of %s with %j', (protocol, values, admitsAnonymous, admitsExternal, mechanisms) => {
  const { read } = new Settings(
    new Map(Object.entries({ ...values, listeners: `${protocol}://localhost:9092` })),
  )
  expect(administrationRules(read)).toMatchObject({ admitsAnonymous, admitsExternal, mechanisms })
})
