// Tests the choice of lanes, and .ci/run on a repository of small stand-in lanes.
import { execFileSync, spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { changedFiles, choose, parseLanes, readLanes } from '../../.ci/plan.ts'
import type { Lane } from '../../.ci/plan.ts'
import { newFolder, removeFolder } from '../support/folders.ts'

const ROOT = join(import.meta.dirname, '../..')
const LANES = readLanes()
const EVERYTHING = LANES.flatMap(({ paths }) => paths)
const TURNS = Array.from({ length: 400 }, (_, index) => index / 400)
/** The time that a slow machine has left after the tests. */
const SLOW_BUDGET_SECONDS = 1_250

const chosen = (changed: string[], turn: number, budgetSeconds = SLOW_BUDGET_SECONDS): Lane[] =>
  choose(LANES, { changed, turn, budgetSeconds }).flatMap(({ lane, state }) =>
    state === 'always' || state === 'chosen' ? [lane] : [],
  )
const names = (lanes: readonly Lane[]): string[] => lanes.map(({ name }) => name)

/** Plays the queues as .ci/run does, and returns the time at which the last lane ends. */
function play(lanes: readonly Lane[]): number {
  const workers = [0, 0, 0]
  let alone = 0
  for (const { queue, seconds } of lanes) {
    const free = Math.min(...workers)
    if (queue === 'shared') workers[workers.indexOf(free)] = free + seconds
    if (queue === 'alone') alone += seconds
  }
  return Math.max(...workers) + alone
}

/** Returns a temporary folder with these files. */
function folderOf(files: Record<string, string>): string {
  const folder = newFolder('ci')
  onTestFinished(() => removeFolder(folder))
  for (const [path, text] of Object.entries(files)) {
    fs.mkdirSync(dirname(join(folder, path)), { recursive: true })
    fs.writeFileSync(join(folder, path), text, { mode: 0o755 })
  }
  return folder
}

describe('.ci/lanes', () => {
  test('names only paths that exist', () => {
    expect(EVERYTHING.filter((path) => !fs.existsSync(join(ROOT, path)))).toEqual([])
  })

  test('needs no row for a new lane', () => {
    expect(parseLanes('# Note\na alone 9 always N=1 x\n  b c\n  d\n', ['a', 'new'])).toMatchObject([
      { queue: 'alone', seconds: 9, words: ['N=1', 'x'], paths: ['test/lanes/a', 'b', 'c', 'd'] },
      { name: 'new', queue: 'shared' },
    ])
  })

  test.each(['gone shared 1', 'a other 1', 'a shared --flag'])('refuses the row %s', (row) => {
    expect(() => parseLanes(row, ['a'])).toThrow(row)
  })
})

describe.each([
  ['the broker', ['src/broker/broker.ts']],
  ['everything', EVERYTHING],
])('choose() after a change of %s', (_, changed) => {
  test.each([300, 1_200, 3_000])('uses most of %i seconds, and never more', (budget) => {
    const ends = TURNS.map((turn) => play(chosen(changed, turn, budget)))
    expect(Math.max(...ends)).toBeLessThanOrEqual(budget)
    expect(Math.min(...ends)).toBeGreaterThanOrEqual(budget / 2)
  })

  test('gives every lane of the rotation a turn on a slow machine', () => {
    const reached = new Set(TURNS.flatMap((turn) => names(chosen(changed, turn))))
    const expected = LANES.filter(({ needsChange }) => !needsChange || changed === EVERYTHING)
    expect([...reached].sort()).toEqual(names(expected).sort())
  })

  test('runs the simulations and the check of the workflow without any time', () => {
    const lanes = names(chosen(changed, 0.5, -100))
    expect(lanes).toEqual(expect.arrayContaining(['simulator', 'workflow']))
  })

  test.each([-100, 300, 1_200])('starts with Java, a cluster and librdkafka in %i s', (budget) => {
    for (const turn of TURNS) {
      const lanes = chosen(changed, turn, budget).filter(({ queue }) => queue !== 'background')
      expect(names(lanes.slice(0, 3))).toEqual(['java', 'cluster', 'librdkafka'])
    }
  })
})

test('choose() runs the lane of a changed file, whatever the turn', () => {
  const changed = ['infra/helm/values.yaml', 'terraform/aws-notes']
  // The two lanes take 1,200 seconds, after the 240 of those that always run.
  const budgetSeconds = 1_440
  for (const turn of TURNS) expect(names(chosen(changed, turn, budgetSeconds))).toContain('helm')
  const choices = choose(LANES, { changed, turn: 0, budgetSeconds })
  expect(choices.filter(({ state }) => state !== 'always').slice(0, 3)).toMatchObject([
    { lane: { name: 'operator' }, reason: 'infra/helm/values.yaml changed' },
    { lane: { name: 'helm' }, reason: 'infra/helm/values.yaml changed' },
    { reason: expect.stringContaining('its turn') },
  ])
})

test('changedFiles() covers the commits of a push, and needs no history', () => {
  const folder = folderOf({ old: '', pushed: '', 'pushed.md': '', last: '' })
  const git = (hour: string, ...words: string[]) =>
    execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@b.test', ...words], {
      cwd: folder,
      env: { PATH: process.env['PATH'], GIT_COMMITTER_DATE: `2026-01-01T${hour}:00:00Z` },
      stdio: 'ignore',
    })
  const commit = (hour: string, ...files: string[]) => {
    git(hour, 'add', ...files)
    git(hour, 'commit', '-m', hour)
  }
  expect(changedFiles(folder)).toEqual([])
  git('00', 'init')
  commit('01', 'old')
  expect(changedFiles(folder)).toEqual([])
  commit('20', 'pushed', 'pushed.md')
  commit('22', 'last')
  expect(changedFiles(folder)).toEqual(['last', 'pushed'])
  expect(changedFiles(folder, 'HEAD~')).toEqual(['last'])
})

/** Makes a repository with these rows and scripts of lanes. Returns a function that runs its CI. */
function ciOf(table: string, lanes: Record<string, string>, budgetSeconds: number) {
  const scripts = Object.entries(lanes)
  const folder = folderOf({
    ...Object.fromEntries(scripts.map(([name, text]) => [`test/lanes/${name}/run.sh`, text])),
    'test/lanes/support/install.sh': 'echo "installs ${1:-all}"',
    'bin/npm': '#!/bin/sh\n',
    'bin/git': '#!/bin/sh\necho always-the-same-turn\n',
    'node_modules/.bin/node': `#!/bin/sh\nexec '${process.execPath}' "$@"\n`,
    '.ci/run': fs.readFileSync(join(ROOT, '.ci/run'), 'utf8'),
    '.ci/plan.ts': fs.readFileSync(join(ROOT, '.ci/plan.ts'), 'utf8'),
    '.ci/lanes': table,
  })
  const PATH = `${folder}/bin:${process.env['PATH'] ?? ''}`
  const env = { PATH, CI_BUDGET_SECONDS: String(budgetSeconds) }
  return (...words: string[]) =>
    spawnSync('bash', ['.ci/run', ...words], { cwd: folder, env, encoding: 'utf8' })
}

test.runIf(process.platform === 'linux')('.ci/run skips no lane that always runs', () => {
  const rootless = 'echo "skip  needs root"; exit 77'
  const table = 'kept shared 900 always\nstuck shared 9 always\nlate shared 9\n'
  const run = ciOf(
    table,
    { kept: 'echo 7 passed, 0 failed, 0 skipped', stuck: rootless, late: '' },
    0,
  )
  const { stdout, status } = run()
  expect(status).toBe(1)
  expect(stdout).toMatch(/^kept +\d+ +\d+ +7 +0 +0 *$/m)
  expect(stdout).toMatch(/^stuck .* FAILED with exit code 77$/m)
  expect(stdout).toMatch(/^late .* no time/m)
  expect(ciOf('other shared 9', { other: rootless }, 0)('other').stdout).toMatch(/ 1 skipped\n$/)
})

test.runIf(process.platform === 'linux')('.ci/run starts no lane without the large tools', () => {
  const { stdout } = ciOf('short shared 9\n', { short: '' }, 300)()
  expect(stdout.match(/^installs .*/gm)).toEqual(['installs --small'])
  expect(stdout).toMatch(/^short .* no time/m)
})

test.runIf(process.platform === 'linux')('.ci/run starts only the lanes that can end', () => {
  const lanes = { quick: 'echo "$N passed, 0 failed, $1 skipped"', idle: '', broken: 'exit 3' }
  const table = `quick shared 9 N=100 10\nidle alone 290\nvirtual background 9000
long shared 950\nlonger alone 900000\nheld shared 9 if-changed\n`
  const run = ciOf(table, { ...lanes, virtual: '', held: '', long: '', longer: '' }, 1_200)

  const { stdout, status } = run()
  expect(status).toBe(1)
  expect(stdout).toMatch(/^installs all$/m)
  expect(stdout).toMatch(/^broken .* FAILED with exit code 3$/m)
  expect(stdout).toMatch(/^longer .* no time/m)
  expect(stdout).toMatch(/^held .* its files are unchanged/m)
  // This lane would fit, but for the time that is reserved for the chosen one.
  expect(stdout).toMatch(/^chosen +idle /m)
  expect(stdout).toMatch(/^long .* no time/m)
  expect(stdout).toMatch(/\n1\d\d passed, 1 failed, 13 skipped\n$/)
  expect(run('longer', 'held')).toMatchObject({
    status: 0,
    stdout: expect.stringMatching(/\n2 passed, 0 failed, 0 skipped\n$/),
  })
})
