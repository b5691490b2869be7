// The admin routes of links, and the HTTP client with a second region.
import { expect, test, vi } from 'vitest'
import { connect, connectReader } from '../../../../src/client/client.ts'
import { PATIENT, holds, linked } from './fixture.ts'

vi.setConfig({ testTimeout: 120_000 })

test('The admin routes refuse bad input, promote a link and delete it', async () => {
  const [, west] = await linked()
  const send = async (method: string, path: string, json?: object) => {
    const body = json && {
      body: JSON.stringify(json),
      headers: { 'content-type': 'application/json' },
    }
    const response = await fetch(`${west.url}/v1/admin/${path}`, { method, ...body })
    return `${response.status} ${await response.text()}`
  }
  expect(await send('GET', 'topics/orders')).toContain('"link":{"name":"dr","state":"mirror"}')
  expect(await send('GET', 'links/other')).toMatch(/^404/)
  for (const json of [{ action: 'fence' }, { action: 'alter', options: { from: ['nowhere'] } }])
    expect(await send('POST', 'links/dr', json)).toMatch(/^400/)
  const alter = { action: 'alter', options: { groups: [] }, credentials: {} }
  expect(await send('POST', 'links/dr', alter)).toMatch(/^200.*"groups":\[\]/)
  expect(await send('POST', 'links/dr', { action: 'promote' })).toMatch(/^200/)
  await expect.poll(() => send('GET', 'links/dr'), PATIENT).toContain('"promoted"')
  expect(await send('DELETE', 'links/dr')).toBe('204 ')
  expect(await send('GET', 'links')).toContain('"links":[]')
})

test('The admin route deletes a last copy only with acceptLoss', async () => {
  const [east, west] = await linked()
  const alter = async (more: object): Promise<string> => {
    const body = JSON.stringify({ action: 'alter', options: { deletions: true }, ...more })
    const headers = { 'content-type': 'application/json' }
    const response = await fetch(`${west.url}/v1/admin/links/dr`, { method: 'POST', body, headers })
    return `${response.status} ${await response.text()}`
  }
  await east.ok('topic delete orders')
  await expect.poll(() => west.ok('link status dr'), PATIENT).toContain('has deleted')
  expect(await alter({})).toMatch(/^400.*last copies of orders.*acceptLoss/)
  expect(await alter({ acceptLoss: true })).toMatch(/^200.*"deletions":true/)
})

test('Reads go on in the second region, wait for its lag, and return', async () => {
  const [east, west] = await linked()
  const sent: string[] = []
  const writer = connect({ url: east.url })
  const log = connectReader({
    url: east.url,
    fallbackUrl: west.url,
    fetch: (url, init) => (sent.push(url), fetch(url, init)),
  })
  const flags = writer.table('flags')
  await flags.define({ partitions: 1 })
  await flags.put('on', 1)
  await holds(west, 'flags', '1\n')
  await west.ok('link pause dr')
  await writer.produce('orders', [{ value: 'b' }])
  const records = log.consume('orders', { from: 'start' })
  for (const offset of [0, 1]) expect((await records.next()).value).toMatchObject({ offset })
  await east.stop()
  expect((await log.read('orders', 0)).records).toHaveLength(1)
  expect(await log.table('flags').get('on')).toMatchObject({ value: 1 })

  const next = records.next()
  await expect.poll(() => sent.join(), PATIENT).toContain(`${west.url}/v1/topics/orders/tail`)
  await west.ok('link failover dr --yes')
  await west.ok('produce orders', { input: ['c\n'] })
  expect((await next).value?.offset).toBeGreaterThan(1)
  await records.return()
  await east.start()
  await west.stop()
  expect((await log.read('orders', 0)).records).toHaveLength(2)
})
