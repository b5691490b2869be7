// The folder of the indexes in a real broker.
import * as fs from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { startBroker } from '../../../../src/main.ts'
import { testFolder } from '../../../support/scratch.ts'

test('encryption replaces plain indexes, and the last deleted table leaves none', async () => {
  const dataDir = testFolder()
  const folder = join(dataDir, 'tables')
  const indexes = (): string[] => fs.readdirSync(folder).filter((name) => name.endsWith('.db'))
  const stored = (): string =>
    indexes()
      .map((name) => fs.readFileSync(join(folder, name)))
      .join()
  async function withBroker(settings: Record<string, string>, use: (url: string) => Promise<void>) {
    const any = { host: '127.0.0.1', port: 0 }
    const broker = await startBroker({
      dataDir,
      kafka: any,
      http: any,
      settings,
      logLevel: 'error',
    })
    await use(`http://127.0.0.1:${broker.http.port}/v1/tables/t`).finally(() => broker.close())
  }
  const patient = { timeout: 100_000 }
  const read = (url: string): Promise<void> =>
    expect.poll(async () => (await fetch(`${url}/keys/k`)).text(), patient).toBe('planted')

  await withBroker({}, async (url) => {
    await fetch(url, { method: 'PUT', body: '{"partitions": 1}' })
    const put = () => fetch(`${url}/keys/k`, { method: 'PUT', body: 'planted' })
    await expect.poll(async () => (await put()).status, patient).toBe(200)
    await read(url)
  })
  expect(stored()).toContain('planted')

  const settings = { 'encryption.key': Buffer.alloc(32, 1).toString('base64') }
  await withBroker(settings, read)
  expect(indexes()).toHaveLength(1)
  expect(stored()).not.toMatch(/planted|SQLite/)

  // As if the table had been deleted while this broker was down.
  fs.cpSync(folder, `${folder}-old`, { recursive: true })
  await withBroker(settings, async (url) => void (await fetch(url, { method: 'DELETE' })))
  fs.cpSync(`${folder}-old`, folder, { recursive: true })
  await withBroker(settings, () => expect.poll(indexes, patient).toEqual([]))
}, 300_000)
