// Tests the KMS clients against a loopback server. The `kms` lane also runs AWS against moto.
import { randomBytes } from 'node:crypto'
import { afterAll, expect, test } from 'vitest'
import { openKms } from '../../../adapters/kms/open.ts'
import { kmsKeyOf } from '../../../adapters/kms/services.ts'
import { formatKeyEntry, loadKeyring } from '../../../src/encryption/key-list.ts'
import { startFakeKms } from '../../fakes/kms-server.ts'
import { keyringOf } from '../../tier/encryption/keys.ts'

const server = await startFakeKms()
const kms = openKms(server.environment)
afterAll(() => server.stop())

test.each(['aws', 'google', 'azure'] as const)('%s protects a master key', async (service) => {
  const text = formatKeyEntry(await kms.encrypt(server.uris[service], new Uint8Array(32).fill(251)))
  const { ports, ids } = keyringOf(251)
  expect((await loadKeyring({ text, source: 'test' }, ports, kms)).ids).toEqual(ids)
})

test('A busy service is retried a bounded number of times', async () => {
  server.failures.push(429, 500, 503, 503)
  await expect(kms.encrypt(server.uris.aws, randomBytes(32))).rejects.toMatchObject({
    kind: 'retry',
  })
  await kms.encrypt(server.uris.aws, randomBytes(32))
})

test('A refusal names the permission and does not quote the response', async () => {
  server.failures.push(400)
  await expect(kms.encrypt(server.uris.aws, randomBytes(32))).rejects.toMatchObject({
    message:
      `Cannot encrypt a master key with ${server.uris.aws}: status 400, Denied; check the ` +
      'credentials, the key and the permission kms:Encrypt',
  })
})

test.each([
  ['vault://key', 'must be aws-kms://'],
  ['aws-kms://alias/orders', 'must be aws-kms://'],
  ['azure-kv://v.example.invalid/keys/k', 'must be aws-kms://'],
  ['azure-kv://v.vault.azure.net/keys/k?endpoint=http://example.invalid', 'must be https://'],
])('kmsKeyOf() rejects %s', (uri, sentence) => {
  expect(() => kmsKeyOf(uri)).toThrow(sentence)
})
