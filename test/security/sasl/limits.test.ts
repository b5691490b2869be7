// The limits on the work and the log lines that unauthenticated clients can cause.
import { expect, test, vi } from 'vitest'
import { rejected } from '../../../src/security/sasl/authenticator.ts'
import {
  DerivationQueue,
  PENDING_PER_HOST_MAX,
} from '../../../src/security/sasl/derivation-queue.ts'
import { LoginLog } from '../../../src/security/sasl/login-log.ts'
import { SimTelemetry } from '../../sim/telemetry.ts'

test('DerivationQueue runs two tasks at once, rejects a flood and lets others pass it', async () => {
  const queue = new DerivationQueue()
  const gate = Promise.withResolvers<undefined>()
  const started: string[] = []
  const run = (host: string) =>
    queue.run(host, () => {
      started.push(host)
      return gate.promise
    })
  const flood = ['a', 'b'].flatMap((host) =>
    Array.from({ length: PENDING_PER_HOST_MAX }, () => run(host)),
  )
  const other = run('c')
  await expect(run('a')).rejects.toMatchObject({ kind: 'retry' })
  await new Promise(setImmediate)
  expect(started).toEqual(['a', 'b'])
  gate.resolve(undefined)
  await Promise.all([...flood, other])
  expect(started.indexOf('c')).toBe(2)
  await run('a')
})

test('LoginLog audits and counts every failure, and limits the lines per minute', () => {
  const [log, record] = [vi.fn(), vi.fn()]
  const telemetry = new SimTelemetry(log)
  let nowMs = 0
  const logins = new LoginLog({ clock: { monotonicMs: () => nowMs }, telemetry, audit: { record } })
  for (let i = 0; i < 200; i++, nowMs += 600) {
    logins.rejected({ host: `h${i}`, listener: 'L' }, 'PLAIN', rejected('wrong', 'User:alice'))
  }
  expect(log).toHaveBeenCalledTimes(120)
  expect(telemetry.metric('stratalog_authentications_total', { outcome: 'failed' })).toBe(200)
  expect(record.mock.calls[199]).toMatchObject([
    { identity: { principal: 'User:ANONYMOUS' }, resource: 'User:alice', outcome: 'refused' },
  ])
})
