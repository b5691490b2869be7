// Tests the settings of secured listeners, as a server.properties file gives them.
import { expect, test } from 'vitest'
import { explainSettings } from '../../../src/config/explain.ts'
import type { Sources } from '../../../src/config/load.ts'
import { loadSettings } from '../../../src/config/load.ts'
import { tlsPlan } from '../../../src/config/security/tls.ts'
import { readSettingsFile } from '../../../src/config/settings-file.ts'
import { Settings } from '../../../src/config/settings.ts'

const TLS = 'listeners=SSL://127.0.0.1:9093\nssl.keystore.location=k.p12'
const MUTUAL = `${TLS}\nssl.client.auth=required\nssl.truststore.location=/t.p12`

function load(text: string, sources: Sources = {}) {
  const file = readSettingsFile('etc/server.properties', new TextEncoder().encode(text))
  const loaded = loadSettings({ ...sources, file })
  const { read } = new Settings(loaded.values)
  return { ...loaded, read, plan: tlsPlan(read) }
}

test('listeners inherit and override the ssl settings', () => {
  const { plan } = load(`${MUTUAL}
    listeners=in://:1,OUT://:2,BOTH://:3,CONTROLLER://:4
    controller.listener.names=CONTROLLER
    listener.security.protocol.map=IN:ssl, OUT:SASL_SSL,BOTH:SASL_SSL,CONTROLLER:SSL
    listener.name.out.ssl.keystore.location=/out.pem
    listener.name.both.ssl.client.auth=requested
    listener.name.both.max.connections=5
    listener.name.controller.ssl.client.auth=required
    ssl.endpoint.identification.algorithm=
    ssl.keystore.type=JKS`)
  expect(plan?.kafka).toMatchObject([
    { listener: 'IN', keystore: { path: 'etc/k.p12' }, clients: { isRequired: true } },
    { listener: 'OUT', keystore: { path: '/out.pem' }, clients: undefined },
    { listener: 'BOTH', clients: { isRequired: false, truststore: { path: '/t.p12' } } },
  ])
})

test('overrides come from the environment, and their secrets stay hidden', () => {
  const environment = {
    STRATALOG_LISTENER_NAME_SSL_SSL_KEY_PASSWORD_FILE: 'p',
    STRATALOG_LISTENER_NAME_SASL_SSL_SCRAM_SHA_256_CONNECTIONS_MAX_REAUTH_MS: '7',
  }
  const loaded = load(TLS, { environment, readSecret: () => 'hunter2\n' })
  expect(loaded.read.forListener('SSL').text('ssl.key.password')).toBe('hunter2')
  const scram = loaded.read.forListener('SASL_SSL', 'SCRAM-SHA-256')
  expect(scram.number('connections.max.reauth.ms')).toBe(7)
  const row = explainSettings(loaded).find(({ name }) => name.endsWith('.ssl.ssl.key.password'))
  expect(row?.value).toBe('(hidden)')
})

test.each([
  ['ssl.keystore.location=', 'has no certificate'],
  ['ssl.truststore.location=', 'set ssl.truststore.location'],
  ['ssl.keystore.type=PKCS11', 'must be PEM or PKCS12'],
  ['ssl.client.auth=true', 'none, requested or required'],
  ['ssl.client.auht=required', 'did you mean ssl.client.auth?'],
  ['listener.name.ssl.ssl.client.auht=none', 'did you mean listener.name.ssl.ssl.client.auth?'],
  ['listener.name.ssl.client.auth=none', 'did you mean listener.name.ssl.ssl.client.auth?'],
  ['listener.name.sls.ssl.client.auth=none', 'names no listener'],
  ['listener.name.SSL.ssl.client.auth=none', 'in lower case'],
  ['ssl.enabled.protocols=TLSv1.1', 'must list TLSv1.2 or TLSv1.3'],
  ['ssl.principal.mapping.rules=RULE:a', 'RULE:PATTERN/REPLACEMENT/'],
  ['ssl.key.password=a\nssl.key.password.file=b', 'not both'],
  ['listener.security.protocol.map=SSL:TLS', 'NAME:PROTOCOL'],
  ['listeners=SSL://:1,OTHER://127.0.0.1:2', 'OTHER has no security protocol'],
  ['listeners=MY_SSL://127.0.0.1:1', 'MY_SSL has no security protocol'],
  ['listeners=SSL://:1\nssl.client.auth=requested', 'without authentication'],
  ['listeners=SSL://:1,PLAINTEXT://:2', 'PLAINTEXT would serve'],
  ['cluster.peers=1@192.0.2.1:9', 'internal listener would serve 192.0.2.1 without'],
])('%j is refused', (line, message) => {
  expect(() => load(`${MUTUAL}\n${line}`)).toThrow(message)
})

test('the internal listener of a lone broker stays on loopback without a key', () => {
  const { values } = load(
    `${MUTUAL}\ninternal.listen=0.0.0.0:9\nnetwork.unauthenticated.allow=true`,
  )
  expect(new Settings(values).broker.internal.listen.host).toBe('127.0.0.1')
})

test.each([
  [['internal.listen=127.0.0.1:9'], 'can act as a broker'],
  [['cluster.key.file=k', 'internal.listen=192.0.2.1:9'], 'replicate in plain text'],
  [['listeners=PLAINTEXT://127.0.0.1:1'], 'replaces the secured listeners'],
])('%j warns', (flags, message) => {
  expect(load(MUTUAL, { flags }).warnings).toContainEqual(expect.stringContaining(message))
})

test('a plaintext broker starts with any ssl settings, and warns', () => {
  const { plan, warnings } = load('ssl.client.auth=yes\nssl.keystore.location=k\nssl.typo=1')
  expect(plan).toBeNull()
  expect(warnings.join()).toMatch('no listener uses TLS')
})
