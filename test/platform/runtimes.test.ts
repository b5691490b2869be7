// Runs the platform checks and lock tests in a child process for each runtime.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { openDisk } from '../../src/platform/disk.ts'
import { testFolder } from '../support/scratch.ts'
import { startHolder } from './lock-holder-process.ts'

const script = join(import.meta.dirname, 'runtime-check.ts')
const bin = join(import.meta.dirname, '../../node_modules/.bin')

const commands = [
  ['node', []],
  ['deno', ['run', '-A']],
  ['bun', []],
] as const

for (const [runtime, flags] of commands) {
  it(`the platform's disk, network and clock work on ${runtime}`, async () => {
    const run = promisify(execFile)
    const { stdout } = await run(join(bin, runtime), [...flags, script], { timeout: 60_000 })
    expect(stdout.trim()).toBe('ok')
  })

  it(`an open file works on ${runtime} while no descriptor is free`, async () => {
    const check = join(import.meta.dirname, 'shortage-check.ts')
    const command = [join(bin, runtime), ...flags, check, testFolder()]
    const limited = ['-c', 'ulimit -n 200 && exec "$0" "$@"', ...command]
    const { stdout } = await promisify(execFile)('bash', limited, { timeout: 60_000 })
    expect(stdout.trim()).toBe('ok')
  })

  it(`lock() held on ${runtime} excludes this process until that one dies`, async () => {
    const root = testFolder()
    const { child, line } = startHolder(root, runtime)
    expect(await line).toBe('locked')
    const disk = await openDisk(root)
    await expect(disk.lock('LOCK')).rejects.toThrow('held by process')
    const dead = new Promise((resolve) => child.once('exit', resolve))
    child.kill('SIGKILL')
    await dead
    await (
      await disk.lock('LOCK')
    )()
  })
}
