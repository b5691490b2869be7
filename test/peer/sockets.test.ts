// Runs socket-check.ts on each runtime, and tests the validation of TLS files.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { startBroker } from '../../src/main.ts'
import { newFolder, removeFolder } from '../support/folders.ts'
import { makeCertificate } from './certificates.ts'

let folder: string

beforeAll(async () => {
  folder = newFolder('tls')
  await makeCertificate(folder, 'ca')
  await makeCertificate(folder, 'other-ca')
  await makeCertificate(folder, 'broker', { by: 'ca', ip: '127.0.0.1' })
  await makeCertificate(folder, 'misnamed', { by: 'ca', ip: '127.0.0.2' })
  await makeCertificate(folder, 'foreign', { by: 'other-ca', ip: '127.0.0.1' })
})

afterAll(() => removeFolder(folder))

const tlsSettings = (cert: string, key: string, ca: string): Record<string, string> => ({
  'internal.tls.cert.file': join(folder, cert),
  'internal.tls.key.file': join(folder, key),
  'internal.tls.ca.file': join(folder, ca),
})

test.concurrent.each([['node'], ['deno', 'run', '-A'], ['bun']])(
  'Brokers on %s talk over TCP and mutual TLS, and reject other certificates',
  async (runtime, ...flags) => {
    const command = join(import.meta.dirname, '../../node_modules/.bin', runtime)
    const args = [...flags, join(import.meta.dirname, 'socket-check.ts'), folder]
    const { stdout } = await promisify(execFile)(command, args, { timeout: 30_000 })
    expect(stdout).toBe('ok\n')
  },
  40_000,
)

test.each([
  ['none.crt', 'broker.key', 'ca.crt', 'there is no such file'],
  ['broker.crt', 'foreign.key', 'ca.crt', 'must hold the key of'],
  ['broker.crt', 'broker.key', 'ca.key', 'internal.tls.ca.file must hold a PEM certificate'],
])('startBroker() refuses the TLS files %s, %s, %s', async (cert, key, ca, message) => {
  const settings = tlsSettings(cert, key, ca)
  await expect(startBroker({ memory: true, settings })).rejects.toThrow(message)
})

test('startBroker() joins over mutual TLS, and only with a trusted CA', async () => {
  const settings = tlsSettings('broker.crt', 'broker.key', 'ca.crt')
  const options = { memory: true, logLevel: 'silent', settings } as const
  const first = await startBroker(options)
  try {
    const joining = { ...options, nodeId: 2, join: [first.internal] }
    const foreign = tlsSettings('foreign.crt', 'foreign.key', 'other-ca.crt')
    await expect(startBroker({ ...joining, settings: foreign })).rejects.toThrow('same CA')
    await (await startBroker(joining)).close()
  } finally {
    await first.close()
  }
})
