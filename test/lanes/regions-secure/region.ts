// A secured broker as a process, with the user that links log in as.
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { openSync } from 'node:fs'
import { expect, onTestFinished } from 'vitest'
import type { LinkStatus } from '../../../src/services/links/ports/links.ts'
import { STRATALOG } from '../../bench/targets/target.ts'
import { Stage } from '../../cli/security/stage.ts'

/** The options of a wait for a link. */
export const PATIENT = { timeout: 90_000, interval: 200 }

/** A cluster of one broker. It ends with the current test. */
export class Region extends Stage {
  #child: ChildProcess | null = null

  static async open(): Promise<Region> {
    const region = new Region()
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

  async launch(): Promise<void> {
    const config = ['--config', this.path('secure/broker-1/stratalog.yaml')]
    const args = [
      'start',
      ...config,
      '--data-dir',
      this.path('data'),
      '--set',
      'journal.file.bytes=4194304',
    ]
    const child = spawn(STRATALOG, args, {
      stdio: ['ignore', 'pipe', openSync(this.path('log'), 'a')],
    })
    let out = ''
    child.stdout?.on('data', (data) => (out += String(data)))
    this.#child = child
    await expect.poll(() => out, PATIENT).toContain('ready')
  }

  async kill(): Promise<void> {
    const child = this.#child
    this.#child = null
    if (child?.kill('SIGKILL') === true) await once(child, 'exit')
  }

  async status(): Promise<LinkStatus> {
    return JSON.parse(await this.ok('link status dr --json')) as LinkStatus
  }

  /** Waits until the cut is from after this call. */
  async caughtUp(): Promise<void> {
    const sinceMs = Date.now()
    const cutMs = async (): Promise<number> =>
      Date.now() - 1000 * ((await this.status()).cutAgeSeconds ?? Infinity)
    await expect.poll(cutMs, PATIENT).toBeGreaterThan(sinceMs + 500)
  }

  async values(topic: string): Promise<string> {
    return (await this.ok(`consume ${topic} --until-end`)).trim().replaceAll('\n', ' ')
  }
}
