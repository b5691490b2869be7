// Runs the examples of the README and then those of other pages in a clean clone, against the
// broker that the first example starts on free ports. A link to this checkout's modules replaces
// `npm ci`, unless STRATALOG_README=full is set (see test/lanes/clone). The package's name stands
// for its sources here. test/lanes/package installs it as the README says.
import { spawn, spawnSync } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { chmod, mkdir, realpath, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { examples, fencedBlocks } from './readme.ts'
import type { Example } from './readme.ts'
import { startWorker } from './edge/worker.ts'
import { newFolder } from './support/folders.ts'

const repository = fileURLToPath(new URL('..', import.meta.url))
const read = (path: string): string => readFileSync(join(repository, path), 'utf8')
/** The pages with examples, in the order in which they run. */
const PAGES = [
  'README.md',
  'docs/guides/usage.md',
  ...[
    'groups',
    'gateway',
    'queues',
    'transactions',
    'tables',
    'processors',
    'schemas',
    'tier',
    'sql',
    'iceberg',
  ].map((name) => `docs/guides/${name}.md`),
]
const full = process.env['STRATALOG_README'] === 'full'
const hasCurl = spawnSync('curl', ['--version']).status === 0
const START_MS = full ? 300_000 : 60_000

describe('the manual', () => {
  test('has a README of at most 150 lines', () => {
    expect(read('README.md').trimEnd().split('\n').length).toBeLessThanOrEqual(150)
  })

  test('lists each dependency with a reason, and no other', () => {
    const { dependencies } = JSON.parse(read('package.json')) as {
      dependencies: Record<string, string>
    }
    const section = read('docs/internals/dependencies.md')
    const listed = [...section.matchAll(/^\| `([^`]+)` \| (.{10,}) \|$/gm)].map(([, name]) => name)
    expect(listed).toEqual(Object.keys(dependencies).sort())
  })

  test.each(PAGES)('%s closes its blocks, and states outputs only of examples', (page) => {
    const blocks = fencedBlocks(read(page))
    for (const [index, block] of blocks.entries()) {
      if (!block.words.includes('output')) continue
      expect(blocks[index - 1]?.words, `line ${String(block.line)}`).toContain('run')
    }
  })
})

describe.skipIf(!existsSync(join(repository, 'src/main.ts')))('README.md in a clean clone', () => {
  let folder: string
  let clone: string
  let broker: Broker | null = null

  beforeAll(async () => {
    folder = await realpath(newFolder('readme'))
    clone = join(folder, 'clone')
    const cloned = spawnSync('git', ['clone', '--quiet', '--no-hardlinks', repository, clone], {
      encoding: 'utf8',
    })
    expect(cloned.status, cloned.stderr).toBe(0)
    if (!full) {
      await symlink(await realpath(join(repository, 'node_modules')), join(clone, 'node_modules'))
      await mkdir(join(folder, 'bin'))
      await writeFile(join(folder, 'bin/npm'), NPM_WITHOUT_CI)
      await chmod(join(folder, 'bin/npm'), 0o755)
    }
  })

  afterAll(async () => {
    await broker?.stop()
    await rm(folder, { recursive: true, force: true })
  })

  function environment(): Record<string, string> {
    // Imitate a user's shell by omitting the environment of npm and vitest.
    const path = process.env['PATH'] ?? ''
    const outside = path.split(':').filter((place) => !place.includes('node_modules'))
    return {
      PATH: [join(folder, 'bin'), join(clone, 'bin'), ...outside].join(':'),
      HOME: process.env['HOME'] ?? folder,
      ...(broker === null
        ? {}
        : { STRATALOG_BOOTSTRAP: broker.bootstrap, STRATALOG_URL: broker.url }),
    }
  }

  const all = PAGES.flatMap((page) => examples(read(page)).map((example) => ({ page, example })))
  for (const { page, example } of all) {
    const { block } = example
    const name = `${page}:${String(block.line)}: ${block.text.trim().split('\n')[0] ?? ''}`
    test(name, { timeout: START_MS + 30_000 }, async ({ skip }) => {
      if (block.text.includes('curl') && !hasCurl) skip('curl is not installed')
      if (block.words.includes('background')) {
        broker = await startBroker(withFreePorts(block.text), clone, environment())
        return
      }
      const done = await runExample(example, clone, environment())
      // Client libraries may warn on stderr. The command line writes there only on failure.
      if (block.language === 'sh') expect(done.err).toBe('')
      expect(done.code, done.err).toBe(0)
      if (example.output !== null) expect(done.out).toBe(example.output)
    })
  }

  test('the Worker runs as it is deployed', { timeout: 60_000 }, async ({ skip }) => {
    if (!hasCurl) skip('curl is not installed, which makes the topic')
    const block = fencedBlocks(read('docs/guides/usage.md')).find(({ words }) =>
      words.includes('worker'),
    )
    const main = join(clone, 'worker.ts')
    await writeFile(main, block?.text ?? '')
    const worker = await startWorker({ LOG_URL: broker?.url ?? '' }, { main })
    const answer = await fetch(`${worker.url}/hello`).finally(() => worker.stop())
    expect(await answer.json()).toEqual([{ page: '/' }, { page: '/buy' }, { page: '/hello' }])
  })

  test('ends the broker by SIGTERM with exit code 0', { timeout: 60_000 }, async () => {
    expect(await broker?.stop()).toBe(0)
    broker = null
  })
})

/** An npm wrapper that skips `npm ci` and forwards all other commands. */
const NPM_WITHOUT_CI = `#!/bin/sh
[ "$1" = ci ] && exit 0
PATH=\${PATH#*:}
exec npm "$@"
`

interface Broker {
  readonly bootstrap: string
  readonly url: string
  /** Sends SIGTERM and resolves with the exit code. */
  stop(): Promise<number | null>
}

/** The same command on ports that are free. */
function withFreePorts(command: string): string {
  expect(command).toContain('npm start')
  return command.replace('npm start', 'npm start -- --kafka 127.0.0.1:0 --http 127.0.0.1:0')
}

async function startBroker(
  command: string,
  cwd: string,
  env: Record<string, string>,
): Promise<Broker> {
  const shell = spawn('sh', ['-c', command], {
    cwd,
    env,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  }) as ChildProcess
  let out = ''
  let err = ''
  const exited = new Promise<number | null>((resolve) => shell.once('exit', resolve))
  const ready = new Promise<{ bootstrap: string; url: string }>((resolve, reject) => {
    shell.stderr?.on('data', (chunk: Uint8Array) => (err += String(chunk)))
    shell.stdout?.on('data', (chunk: Uint8Array) => {
      out += String(chunk)
      const [, bootstrap, http] = /^ready kafka=(\S+) http=(\S+)$/m.exec(out) ?? []
      if (bootstrap !== undefined) resolve({ bootstrap, url: `http://${http ?? ''}` })
    })
    setTimeout(() => reject(new Error(`no ready line in time:\n${out}${err}`)), START_MS).unref()
    void exited.then(() => reject(new Error(`the broker ended:\n${out}${err}`)))
  })
  const stop = (): Promise<number | null> => {
    // Signal only the broker, so that npm and its shells pass on its exit code.
    if (shell.pid !== undefined && shell.exitCode === null) {
      process.kill(deepestDescendant(shell.pid), 'SIGTERM')
    }
    return exited
  }
  try {
    return { ...(await ready), stop }
  } catch (error) {
    await stop()
    throw error
  }
}

/** Returns the deepest descendant of `pid`, or its process group (-pid) without /proc. */
function deepestDescendant(pid: number): number {
  let deepest = pid
  for (;;) {
    const children = `/proc/${String(deepest)}/task/${String(deepest)}/children`
    if (!existsSync(children)) return -pid
    const [child] = readFileSync(children, 'utf8').trim().split(' ').map(Number)
    if (child === undefined || child === 0) return deepest
    deepest = child
  }
}

async function runExample(
  { block }: Example,
  cwd: string,
  env: Record<string, string>,
): Promise<{ readonly code: number | null; readonly out: string; readonly err: string }> {
  const options = { cwd, env, encoding: 'utf8', timeout: 60_000 } as const
  let done
  if (block.language === 'js' || block.language === 'ts') {
    const text = block.text
      .replace("from 'stratalog'", "from './src/main.ts'")
      .replace("from 'stratalog/client'", "from './src/client/client.ts'")
      .replace("from 'stratalog/process'", "from './src/process/process.ts'")
      .replace('http://127.0.0.1:8080', env['STRATALOG_URL'] ?? '')
    const file = `example.m${block.language}`
    await writeFile(join(cwd, file), text)
    done = spawnSync(process.execPath, [file], options)
  } else {
    done = spawnSync('sh', ['-euc', block.text], options)
  }
  return { code: done.status, out: done.stdout, err: done.stderr }
}
