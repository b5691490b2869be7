// One attempt, on simulated names and receivers. Nothing here opens a socket.
import { describe, expect, test } from 'vitest'
import { Settings } from '../../../../src/config/settings.ts'
import { createHashing } from '../../../../src/platform/hashing.ts'
import type { Outbound } from '../../../../src/ports/outbound.ts'
import { Attempts } from '../../../../src/services/push/broker/attempt.ts'
import { outcomeOf, type Outcome } from '../../../../src/services/push/core/outcome.ts'
import type { Receiver } from '../../../../src/services/push/core/receiver.ts'
import { Scheduler, SimClock } from '../../../sim/clock.ts'
import { SimReceivers } from '../../../sim/outbound.ts'
import { RECEIVER, SECRET, job, parcel, secretOf } from './fixture.ts'

const { url } = RECEIVER
const [FIRST, SECOND] = ['93.184.0.1', '93.184.0.2']
const never = (): Promise<never> => new Promise(() => undefined)

class Rig {
  readonly scheduler = new Scheduler()
  readonly receivers = new SimReceivers(this.scheduler)
  /** The address of each request. */
  readonly dialed: string[] = []
  readonly attempts: Attempts

  constructor(allowed = '') {
    const port = this.receivers.host('broker')
    const outbound: Outbound = {
      ...port,
      post: (request, signal) => (this.dialed.push(request.address), port.post(request, signal)),
    }
    const ports = { outbound, clock: new SimClock(this.scheduler), hashing: createHashing() }
    this.attempts = new Attempts(ports, new Settings(new Map([['push.allowed.networks', allowed]])))
  }

  async attempt(receiver: Partial<Receiver> = {}, signal?: AbortSignal): Promise<Outcome> {
    const limits = { timeoutMs: 15_000, ...(signal && { signal }) }
    const outcome = await this.scheduler.settle(
      this.attempts.attempt({ ...RECEIVER, ...receiver }, parcel(job()), limits),
    )
    expect(outcome.error).not.toMatch(/hush|\/in|AQEB/)
    return outcome
  }
}

describe('Attempts.attempt()', () => {
  test.each([
    [200, 'success'],
    [299, 'success'],
    [300, 'retry'],
    [307, 'retry'],
    [404, 'retry'],
    [410, 'gone'],
    [503, 'retry'],
  ])('takes the status %i for %s, and leaves no timer', async (status, kind) => {
    const rig = new Rig()
    rig.receivers.serve(url, () => status)
    expect(await rig.attempt()).toMatchObject({ kind, status, retryAfterMs: 0 })
    expect([rig.dialed.length, rig.scheduler.pending]).toEqual([1, 0])
  })

  test('checks the addresses at each attempt, and connects only to a checked one', async () => {
    const rig = new Rig()
    rig.receivers.serve(url, () => 200, FIRST)
    rig.receivers.names.set('hooks.test', ['10.0.0.1', FIRST, '::1'])
    expect((await rig.attempt()).kind).toBe('success')
    rig.receivers.names.set('hooks.test', ['10.0.0.1', '::ffff:127.0.0.1', 'other.test'])
    expect(await rig.attempt()).toMatchObject({
      kind: 'refused',
      error: expect.stringMatching(/push.allowed.networks/) as string,
    })
    expect(rig.dialed).toEqual([FIRST])
  })

  test('refuses a private literal in any spelling, unless the operator allows it', async () => {
    const hosts = ['10.0.0.1', '0xa.1', '167772161', '012.0.0.01', '10.1', '10.0.0.1.']
    const [strict, open] = [new Rig(), new Rig('10.0.0.0/24')]
    for (const host of [...hosts, '[::ffff:a00:1]', '%31%30.0.0.1', '①⓪.0.0.1']) {
      const receiver = { ...RECEIVER, url: `http://${host}/in` }
      expect(strict.attempts.faultOf(receiver)).toMatch(/no public address/)
      expect((await strict.attempt(receiver)).kind).toBe('refused')
      expect(open.attempts.faultOf(receiver)).toBeNull()
      await open.attempt(receiver)
    }
    expect([strict.dialed, [...new Set(open.dialed)]]).toEqual([[], ['10.0.0.1']])
  })

  test('tries the next address if one refuses the connection, and stays there', async () => {
    const rig = new Rig()
    rig.receivers.serve(url, () => 200, SECOND)
    rig.receivers.names.set('hooks.test', [FIRST, SECOND])
    expect([(await rig.attempt()).kind, (await rig.attempt()).kind]).toEqual(['success', 'success'])
    expect(rig.dialed).toEqual([FIRST, SECOND, SECOND])
  })

  test('loses only one attempt to a silent address', async () => {
    const rig = new Rig()
    rig.receivers.serve(url, never, FIRST)
    rig.receivers.serve(url, () => 200, SECOND)
    rig.receivers.names.set('hooks.test', [FIRST, SECOND])
    expect([(await rig.attempt()).kind, rig.scheduler.nowMs]).toEqual(['timeout', 15_000])
    expect((await rig.attempt()).kind).toBe('success')
  })

  test('sends nothing to a second address once the first may have the request', async () => {
    const rig = new Rig()
    rig.receivers.serve(url, () => 'hang up', FIRST)
    rig.receivers.names.set('hooks.test', [FIRST, SECOND])
    expect([(await rig.attempt()).kind, rig.dialed]).toEqual(['retry', [FIRST]])
  })

  test('tries at most four addresses', async () => {
    const rig = new Rig()
    rig.receivers.names.set(
      'hooks.test',
      [1, 2, 3, 4, 5, 6].map((n) => `93.184.0.${n}`),
    )
    expect(await rig.attempt()).toMatchObject({
      kind: 'retry',
      error: expect.stringMatching(/ECONNREFUSED/) as string,
    })
    expect(rig.dialed).toHaveLength(4)
  })

  test('reports a failed lookup, and counts a silent one against the deadline', async () => {
    const rig = new Rig()
    expect(await rig.attempt()).toMatchObject({
      kind: 'retry',
      error: expect.stringMatching(/Cannot resolve hooks.test/) as string,
    })
    rig.receivers.names.set('hooks.test', 'silent')
    expect([(await rig.attempt()).kind, rig.scheduler.nowMs]).toEqual(['timeout', 15_000])
  })

  test('ends when its caller aborts, and sends nothing afterwards', async () => {
    const rig = new Rig()
    const stop = new AbortController()
    let requests = 0
    rig.receivers.serve(url, () => {
      requests++
      stop.abort()
      return never()
    })
    expect((await rig.attempt({}, stop.signal)).kind).toBe('timeout')
    expect((await rig.attempt({}, stop.signal)).kind).toBe('timeout')
    await rig.scheduler.runUntilIdle()
    expect([requests, rig.scheduler.nowMs]).toEqual([1, 1])
  })

  test.each<[Partial<Receiver>, RegExp]>([
    [{ url: 'hooks.test/in?hush' }, /must start with http/],
    [{ url: 'ftp://hooks.test/in' }, /must start with http/],
    [{ url: url + 'x'.repeat(2048) }, /at most 2048/],
    [{ url: 'https://ada:hush@hooks.test' }, /user or a password/],
    [{ secrets: [] }, /one or two secrets/],
    [{ secrets: [SECRET, SECRET, SECRET] }, /one or two secrets/],
    [{ secrets: [SECRET, 'whsec_'] }, /one or two secrets/],
    [{ secrets: [SECRET.slice(6)] }, /one or two secrets/],
    [{ secrets: [SECRET.slice(0, -1)] }, /one or two secrets/],
    [{ secrets: [secretOf(255).replaceAll('/', '_')] }, /one or two secrets/],
    [{ secrets: [secretOf(1, 23)] }, /one or two secrets/],
    [{ secrets: [secretOf(1, 65)] }, /one or two secrets/],
    [{ headers: { 'Bearer hush': '' } }, /name of a header/],
    [{ headers: { a: 'hush\r\nb: c' } }, /printable ASCII/],
    [{ headers: { a: 'hush'.repeat(1024) } }, /at most 4096/],
    ...['Host', 'Content-Length', 'transfer-encoding', 'Webhook-Id', 'stratalog-key'].map(
      (name): [Partial<Receiver>, RegExp] => [{ headers: { [name]: 'hush' } }, /cannot be set/],
    ),
  ])('refuses the invalid receiver %#', async (receiver, error) => {
    const rig = new Rig()
    rig.receivers.serve(url, () => 200)
    const outcome = await rig.attempt(receiver)
    expect([outcome.kind, rig.dialed]).toEqual(['refused', []])
    expect(outcome.error).toMatch(error)
    expect(rig.attempts.faultOf({ ...RECEIVER, ...receiver })).toBe(outcome.error)
  })
})

test.each([
  ['120', 120_000],
  ['0.5', 500],
  ['9'.repeat(400), 86_400_000],
  ['Tue, 29 Feb 2028 12:01:30 GMT', 90_000],
  ['Tue, 29 Feb 2028 11:00:00 GMT', 0],
  ['Thu, 01 Jan 2099 00:00:00 GMT', 86_400_000],
  ['Tue, 29 Foo 2029 12:01:30 GMT', 0],
  ['-5', 0],
  ['soon', 0],
])('outcomeOf() reads the Retry-After %#', (retryAfter, waitMs) => {
  const nowMs = Date.parse('2028-02-29T12:00:00Z')
  expect(outcomeOf({ status: 429, retryAfter }, nowMs).retryAfterMs).toBe(waitMs)
})
