// Runs the commands in the README of terraform/examples/aws-two-regions. Each region is one secured
// broker on loopback, with its own CA.
import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { resolve } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import type { LinkStatus } from '../../../src/services/links/ports/links.ts'
import { SecureFixture } from '../../cli/security/fixture.ts'

const README = readFileSync('terraform/examples/aws-two-regions/README.md', 'utf8')
const PATIENT = { timeout: 120_000, interval: 200 }

async function caughtUp(target: SecureFixture): Promise<void> {
  const sinceMs = Date.now()
  const cutMs = async (): Promise<number> => {
    const askedMs = Date.now()
    const status = JSON.parse(await target.ok('link status dr --json')) as LinkStatus
    return askedMs - 1000 * (status.cutAgeSeconds ?? Infinity)
  }
  await expect.poll(cutMs, PATIENT).toBeGreaterThan(sinceMs + 500)
}

test("A user's client follows the README's failover and comes back", async () => {
  const [desk, main, standby] = [new SecureFixture(), new SecureFixture(), new SecureFixture()]
  for (const stage of [desk, main, standby]) onTestFinished(() => stage.close())
  mkdirSync(desk.path('secure'))
  for (const [name, region] of Object.entries({ main, standby })) {
    await region.init()
    await region.start()
    symlinkSync(region.path('secure'), desk.path(`secure/${name}`))
  }
  const follow = async (heading: string): Promise<void> => {
    const block = /```sh\n([^`]+)/.exec(README.split(`## ${heading}\n`)[1] ?? '')?.[1]
    const script = must(block, 'The section has commands')
    const confirmed = script.replaceAll(/link (failover|promote|reverse)/g, '$& --yes')
    const env = { ...process.env, PATH: `${resolve('bin')}:${process.env['PATH'] ?? ''}` }
    await promisify(execFile)('bash', ['-ec', confirmed], { cwd: desk.folder, env })
  }
  desk.write(
    'secure/billing.yaml',
    'user: billing\npassword-file: billing.password\ntls-ca: both.crt',
  )
  const billing = ({ port }: SecureFixture): string =>
    `--profile ~/secure/billing.yaml --bootstrap 127.0.0.1:${port}`
  const write = (region: SecureFixture, value: string): Promise<string> =>
    desk.ok(`produce orders ${billing(region)}`, { input: [`${value}\n`] })

  await main.ok('topic create orders --partitions 1')
  await main.ok('group alter mailers --config share.delivery.count.limit=2')
  await follow('Link the clusters')
  await follow('Add users')
  await write(main, 'first')
  await expect.poll(() => standby.ok('acl list'), PATIENT).toContain('billing')
  await expect.poll(() => standby.ok('group settings mailers'), PATIENT).toMatch(/count.limit +2/)
  await caughtUp(standby)
  expect(await standby.run('link status dr')).toMatchObject({ code: 0, err: '' })

  await main.stop()
  await follow('Fail over')
  await write(standby, 'second')
  await main.start()
  await write(main, 'stray')
  await follow('Reverse the link')
  await caughtUp(main)
  await follow('Move back')
  await write(main, 'third')
  await caughtUp(standby)
  for (const region of [main, standby])
    expect(await desk.ok(`consume orders --until-end ${billing(region)}`)).toBe(
      'first\nsecond\nthird\n',
    )
  expect(await main.ok('consume orders.unmirrored-1 --until-end')).toBe('stray\n')
}, 600_000)
