// Runs brokers and `dump` on encrypted directories of the real file system.
import * as fs from 'node:fs'
import * as path from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import { restoreCluster } from '../../../src/services/restore/broker/restore.ts'
import { fileDecoders } from '../../../src/cli/dump/decoders.ts'
import { layoutOf } from '../../../src/log/encrypted/encrypted-disk.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import { openDisk } from '../../../src/platform/disk.ts'
import { BrokerFixture, batchOf, valuesIn } from '../../broker/fixture.ts'
import { createTopic, fetch, produce } from '../../broker/requests.ts'
import { runCli } from '../../support/cli.ts'
import { GOLDEN, Golden } from '../../golden/release/golden.ts'
import { offsetsOf, topicStates } from '../../golden/release/state.ts'
import { SimTelemetry } from '../../sim/telemetry.ts'
import { diskEncryption } from './support.ts'

const crypto = createCrypto()
const KEY = Buffer.from(new Prng(1).bytes(32)).toString('base64')
/** The files without records or credentials. A new kind of file needs a decision in `layoutOf`. */
const PLAIN =
  /^ledger$|^journal\.tip$|(\.(json|pid|tail)|^(lock|store-life)|\/(index|state|ledger|log-start))$/

/** Lists the files of a data directory, without the bucket in it. */
const filesOf = (root: string): string[] =>
  fs
    .readdirSync(root, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => path.relative(root, path.join(entry.parentPath, entry.name)))
    .filter((name) => !name.startsWith('store/'))

/** A running broker may rename a file that is listed. The search then starts again. */
function foldersWith(root: string, text: string): Set<string | undefined> {
  const names = filesOf(root)
  try {
    const found = names.filter((name) => fs.readFileSync(path.join(root, name)).includes(text))
    return new Set(found.map((name) => name.split('/')[0]))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    return foldersWith(root, text)
  }
}

test('A master key hides old and new records and names, and dump reads them with it', async () => {
  const lab = await BrokerFixture.disk()
  onTestFinished(() => lab.close())
  onTestFinished(() => void vi.unstubAllEnvs())
  const root = must(lab.directory, 'directory')
  const first = await lab.client()
  const topic = await createTopic(first, { name: 'planted-name' })
  await produce(first, topic, batchOf(['planted before']))
  await lab.restart()
  expect(foldersWith(root, 'planted')).toEqual(new Set(['journal', 'raft', 'topics']))

  const settings = { 'encryption.key': KEY }
  await produce(await lab.restart(settings), topic, batchOf(['planted after']))
  expect(foldersWith(root, 'planted')).toEqual(new Set())
  await expect(lab.restart()).rejects.toThrow(/needs master key/)
  const { records } = await fetch(await lab.restart(settings), topic, 0)
  expect(valuesIn(records)).toEqual(['planted before', 'planted after'])
  await lab.broker.close()
  expect(foldersWith(root, 'planted')).toEqual(new Set())
  const encrypted = filesOf(root).filter((name) => !PLAIN.test(name.replace(/\.copy$/, '')))
  expect(encrypted.filter((name) => layoutOf(name) === 'plain')).toEqual([])

  const services = { decoders: () => Promise.resolve(fileDecoders(crypto)) }
  const dump = (name: string) => runCli(['dump', path.join(root, name)], { services })
  const segment = must(
    encrypted.find((name) => name.includes(topic.topicId)),
    'segment',
  )
  expect((await dump(segment)).err).toMatch(/needs master key/)
  vi.stubEnv('STRATALOG_ENCRYPTION_KEY', KEY)
  const dumps = await Promise.all(encrypted.filter((name) => name !== 'cache/blocks').map(dump))
  expect(dumps.map(({ err }) => err).join('')).toBe('')
  expect(dumps.map(({ out }) => out).join()).toContain('planted-name')
  expect((await dump(segment)).out.match(/what=batch/g)).toHaveLength(2)
  const file = path.join(root, segment)
  fs.writeFileSync(file, fs.readFileSync(file).fill(0, 120, 128))
  expect((await dump(segment)).err).toMatch(/is damaged in one place/)
})

test.each(GOLDEN)('A %s directory of the released version is encrypted whole', async (name) => {
  const golden = new Golden(name)
  onTestFinished(() => golden.close())
  const options = { diskEncryption: diskEncryption(new Prng(1), new SimTelemetry()) }
  const client = await golden.open(options)
  expect(await topicStates(client)).toEqual(golden.state.topics)
  expect(await offsetsOf(client, 'billing')).toEqual(golden.state.groups['billing'])
  await golden.stop()
  expect(foldersWith(path.join(golden.root, 'data'), 'billing')).toEqual(new Set())
  // The copy of a manifest has the name of its topic.
  expect(foldersWith(path.join(golden.root, 'data'), 'tiered')).toEqual(new Set())
})

test('A restore with a master key writes no plaintext', async () => {
  const golden = new Golden('stopped')
  onTestFinished(() => golden.close())
  const root = path.join(golden.root, 'restored')
  const telemetry = new SimTelemetry()
  const options = {
    disk: await openDisk(root),
    diskEncryption: diskEncryption(new Prng(1), telemetry),
  }
  const ports = {
    ...options,
    telemetry,
    crypto,
    clock: golden.clock,
    compression: createCompression(),
  }
  const store = await golden.bucket()
  const restore = (put: typeof store.put) =>
    restoreCluster(
      { ...ports, store: Object.assign(store, { put }) },
      golden.settings(),
      () => undefined,
    )
  // The journal of an interrupted restore has the groups too.
  const put = store.put.bind(store)
  const failing: typeof put = (key, ...rest) =>
    key.endsWith('/head') ? Promise.reject(new Error('Crash')) : put(key, ...rest)
  await expect(restore(failing)).rejects.toThrow('Crash')
  expect(foldersWith(root, Buffer.from('billing').toString('hex'))).toEqual(new Set())
  await restore(put)
  expect(foldersWith(root, 'billing')).toEqual(new Set())
  const offsets = await offsetsOf(await golden.open(options), 'billing')
  expect(offsets['tiered/0']).toBe(must(golden.state.groups['billing']?.['tiered/0'], 'offset'))
})
