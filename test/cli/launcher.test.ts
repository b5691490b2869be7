// Tests how bin/stratalog selects the entry file and the runtime. Layout tests copy the launcher
// into each supported installation layout. Runtime tests use the real launcher.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmod, copyFile, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { startCluster } from './fake-handlers.ts'

const repository = fileURLToPath(new URL('../..', import.meta.url))
const launcher = join(repository, 'bin/stratalog')
const ECHO = 'console.log(JSON.stringify([import.meta.filename, ...process.argv.slice(2)]))\n'

let folder: string

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'stratalog launcher '))
})

afterEach(async () => {
  await rm(folder, { recursive: true })
})

async function put(path: string, text: string): Promise<void> {
  await mkdir(dirname(join(folder, path)), { recursive: true })
  await writeFile(join(folder, path), text)
}

/** Creates a package folder with the launcher and returns the launcher's path. */
async function install(root: string, main: string, code = ECHO): Promise<string> {
  await put(join(root, main), code)
  await put(join(root, 'package.json'), '{"type":"module"}')
  const bin = join(folder, root, 'bin/stratalog')
  await mkdir(dirname(bin), { recursive: true })
  await copyFile(launcher, bin)
  await chmod(bin, 0o755)
  return bin
}

async function linkNode(place: string): Promise<void> {
  await mkdir(join(folder, place), { recursive: true })
  await symlink(process.execPath, join(folder, place, 'node'))
}

function call(bin: string, words: readonly string[], env: Record<string, string> = {}) {
  const done = spawnSync(bin, words, {
    cwd: tmpdir(),
    encoding: 'utf8',
    env: { PATH: '/usr/bin:/bin', ...env },
  })
  return { code: done.status, out: done.stdout, err: done.stderr }
}

/** Runs the real launcher asynchronously, so that this process can serve its requests. */
function callAsync(words: readonly string[], runtime: string, input: string) {
  const env = { PATH: '/usr/bin:/bin', STRATALOG_RUNTIME: runtime }
  const child = spawn(launcher, words, { cwd: tmpdir(), env })
  let out = ''
  let err = ''
  child.stdout.on('data', (chunk: Uint8Array) => (out += String(chunk)))
  child.stderr.on('data', (chunk: Uint8Array) => (err += String(chunk)))
  child.stdin.end(input)
  return new Promise((resolve) => child.once('close', (code) => resolve({ code, out, err })))
}

test('npm start forwards SIGTERM, and the broker drains and exits', async () => {
  const listeners = ['--kafka', '127.0.0.1:0', '--http', '127.0.0.1:0']
  const words = ['start', '--', '--data-dir', folder, ...listeners]
  const npm = spawn('npm', words, { cwd: repository, stdio: ['ignore', 'pipe', 'inherit'] })
  const gone = once(npm, 'exit')
  for await (const chunk of npm.stdout) if (String(chunk).includes('ready ')) npm.kill('SIGTERM')
  expect(await gone).toEqual([0, null])
})

describe('bin/stratalog', () => {
  test('runs the sources of a clone on the Node installed with it', async () => {
    const bin = await install('clone', 'src/cli/main.ts', `const a: number = 1; void a; ${ECHO}`)
    await linkNode('clone/node_modules/.bin')
    const { out, err } = call(bin, ['topic', 'a b', '', '--x=*'])
    expect(err).toBe('')
    const main = join(folder, 'clone/src/cli/main.ts')
    expect(JSON.parse(out)).toEqual([main, 'topic', 'a b', '', '--x=*'])
  })

  test('gives a home to a user id that has no name', async () => {
    const bin = await install('clone', 'src/cli/main.ts', 'console.log(process.env.HOME)')
    await linkNode('clone/node_modules/.bin')
    await symlink('/bin/false', join(folder, 'id'))
    expect(call(bin, [], { PATH: `${folder}:/usr/bin:/bin` }).out).toBe('/\n')
  })

  test('runs the built files of an installed package through npm’s links', async () => {
    await install('app/node_modules/stratalog', 'dist/src/cli/main.js')
    await linkNode('app/node_modules/.bin')
    const link = join(folder, 'app/node_modules/.bin/stratalog')
    await symlink('../stratalog/bin/stratalog', link)
    const outer = join(folder, 'again')
    await symlink(link, outer)
    for (const bin of [link, outer]) {
      const { out, err } = call(bin, ['x'])
      expect(err).toBe('')
      const main = join(folder, 'app/node_modules/stratalog/dist/src/cli/main.js')
      expect(JSON.parse(out)).toEqual([main, 'x'])
    }
  })

  test.each([
    ['v20.20.2', 2],
    ['v25.9.0', 2],
    ['v26.0.0', 0],
    ['v27.1.0', 0],
  ])('judges a system Node %s', async (version, code) => {
    const bin = await install('clone', 'src/cli/main.ts')
    await put('path/node', `#!/bin/sh\n[ "$1" = --version ] && echo ${version}\nexit 0\n`)
    await chmod(join(folder, 'path/node'), 0o755)
    const done = call(bin, [], { PATH: `${join(folder, 'path')}:/usr/bin:/bin` })
    expect(done.code).toBe(code)
    if (code === 2) {
      expect(done.err).toMatch(
        /^stratalog: .* is Node v2.*, which is too old; run 'npm ci' in .*, or install Node 26/,
      )
    }
  })

  test('an installed package explains how to upgrade an old Node', async () => {
    const bin = await install('app/node_modules/stratalog', 'dist/src/cli/main.js')
    await put('app/package.json', '{}')
    await put('path/node', '#!/bin/sh\necho v20.20.2\n')
    await chmod(join(folder, 'path/node'), 0o755)
    const path = { PATH: `${join(folder, 'path')}:/usr/bin:/bin` }
    const app = join(folder, 'app')
    const newer = `run 'npm install node@26' in ${app}, or install Node 26 or newer`
    expect(call(bin, [], path)).toMatchObject({ code: 2, err: expect.stringContaining(newer) })
    // Follow the advice in the error message.
    await linkNode('app/node_modules/.bin')
    expect(call(bin, [], path)).toMatchObject({ code: 0, err: '' })
    await rm(join(app, 'package.json'))
    await rm(join(app, 'node_modules/.bin/node'))
    expect(call(bin, [], path).err).toMatch(/too old; install Node 26 or newer\n$/)
  })

  test("limits a gateway's malloc arenas, unless the user has chosen a number", async () => {
    const code = "process.stdout.write(process.env.MALLOC_ARENA_MAX ?? '')\n"
    const bin = await install('clone', 'src/cli/main.ts', code)
    await linkNode('clone/node_modules/.bin')
    expect(call(bin, ['gateway'], { MALLOC_ARENA_MAX: '' }).out).toBe('2')
    expect(call(bin, ['gateway'], { MALLOC_ARENA_MAX: '8' }).out).toBe('8')
    expect(call(bin, ['start'], { MALLOC_ARENA_MAX: '' }).out).toBe('')
  })

  test('explains a missing entry file and an unknown runtime', async () => {
    const bin = await install('clone', 'src/other.ts')
    expect(call(bin, [])).toMatchObject({ code: 2 })
    expect(call(bin, []).err).toContain("run 'npm run build'")
    const other = await install('clone2', 'src/cli/main.ts')
    const done = call(other, [], { STRATALOG_RUNTIME: 'perl' })
    expect(done).toMatchObject({
      code: 2,
      err: "stratalog: STRATALOG_RUNTIME is 'perl'; set it to node, deno or bun\n",
    })
  })

  test('passes exit codes and signals', async () => {
    const waits = `process.on('SIGTERM', () => process.exit(7))
      console.log('up')
      setInterval(() => {}, 1e6)`
    const bin = await install('clone', 'src/cli/main.ts', waits)
    await linkNode('clone/node_modules/.bin')
    const child = spawn(bin, [], { stdio: ['ignore', 'pipe', 'inherit'] })
    await new Promise((resolve) => child.stdout.once('data', resolve))
    child.kill('SIGTERM')
    const code = await new Promise((resolve) => child.once('exit', resolve))
    expect(code).toBe(7)
  })

  test.each(['node', 'deno', 'bun'])('starts the real command line on %s', (runtime) => {
    const done = call(launcher, ['topic', 'lsit'], { STRATALOG_RUNTIME: runtime })
    expect(done).toEqual({
      code: 2,
      out: '',
      err: "stratalog: unknown command 'lsit'; did you mean list?\n",
    })
  })

  test('finds DuckDB in NODE_PATH on Deno, which ignores that variable', async () => {
    await put('node_modules/@duckdb/node-api/package.json', '{"type":"commonjs"}')
    await put('node_modules/@duckdb/node-api/index.js', 'throw new Error("this copy")')
    const environment = { STRATALOG_RUNTIME: 'deno', NODE_PATH: join(folder, 'node_modules') }
    expect(call(launcher, ['query', 'SELECT 1'], environment).err).toContain('(this copy)')
  })

  test.each(['node', 'deno', 'bun'])('produces and consumes on %s', async (runtime) => {
    const cluster = await startCluster()
    cluster.topic('orders')
    const at = ['--bootstrap', cluster.bootstrap]
    const codec = ['--compression', 'zstd']
    const made = await callAsync(['produce', 'orders', ...codec, ...at], runtime, 'one\ntwo\n')
    expect(made).toMatchObject({ code: 0, err: '' })
    const read = await callAsync(['consume', 'orders', '--until-end', ...at], runtime, '')
    expect(read).toEqual({ code: 0, out: 'one\ntwo\n', err: '' })
    await cluster.stop()
  })

  test.each(['node', 'deno', 'bun'])(
    'ends on SIGINT while its input is open, on %s',
    async (runtime) => {
      const cluster = await startCluster()
      const { partitions } = cluster.topic('orders')
      const env = { PATH: '/usr/bin:/bin', STRATALOG_RUNTIME: runtime }
      const child = spawn(launcher, ['produce', 'orders', '--bootstrap', cluster.bootstrap], {
        env,
      })
      try {
        child.stdin.write('one\n')
        await expect.poll(() => partitions.some(({ end }) => end > 0)).toBe(true)
        child.kill('SIGINT')
        await expect.poll(() => child.exitCode).not.toBeNull()
      } finally {
        child.kill('SIGKILL')
        await cluster.stop()
      }
    },
  )
})
