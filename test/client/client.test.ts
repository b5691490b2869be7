import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { bundle } from '../../infra/release/bundle.ts'
import { connect } from '../../src/client/client.ts'
import { testFolder } from '../support/scratch.ts'
import { openFixture } from './fixture.ts'

it.each([
  ['connect', 6_250],
  ['Producer', 5_400],
])('%s weighs less than %i bytes in the bundle of a page', async (name, bytesMax) => {
  const folder = testFolder()
  writeFileSync(join(folder, 'page.js'), `export { ${name} } from 'stratalog/client'`)
  const { gzipBytes, code } = await bundle(join(folder, 'page.js'))
  expect(gzipBytes).toBeLessThan(bytesMax)
  expect(code).not.toMatch(/\bimport\b/)
})

it('makes topics once and lists them', async () => {
  await using stage = await openFixture()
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
