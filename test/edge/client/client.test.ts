import { expect, it } from 'vitest'
import { connect } from '../../../edge/client/client.ts'
import { bundle } from '../../../infra/release/bundle.ts'
import { openStage } from './stage.ts'

it('weighs less than 5 KB in the bundle of a page', async () => {
  const { gzipBytes, code } = await bundle('edge/client/client.ts')
  expect(gzipBytes).toBeLessThan(5_000)
  expect(code).not.toMatch(/\bimport\b/)
})

it('makes topics once and lists them', async () => {
  await using stage = await openStage()
  const { log } = stage
  const settings = { 'cleanup.policy': 'compact' }
  const made = await log.createTopic('a', { partitions: 2, settings })
  expect(made).toMatchObject({ name: 'a', partitions: 2, settings })
  expect(await log.createTopic('a')).toEqual(made)
  expect(await log.topics()).toEqual([made])
  await expect(log.createTopic('a', { partitions: 3 })).rejects.toMatchObject({
    status: 409,
    problem: { differing: 'partitions' },
  })
})

it('connect() rejects an invalid URL immediately', () => {
  expect(() => connect({ url: 'log.example.com' })).toThrow(TypeError)
})
