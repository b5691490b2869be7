// A scrub finds damage in the index file of a lone broker, and the index is built again.
import { readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { Api } from '../../../broker/authorization/secured.ts'
import { Lab, until } from '../../../broker/harness.ts'

test('a scrub finds a changed term in the file of an index, and rebuilds it', async () => {
  const lab = await Lab.disk({ 'log.scrub.bytes.per.second': '0' }, 'silent')
  const send = (path: string, body: unknown): Promise<Response> => {
    const headers = { 'content-type': 'application/json' }
    const init = { method: 'PUT', headers, body: JSON.stringify(body) }
    return fetch(`http://127.0.0.1:${lab.broker.http.port}/v1/tables/carts${path}`, init)
  }
  try {
    expect((await send('', { partitions: 1, indexes: { n: '$' } })).ok).toBe(true)
    expect((await send('/keys/a', 'needle')).ok).toBe(true)
    await fetch(`http://127.0.0.1:${lab.broker.http.port}/v1/tables/carts/keys/a`)
    const client = await lab.restart()
    const verify = async () => {
      const poll = (scrubId: number) =>
        client.call(Api.verifyReplicas, 0, { scrubId, topic: 'carts' })
      const first = await poll(-1)
      return first.isDone
        ? first
        : until(
            () => poll(first.scrubId),
            ({ isDone }) => isDone,
          )
    }
    await until(verify, ({ omissions, findings }) => omissions.length + findings.length === 0)
    const names = readdirSync(lab.directory ?? '', { recursive: true, encoding: 'utf8' })
    const path = join(lab.directory ?? '', names.find((name) => name.endsWith('.db')) ?? '')
    const file = readFileSync(path)
    file.write('N', file.lastIndexOf('\x05needle') + 1)
    writeFileSync(path, file, { flag: 'r+' })
    expect((await verify()).findings).toMatchObject([{ state: 'repairing', reason: /SQLite/ }])
    const after = await until(verify, ({ omissions }) => omissions.length === 0)
    expect(after.findings).toEqual([])
  } finally {
    await lab.close()
  }
}, 120_000)
