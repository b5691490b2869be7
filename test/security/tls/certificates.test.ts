// Tests keystore formats, reloading and expiry. The PKCS12 files have the password `secret`.
import { createPrivateKey } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { ServerCertificates } from '../../../src/platform/tls/certificates.ts'
import { contextOptions } from '../../../src/platform/tls/context.ts'
import { loadCredentials } from '../../../src/platform/tls/credentials.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import type { ServerTls, TlsStore } from '../../../src/ports/tls.ts'
import { SimTelemetry } from '../../sim/telemetry.ts'
import { DAY_MS, Folder, issue } from './support.ts'

const ca = await issue('ca', null)
const first = await issue('first', ca)
const second = await issue('second', ca)
const folder = new Folder()
afterAll(() => folder.remove())

const inline = (text: string): TlsStore => ({ setting: 'the.setting', text })
const golden = (name: string, password = 'secret'): TlsStore => ({
  setting: 'the.setting',
  path: join(import.meta.dirname, '../../golden/tls', name),
  password: { setting: 'the.password', text: password },
})
const encrypted = (type: 'pkcs8' | 'sec1'): string =>
  String(
    createPrivateKey(first.key).export({
      type,
      format: 'pem',
      cipher: 'aes-256-cbc',
      passphrase: 'ü',
    }),
  )
const keyPassword = { setting: 'key.password', path: folder.write('password', 'ü\n') }

test.each<[string, Omit<ServerTls, 'listener'>, string]>([
  ['PEM in any order', { keystore: inline(ca.cert + first.key + first.cert) }, 'CN=first,CN=ca'],
  [
    'PEM on one line',
    { keystore: inline((first.key + first.cert).replaceAll('\n', ' ')) },
    'CN=first',
  ],
  [
    'encrypted PKCS8',
    { keystore: inline(first.cert + encrypted('pkcs8')), keyPassword },
    'CN=first',
  ],
  ['encrypted SEC1', { keystore: inline(first.cert + encrypted('sec1')), keyPassword }, 'CN=first'],
  ["keytool's PKCS12", { keystore: golden('keytool-keystore.p12') }, 'CN=keytool'],
  ["OpenSSL's PKCS12", { keystore: golden('openssl.p12') }, 'CN=s'],
])('loadCredentials() reads %s', async (_, options, subjects) => {
  const clients = { truststore: golden('keytool-truststore.p12'), isRequired: true }
  const { chain, trusted } = await loadCredentials({ ...options, listener: 'A', clients })
  expect(chain.map(({ subject }) => subject).join()).toBe(subjects)
  expect(trusted.map(({ subject }) => subject)).toEqual(['CN=keytool'])
})

test.each([
  ['is a JKS file: convert it with "keytool', inline('\xfe\xed\xfe\xed\0\0\0\x02')],
  ['check the.password', golden('openssl.p12', 'wrong')],
  ['RC2 or 3DES', golden('openssl-legacy.p12')],
  ['no such file', golden('absent.p12')],
  ['exactly one private key', golden('keytool-truststore.p12')],
  ['must hold a PEM certificate', inline('')],
  ['must hold the key of its certificate', inline(first.cert + second.key)],
  ['encrypted and has no password', inline(first.cert + encrypted('pkcs8'))],
  ['incomplete PEM block', inline(first.key + first.cert + ca.cert.substring(0, 90))],
])('loadCredentials() says: %s', async (message, keystore) => {
  await expect(loadCredentials({ listener: 'A', keystore })).rejects.toThrow(message)
})

test.each([
  ['clear-truststore.p12', undefined, null],
  ['clear-truststore.p12', 'secret', null],
  ['clear-truststore.p12', 'wrong', 'check the.password'],
  ['keytool-truststore.p12', undefined, 'check its password'],
])('the truststore %s with the password %s fails with %s', async (name, password, message) => {
  const truststore = { ...golden(name, password), ...(password === undefined && { password }) }
  const clients = { truststore, isRequired: true }
  const keystore = inline(first.key + first.cert)
  const loading = loadCredentials({ listener: 'A', keystore, clients })
  if (message === null) expect((await loading).trusted).toHaveLength(1)
  else await expect(loading).rejects.toThrow(message)
})

test('ssl.cipher.suites disables the versions for which it lists no suite', async () => {
  const options = { listener: 'A', keystore: inline(first.key + first.cert) }
  const credentials = await loadCredentials(options)
  const withSuite = (name: string) =>
    contextOptions({ ...options, cipherSuites: [name] }, credentials)
  expect(withSuite('TLS_AES_256_GCM_SHA384').minVersion).toBe('TLSv1.3')
  expect(withSuite('TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256').maxVersion).toBe('TLSv1.2')
  expect(() => withSuite('TLS_RSA_WITH_AES_128_CBC_SHA')).toThrow('no supported suite')
})

/** Watches two files. `pass` advances the clock and runs three polls. */
async function watched() {
  const lines: string[] = []
  const telemetry = new SimTelemetry((...event) => void lines.push(JSON.stringify(event)))
  let nowMs = Date.now()
  let next = Promise.withResolvers<() => void>()
  const clock: Clock = {
    wallMs: () => nowMs,
    monotonicMs: () => nowMs,
    turn: () => undefined,
    after: (_, run) => {
      next.resolve(run)
      return () => undefined
    },
  }
  const keystore = { setting: 'cert', path: folder.write('cert', first.cert) }
  const key = { setting: 'key', path: folder.write('key', first.key) }
  const certificates = new ServerCertificates(telemetry, clock)
  const endpoint = await certificates.open({ listener: 'A', keystore, key }, { rejected: () => 0 })
  const pass = async (ms = 60_000): Promise<string[]> => {
    nowMs += ms
    for (let i = 0; i < 3; i++) {
      const poll = await next.promise
      next = Promise.withResolvers()
      poll()
    }
    await next.promise
    return lines.splice(0)
  }
  return { telemetry, pass, subject: () => endpoint.current.leaf.subject }
}

const oneLine = (text: string): unknown[] => [expect.stringContaining(text)]

test('missing, half-written and mismatched files keep the old certificate', async () => {
  const { pass, subject } = await watched()
  rmSync(join(folder.path, 'cert'))
  expect(await pass()).toEqual(oneLine('no such file'))
  folder.write('cert', second.cert.substring(0, 200))
  expect(await pass()).toEqual(oneLine('incomplete'))
  folder.write('cert', second.cert)
  expect(await pass()).toEqual(oneLine('must hold the key of'))
  expect(await pass()).toEqual([])
  expect(subject()).toBe('CN=first')
  folder.write('key', second.key)
  expect(await pass()).toEqual(oneLine('certificate reloaded'))
  expect(subject()).toBe('CN=second')
})

test('a certificate from the future waits until it is valid', async () => {
  const { pass, subject } = await watched()
  const future = await issue('future', ca, { notBeforeMs: Date.now() + DAY_MS })
  folder.write('cert', future.cert + future.key)
  expect(await pass()).toEqual(oneLine('not valid before'))
  expect(subject()).toBe('CN=first')
  await pass(DAY_MS)
  expect(subject()).toBe('CN=future')
})

test('expiry is a metric and a daily warning', async () => {
  const { pass, telemetry } = await watched()
  const labels = { listener: 'A', store: 'keystore' }
  const seconds = telemetry.metric('stratalog_tls_certificate_expiry_timestamp_seconds', labels)
  expect((seconds * 1000 - Date.now()) / DAY_MS).toBeCloseTo(365, 1)
  expect(await pass(334 * DAY_MS)).toEqual([])
  expect(await pass(2 * DAY_MS)).toEqual(oneLine('expires on'))
  expect(await pass(DAY_MS)).toEqual(oneLine('expires on'))
  expect(await pass(30 * DAY_MS)).toEqual(oneLine('expired on'))
})
