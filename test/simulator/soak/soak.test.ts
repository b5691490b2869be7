// Checks the schedule of a soak in virtual time, and its command on the cheapest simulation.
import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { KINDS, SHARES, soak, type Job } from './schedule.ts'

const run = (...flags: string[]) =>
  spawnSync(process.execPath, [`${import.meta.dirname}/soak.ts`, ...flags], { encoding: 'utf8' })

test('A soak shares its time, goes on after a failure, and prints its replay', async () => {
  const jobs: Job[] = []
  const lines: string[] = []
  const perform = (job: Job) => Promise.resolve(jobs.push(job) === 2 ? 'INV-20: lost' : null)
  const failures = await soak({
    kinds: KINDS,
    firstSeed: 500,
    durationMs: 1000,
    workers: [perform],
    nowMs: () => jobs.length,
    print: (line) => void lines.push(line),
  })
  const total = Object.values(SHARES).reduce((sum, share) => sum + share)
  expect([failures, new Set(jobs.map(({ seed }) => seed)).size]).toEqual([1, 1000])
  for (const kind of KINDS) {
    const share = jobs.filter((job) => job.kind === kind).length / 1000
    expect(share).toBeCloseTo(SHARES[kind] / total, 2)
  }
  const replay = `npm run soak -- --kind ${KINDS[1]} --replay 501`
  expect(lines.slice(0, 2)).toEqual(['First seed: 500', `FAILED INV-20: lost\nReplay: ${replay}`])
  expect(lines.at(-1)).toContain(replay)
})

test('The command runs seeds in a worker until its time is up', { timeout: 120_000 }, () => {
  const { status, stdout } = run(...'--minutes 0.001 --cores 1 --kind raft --seed 7'.split(' '))
  expect(stdout).toMatch(/^First seed: 7\nDone: .* 0 failed of [1-9]\d* raft\n$/)
  expect(status).toBe(0)
})

test.each(['--minutes 0', '--kind other', '--replay 1'])('The command refuses %s', (flags) => {
  expect(run(...flags.split(' '))).toMatchObject({ status: 1, stdout: '' })
})
