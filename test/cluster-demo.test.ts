// Runs `npm run cluster` without a terminal: kills a broker, restarts it and quits.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { runCli } from './support/cli.ts'

test('npm run cluster keeps and mirrors a record through a kill, and cleans up', async () => {
  const script = join(import.meta.dirname, '../infra/demo/cluster.ts')
  const demo = spawn(process.execPath, [script, '--free-ports', '--regions'])
  onTestFinished(() => void demo.kill())
  let out = ''
  for (const stream of [demo.stdout, demo.stderr])
    stream.on('data', (text) => (out += String(text)))
  const shown = async (pattern: RegExp): Promise<string> => {
    await expect.poll(() => out, { timeout: 40_000 }).toMatch(pattern)
    return pattern.exec(out)?.[1] ?? ''
  }
  const gateway = await shown(/^Gateway +(\S+)/m)
  const log = await shown(/^Log +(\S+)/m)
  const mirror = ['demo', '--until-end', '--bootstrap', await shown(/^Region 2 (\S+),/m)]
  const leader = await shown(/^demo-0 +(\d) +\d+ +\S+ +\d,\d,\d/m)
  const survivor = (await shown(/^Kafka +(\S+)/m)).split(',')[Number(leader) % 3] ?? ''
  const at = ['demo', '--partition', '0', '--bootstrap', survivor]
  expect(await runCli(['produce', ...at], { input: ['kept\n'] })).toMatchObject({ code: 0 })
  out = ''
  demo.stdin.write(leader)
  await shown(new RegExp(`^demo-0 +(?!${leader})\\d`, 'm'))
  expect(await runCli(['consume', ...at, '--until-end'])).toMatchObject({ out: 'kept\n' })
  expect(await (await fetch(`${gateway}/v1/topics`)).text()).toContain('demo')
  out = ''
  demo.stdin.write(leader)
  await shown(new RegExp(`^${leader} +up`, 'm'))
  await shown(/link dr is active, 0 records behind/)
  await expect
    .poll(() => runCli(['consume', ...mirror]), { timeout: 40_000 })
    .toMatchObject({ out: 'kept\n' })
  demo.stdin.write('q')
  expect([await once(demo, 'exit'), existsSync(log)]).toEqual([[0, null], false])
}, 120_000)
