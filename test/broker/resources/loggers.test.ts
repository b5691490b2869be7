// Log levels that change at runtime (KIP-412).
import { expect, test } from 'vitest'
import { createLogger } from '../../../src/platform/logger.ts'
import { BrokerFixture } from '../fixture.ts'
import { alter, described, listed, LOGGER } from './support.ts'

test('an event follows its own level, or else that of the root logger', () => {
  const lines: string[] = []
  const logger = createLogger({ level: 'info', format: 'json', write: (line) => lines.push(line) })
  const logged = (): string[] => {
    logger.log('debug', 'connection failed')
    logger.log('warn', 'disk is slow')
    return lines.splice(0).map((line) => (JSON.parse(line) as { event: string }).event)
  }
  expect(logged()).toEqual(['disk is slow'])
  logger.levels.set('root', 'trace')
  expect(logged()).toEqual(['connection failed', 'disk is slow'])
  logger.levels.set('disk.is.slow', 'off')
  expect(logged()).toEqual(['connection failed'])
  logger.levels.set('disk.is.slow', null)
  logger.levels.set('root', 'warn')
  expect(logged()).toEqual(['disk is slow'])
})

test('a broker describes and changes its own loggers, all or none', async () => {
  const lab = await BrokerFixture.memory()
  try {
    const client = await lab.client()
    const own = [LOGGER, '1'] as const
    expect(await listed(client, LOGGER)).toEqual(['1'])
    expect(await alter(client, own, { 'broker.started': 'DEBUG' })).toBe(0)
    expect([
      await alter(client, own, { root: 'OFF', unknown: 'INFO' }),
      await alter(client, own, { root: 'LOUD' }),
      await alter(client, own, { root: null }),
      await alter(client, own, { root: 'OFF' }, { operation: 2 }),
      await alter(client, [LOGGER, '2'], { root: 'OFF' }),
      await alter(client, own, { root: 'OFF' }, { validateOnly: true }),
    ]).toEqual([40, 40, 42, 42, 42, 0])
    expect(await described(client, own)).toMatchObject({
      root: 'ERROR from 6',
      'broker.started': 'DEBUG from 6',
    })
  } finally {
    await lab.close()
  }
})
