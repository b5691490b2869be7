// Tests key files and the commands that edit them.
import * as fs from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { openKeyring } from '../../src/cli/master-keys.ts'
import { services } from '../../src/cli/wiring.ts'
import { parseKeyList } from '../../src/encryption/key-list.ts'
import { startBroker } from '../../src/main.ts'
import { runCli } from '../support/cli.ts'
import { suiteFolder } from '../support/scratch.ts'

const folder = suiteFolder()
const key = (...words: string[]) => runCli(['key', ...words], { services })

test('generate, rotate and activate never lose a key', async () => {
  const file = join(folder, 'master.keys')
  const ids = async (): Promise<readonly string[]> => (await openKeyring(file))?.ids ?? []
  expect((await key('rotate', file)).err).toContain('there is no such file')
  await key('generate', file)
  const [first] = await ids()
  expect(fs.statSync(file).mode & 0o777).toBe(0o600)
  expect((await key('generate', file)).err).toContain('already exists')
  fs.chmodSync(file, 0o640)
  const staged = /staged key (\w+)/.exec((await key('rotate', file, '--stage')).out)?.[1] ?? ''
  expect(await ids()).toEqual([first, staged])
  expect((await key('activate', file, 'other')).err).toContain('choose one of')
  await key('activate', file, staged)
  await key('rotate', file)
  expect((await ids()).slice(1)).toEqual([staged, first])
  expect(fs.statSync(file).mode & 0o777).toBe(0o640)
  fs.writeFileSync(`${file}.new`, '')
  expect((await key('rotate', file)).err).toContain('remove it if no other')
})

test('A rotation keeps the entry encrypted-only', async () => {
  const file = join(folder, 'only.keys')
  await key('generate', file, '--encrypted-only')
  await key('rotate', file)
  expect(await openKeyring(file)).toMatchObject({ isEncryptedOnly: true, ids: { length: 2 } })
})

test('parseKeyList() reads hex, base64, comments and both separators', () => {
  const bytes = Buffer.alloc(32, 250)
  const hex = bytes.toString('hex')
  const text = `# a, b\r\n${hex} # id\r\n\r\n${bytes.toString('base64')}, ${hex}`
  expect(parseKeyList({ text, source: 'test' }).map((entry) => bytes.equals(entry.bytes))).toEqual([
    true,
    true,
    true,
  ])
})

test.each([
  [{ 'encryption.key': 'hunter22' }, 'Entry 1 of encryption.key is neither'],
  [{ 'encryption.key': 'vault://hunter22 AAAA' }, 'The URI of a KMS key must be'],
  [{ 'encryption.key': '' }, 'There is no master key in encryption.key'],
  [{ 'encryption.key': 'encrypted-only' }, 'There is no master key in encryption.key'],
  [{ 'encryption.key.file': join(folder, 'none') }, 'there is no such file'],
  [{ 'encryption.bucket.enable': 'true' }, 'needs a master key'],
])('A broker does not start with invalid keys (%#)', async (settings, sentence) => {
  const error = await startBroker({ memory: true, settings }).then(
    (broker) => broker.close(),
    String,
  )
  expect(error).toContain(sentence)
  expect(error).not.toContain('hunter22')
})
