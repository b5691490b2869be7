// Tests Redis failure modes. Each may delay a read by tens of milliseconds until the link backs
// off, and may log two lines. test/lanes/redis covers a healthy server.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { openRedis, type RedisCache } from '../../../adapters/cache/redis.ts'
import { createClock } from '../../../src/platform/clock.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import { until } from '../../support/wait.ts'
import { bulk, greeting, startResp, type Answer, type RespServer } from './resp-server.ts'

const REST_MS = 200
const RATES = { requestsPerSecond: 10, bytesPerSecond: 1000, burstSeconds: 1 }
const clock = createClock()
/** How far the monotonic clock is ahead of the real one. */
let aheadMs = 0
const shifted: Pick<Clock, 'after' | 'monotonicMs' | 'turn'> = {
  after: (delayMs, run) => clock.after(delayMs, run),
  monotonicMs: () => clock.monotonicMs() + aheadMs,
  turn: (run) => clock.turn(run),
}

let server: RespServer
let cache: RedisCache | null = null
let lines: string[] = []
const complaint = vi.fn()

beforeEach(async () => {
  lines = []
  complaint.mockClear()
  for (const name of ['error', 'warn', 'log'] as const) {
    vi.spyOn(console, name).mockImplementation(complaint)
  }
  server = await startResp(greeting)
})
afterEach(async () => {
  cache?.close()
  cache = null
  await server.stop()
  // ioredis writes to the console if an error has no listener.
  expect(complaint).not.toHaveBeenCalled()
})

const open = (secret = '', port = server.port): RedisCache => {
  const log = (level: string, event: string, fields: object = {}): void =>
    void lines.push(`${level} ${event} ${JSON.stringify(fields)}`)
  cache = openRedis(`redis://${secret}127.0.0.1:${port}/`, { clock: shifted, log, restMs: REST_MS })
  return cache
}
const isGreeted = (): Promise<unknown> =>
  until(
    async () => server.commands,
    (all) => all.length > 0,
  )

/** Asserts that a get misses and returns its duration in ms. */
async function miss({ blocks }: RedisCache): Promise<number> {
  const start = performance.now()
  expect(await blocks.get('k#0')).toBe(null)
  return performance.now() - start
}

describe('openRedis()', () => {
  it('returns cached blocks, bounds the read, and treats errors as misses', async () => {
    server.answer = (...asked) => (asked[0] === 'getrange' ? bulk('block') : greeting(...asked))
    const { blocks } = open()
    await until(
      () => blocks.get('k#0'),
      (found) => found !== null,
    )
    expect(Buffer.from((await blocks.get('k#0')) ?? []).toString()).toBe('block')
    server.answer = (command) =>
      command === 'getrange' ? '-OOM no room for hunter2\r\n' : '+OK\r\n'
    for (let i = 0; i < 5; i++) expect(await blocks.get('k#0')).toBe(null)
    expect(lines).toEqual([
      expect.stringMatching(/^warn shared cache rejected a command .*it replied OOM/),
    ])
    expect(lines.join()).not.toContain('hunter2')
  })

  const ways: Readonly<Record<string, Answer>> = {
    'says nothing at all': () => null,
    'says nothing once it has begun': greeting,
    'hangs up at once': (_, socket) => (socket.destroy(), null),
    'is no Redis': () => 'HTTP/1.1 400 Bad Request\r\n\r\n',
    'announces more than there can be': (command) =>
      command === 'info' ? greeting('info', null as never) : `$999999999999\r\n${'x'.repeat(9999)}`,
    'wants a password': () => '-NOAUTH Authentication required.\r\n',
    'is loading': () => '-LOADING Redis is loading the dataset in memory\r\n',
  }
  it.each(Object.entries(ways))('costs little when the server %s', async (_name, answer) => {
    server.answer = answer
    const redis = open()
    await isGreeted()
    const quotas = redis.quotas('here')
    let waited = 0
    for (let i = 0; i < 200; i++) {
      const start = performance.now()
      const gets = Array.from({ length: 8 }, () => redis.blocks.get('k#0'))
      redis.blocks.put('k#0', new Uint8Array(1 << 20))
      expect(new Set(await Promise.all(gets))).toEqual(new Set([null]))
      expect(await quotas.spend('ada', 1, RATES)).toBe(null)
      waited += performance.now() - start
      // Commands are dropped until the connection is ready, so poll until one fails.
      if (i === 0)
        await until(
          async () => (await redis.blocks.get('k#0'), lines.length),
          (count) => count > 0,
        )
    }
    // Only a few of the 200 reads wait for the 30 ms timeout before the link backs off.
    expect(waited).toBeLessThan(3_000)
    for (const use of ['blocks', 'quotas']) {
      const logged = lines.filter((line) => line.includes(`"use":"${use}"`))
      expect(logged.length, logged.join('\n')).toBeLessThanOrEqual(4)
    }
  })

  it('does not wait while Redis is down, and reconnects when it is back', async () => {
    const { port } = server
    await server.stop()
    const redis = open()
    await until(
      async () => lines.length,
      (count) => count > 0,
    )
    let waited = 0
    for (let i = 0; i < 100; i++) waited += await miss(redis)
    // They would take 3 s if each waited for an answer.
    expect(waited).toBeLessThan(1_000)
    server = await startResp((...asked) => greeting(...asked) ?? bulk('x'), port)
    await until(
      () => redis.blocks.get('k#0'),
      (found) => found !== null,
    )
    expect(lines).toEqual([
      expect.stringMatching(/^warn shared cache is unreachable .*ECONNREFUSED/),
      expect.stringMatching(/^info shared cache reconnected /),
    ])
  })

  it('does not log the close of an idle connection', async () => {
    server.answer = (...asked) => greeting(...asked) ?? bulk('x')
    const { blocks } = open()
    for (let i = 1; i <= 3; i++) {
      await until(
        () => blocks.get('k#0'),
        (found) => found !== null,
      )
      expect(server.connections).toBe(i)
      aheadMs += 3_600_000
      server.hangUp()
    }
    expect(lines).toEqual([])
  })

  it('backs off further after each short-lived connection', async () => {
    server.answer = (...asked) =>
      asked[0] === 'getrange' ? (server.hangUp(), null) : greeting(...asked)
    const redis = open()
    const end = performance.now() + 10 * REST_MS
    while (performance.now() < end) {
      await redis.blocks.get('k#0')
      await new Promise((resolve) => setTimeout(resolve, 5))
    }
    expect(server.connections).toBeGreaterThan(1)
    expect(server.connections).toBeLessThan(5)
  })

  it('never reveals the credentials in its URL', async () => {
    const said = '-ERR unknown command `auth`, with args beginning with: `hunter2`\r\n'
    server.answer = () => said
    open('ada:hunter2@')
    await until(
      async () => lines.length,
      (count) => count > 0,
    )
    expect(server.commands[0]).toBe('auth')
    expect(lines.join()).not.toContain('hunter2')
    for (const url of [
      'redis://:hunter2@/0',
      'redis://:hunter2%@host',
      'redis://:hunt/er2@host',
      'redis://host:6379/hunter2',
      'redis://host:hunter2',
      'redis://host:99999/',
      'redis://host/0?hunter2',
      'http://hunter2',
      'hunter2',
    ]) {
      expect(() => openRedis(url, { clock, log: () => undefined })).toThrow(/^Cannot use --cache: /)
      expect(() => openRedis(url, { clock, log: () => undefined })).not.toThrow(/hunter2/)
    }
  })

  it('bounds the block writes in flight', async () => {
    server.answer = greeting
    const { blocks } = open()
    // Nothing is sent before the connection is ready.
    await until(
      async () => (blocks.put('k', new Uint8Array(1)), server.commands.includes('set')),
      (isSent) => isSent,
    )
    let done = 0
    for (let i = 0; i < 100; i++) blocks.put(`k#${i}`, new Uint8Array(1000), () => done++)
    expect(done).toBe(100)
    await until(
      async () => server.commands.length,
      (count) => count > 10,
    )
    expect(server.commands.filter((command) => command === 'set').length).toBeLessThanOrEqual(16)
  })
})
