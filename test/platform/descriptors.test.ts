// Tests the file descriptor budget, and the reserve that opens files when descriptors run out.
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { describe, expect, test } from 'vitest'
import {
  descriptorLimit,
  parseLimits,
  shareDescriptors,
  smallLimitWarning,
} from '../../src/platform/descriptors/limit.ts'

const wishes = { connectionsMax: 10_000, httpMax: 8192, journalFilesMax: 16 }
const source = (path: string): string =>
  JSON.stringify(fileURLToPath(new URL(`../../src/${path}`, import.meta.url)))

/** Runs a module under a file descriptor limit and returns its output. */
function limited(limit: number, flag: string, text: string): string {
  const command = `ulimit ${flag} ${String(limit)} && exec "$0" "$@"`
  const node = ['--disable-warning=ExperimentalWarning', '--input-type=module', '-e', text]
  const done = spawnSync('bash', ['-c', command, process.execPath, ...node], { encoding: 'utf8' })
  expect(done.stderr).toBe('')
  return done.stdout.trim()
}

describe('descriptorLimit()', () => {
  test('is the hard limit, to which the runtime has raised the soft one', () => {
    const text = `import { descriptorLimit } from ${source('platform/descriptors/limit.ts')}
      console.log(descriptorLimit())`
    expect(limited(300, '-n', text)).toBe('300')
    expect(Number(limited(300, '-Sn', text))).toBe(descriptorLimit())
  })

  test.each([
    ['Max open files            1024                 4096                 files     ', 1024],
    ['Max open files            unlimited            unlimited            files     ', Infinity],
    ['Max processes             100                  100                  processes ', null],
    ['', null],
  ])('parseLimits(%j)', (text, limit) => expect(parseLimits(`Limit\n${text}\n`)).toBe(limit))
})

describe('shareDescriptors()', () => {
  test.each([64, 256, 1024, 4096, 20_000, 65_536, 1_048_576, Infinity])(
    'gives everybody something, and no more than there is, of %d',
    (limit) => {
      const shares = shareDescriptors(limit, wishes)
      const { connections, http, segments, reserved } = shares
      for (const share of [connections, http, segments, reserved]) {
        expect(share).toBeGreaterThanOrEqual(1)
        expect(Number.isFinite(share)).toBe(true)
      }
      expect(connections).toBeLessThanOrEqual(wishes.connectionsMax)
      if (limit >= 256) expect(connections + http + segments + reserved).toBeLessThan(limit)
      const warning = smallLimitWarning(limit, shares, wishes)
      if (limit >= 20_000) expect(warning).toBeNull()
      else expect(warning).toContain('ulimit -n')
    },
  )
})

test('a disk opens, lists and removes files while sockets have taken every descriptor', () => {
  const text = `
    import * as fs from 'node:fs'
    import * as os from 'node:os'
    import * as path from 'node:path'
    import { reserveDescriptors } from ${source('platform/descriptors/reserve.ts')}
    import { openDisk } from ${source('platform/disk.ts')}
    const root = fs.mkdtempSync(path.join(os.tmpdir(), 'stratalog-fds-'))
    const disk = await openDisk(root)
    const giveBack = reserveDescriptors(8)
    const greedy = []
    const takeAll = () => {
      try { for (;;) greedy.push(fs.openSync('/dev/null', 'r')) } catch { /* none is left */ }
    }
    takeAll()
    const told = []
    disk.onShortage(() => told.push('short'))
    for (let round = 0; round < 20; round++) {
      const name = 'f' + round
      const files = await Promise.all([0, 1, 2, 3].map((i) =>
        disk.open(name + i, { mode: 'create', direct: i % 2 === 0 })))
      await Promise.all(files.map((file) => file.sync()))
      await disk.syncDirectory('.')
      if ((await disk.list('.')).length !== 4) throw new Error('wrong list')
      for (const file of files) {
        await file.close()
        takeAll()
      }
      for (let i = 0; i < 4; i++) await disk.remove(name + i)
    }
    for (const fd of greedy) fs.closeSync(fd)
    giveBack()
    fs.rmSync(root, { recursive: true })
    console.log(told.length > 0, fs.readdirSync('/proc/self/fd').length < 40)`
  expect(limited(200, '-n', text)).toBe('true true')
})

test('shareDescriptors() gives HTTP the connections that Kafka cannot use', () => {
  const wanted = { connectionsMax: 10_000, httpMax: 10_000, journalFilesMax: 16 }
  expect(shareDescriptors(20_000, wanted)).toMatchObject({ connections: 10_000, http: 7_367 })
  expect(shareDescriptors(32_768, wanted)).toMatchObject({ connections: 10_000, http: 10_000 })
})

test('the idle collection and a scrape go on while sockets have taken every descriptor', () => {
  const text = `
    import { openSync } from 'node:fs'
    import { mock } from 'node:test'
    import { collectWhenIdle } from ${source('platform/process/idle-collection.ts')}
    import { watchProcess } from ${source('platform/metrics/process.ts')}
    const gauges = new Map()
    let scrape
    watchProcess({
      counter: () => ({}),
      histogram: () => ({ observe() {} }),
      gauge: (name, _, read) => gauges.set(name, read),
      onScrape: (run) => (scrape = run),
    })
    mock.timers.enable({ apis: ['setInterval'] })
    collectWhenIdle()
    console.log('full')
    try { for (;;) openSync('/dev/null', 'r') } catch { /* none is left */ }
    mock.timers.tick(10_000)
    scrape()
    console.log(gauges.get('process_resident_memory_bytes')() > 0)
    process.exit()`
  expect(limited(200, '-n', text)).toBe('full\ntrue')
})
