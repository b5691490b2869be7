// A secured broker as a process, with the user that links log in as.
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { openSync } from 'node:fs'
import { expect, onTestFinished } from 'vitest'
import type { LinkStatus } from '../../../src/services/links/ports/links.ts'
import { STRATALOG } from '../../bench/targets/target.ts'
import { SecureFixture } from '../../cli/security/fixture.ts'

/** The options of a wait for a link. */
export const PATIENT = { timeout: 90_000, interval: 200 }

/** A cluster of one broker. */
export type Region = SecureFixture & {
  launch(): Promise<void>
  kill(): Promise<void>
  status(): Promise<LinkStatus>
  /** Waits until the cut is from after this call. */
  caughtUp(): Promise<void>
  values(topic: string): Promise<string>
}

/** Starts a cluster that ends with the current test. */
export async function openRegion(): Promise<Region> {
  const stage = new SecureFixture()
  let child: ChildProcess | null = null
  const status = async (): Promise<LinkStatus> =>
    JSON.parse(await stage.ok('link status dr --json')) as LinkStatus
  const region = Object.assign(stage, {
    status,
    async launch(): Promise<void> {
      const config = ['--config', stage.path('secure/broker-1/stratalog.yaml')]
      const data = ['--data-dir', stage.path('data'), '--set', 'journal.file.bytes=4194304']
      child = spawn(STRATALOG, ['start', ...config, ...data], {
        stdio: ['ignore', 'pipe', openSync(stage.path('log'), 'a')],
      })
      let out = ''
      child.stdout?.on('data', (text) => (out += String(text)))
      await expect.poll(() => out, PATIENT).toContain('ready')
    },
    async kill(): Promise<void> {
      const running = child
      child = null
      if (running?.kill('SIGKILL') === true) await once(running, 'exit')
    },
    async caughtUp(): Promise<void> {
      const sinceMs = Date.now()
      const cutMs = async (): Promise<number> =>
        Date.now() - 1000 * ((await status()).cutAgeSeconds ?? Infinity)
      await expect.poll(cutMs, PATIENT).toBeGreaterThan(sinceMs + 500)
    },
    values: async (topic: string): Promise<string> =>
      (await stage.ok(`consume ${topic} --until-end`)).trim().replaceAll('\n', ' '),
  })
  onTestFinished(() => region.kill().then(() => region.close()))
  await region.init()
  await region.launch()
  region.write('password', 'the password of the link')
  await region.ok('user create link --new-password-file ~/password')
  const allow = 'acl create --allow-principal link --operation All'
  for (const resource of ['--cluster', '--topic *', '--group *'])
    await region.ok(`${allow} ${resource}`)
  return region
}
