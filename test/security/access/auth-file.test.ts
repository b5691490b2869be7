// A gateway in front of an open cluster follows its auth file. The test turns the polls itself.
import { expect, test, vi } from 'vitest'
import { followAuthFile } from '../../../edge/auth/auth-file.ts'
import { guardOf, parseAuthSettings } from '../../../edge/auth/settings.ts'
import { createGateway } from '../../../edge/gateway.ts'
import { authWith, doorOf, key, ports, statusOf } from '../../edge/secured/fixture.ts'
import { openGateway } from '../../edge/support.ts'

test('A broken, empty, missing or half-written file changes nothing, and a valid one all', async () => {
  const first = authWith({ kept: ['admin:*'], leaked: ['read:*'] })
  let timer = Promise.withResolvers<() => void>()
  const after = (_: number, run: () => void) => (timer.resolve(run), () => undefined)
  const guard = guardOf(parseAuthSettings('auth', first), { ...ports, fetch })
  const app = createGateway({ ...(await openGateway()).deps, guard })
  const door = doorOf((path, init) => app.request(path, init))
  const [read, log] = [vi.fn<() => Promise<Uint8Array>>(), vi.fn<(level: string) => void>()]
  const decode = (bytes: Uint8Array) =>
    Promise.resolve({ content: JSON.parse(String(bytes) || 'null') as unknown })
  followAuthFile(
    { path: 'auth', read, decode },
    { ...guard, clock: { ...ports.clock, after } },
    log,
  )
  const poll = async (...contents: (object | '' | null)[]): Promise<void> => {
    for (const content of contents) {
      if (content === null) read.mockRejectedValue(new Error('ENOENT'))
      else read.mockResolvedValue(Buffer.from(content && JSON.stringify(content)))
      const run = await timer.promise
      timer = Promise.withResolvers()
      run()
      await timer.promise
    }
  }
  await statusOf(door(key('kept'), 'PUT /v1/topics/t'))
  const signed = await door(key('leaked'), 'POST /v1/links', {
    path: '/v1/topics/t/tail',
    ttlSeconds: 600,
  })
  const link = `GET ${((await signed.json()) as { url: string }).url}`
  const tail = await door({}, link)
  await poll({}, { keys: 1 }, { keys: 1 }, { keys: 1 }, null, null, '', '')
  expect(await statusOf(door({}, link))).toBe(200)
  const origin = 'https://app.test'
  const next = { ...authWith({ kept: [] }), origins: [origin] }
  await poll(next, next, next)
  expect(log.mock.calls.map(([level]) => level)).toEqual(['error', 'error', 'error', 'info'])
  expect(await statusOf(door({}, link))).toBe(401)
  expect(await tail.text()).toContain('unauthenticated')
  const { status, headers } = await door({ ...key('kept'), origin }, 'GET /v1/topics')
  expect([status, headers.get('access-control-allow-origin')]).toEqual([200, origin])
}, 30_000)
