// Tests full and otherwise unusable data directories. The small in-memory file systems need root.
import { spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { newFolder, removeFolder } from '../support/folders.ts'
import { LAUNCHER } from '../support/launcher.ts'
import type { BrokerProcess } from '../support/broker-process.ts'
import { startProcess } from '../support/broker-process.ts'

const MiB = 1_048_576
let folder: string
let running: BrokerProcess | null = null

const mount = (...words: readonly string[]): boolean =>
  spawnSync('mount', [...words, join(folder, 'disk')]).status === 0

/** The reason a test disk cannot be mounted, or null if it can. */
const obstacle = ((): string | null => {
  if (process.platform !== 'linux') return 'tmpfs is of Linux'
  if (process.getuid?.() !== 0) return 'only root can mount a disk'
  const probe = newFolder('mount')
  const mounted = spawnSync('mount', ['-t', 'tmpfs', 'tmpfs', probe]).status === 0
  if (mounted) spawnSync('umount', [probe])
  fs.rmdirSync(probe)
  return mounted ? null : 'mounting is not allowed here'
})()

beforeEach(() => {
  folder = newFolder('full')
  fs.mkdirSync(join(folder, 'disk'))
})

afterEach(async () => {
  await running?.end('SIGKILL')
  running = null
  if (obstacle === null) spawnSync('umount', [join(folder, 'disk')])
  removeFolder(folder)
})

/** Fills all free space on the disk. */
function fillUp(): void {
  const fd = fs.openSync(join(folder, 'disk', `filler-${String(Date.now())}`), 'w')
  for (let size = MiB; size >= 1; size >>= 1) {
    try {
      for (;;) if (fs.writeSync(fd, new Uint8Array(size)) < size) break
    } catch {
      // The remaining space is smaller than this write.
    }
  }
  fs.closeSync(fd)
}

function makeRoom(): void {
  for (const name of fs.readdirSync(join(folder, 'disk'))) {
    if (name.startsWith('filler')) fs.rmSync(join(folder, 'disk', name))
  }
}

async function start(): Promise<Kafka> {
  const reserve = ['--set', `disk.reserve.bytes=${String(80 * MiB)}`]
  running = await startProcess(join(folder, 'disk', 'data'), { flags: reserve })
  const retry = { retries: 2, initialRetryTime: 50 }
  return new Kafka({ brokers: [running.bootstrap], logLevel: logLevel.NOTHING, retry })
}

async function produce(kafka: Kafka, value: string): Promise<void> {
  const producer = kafka.producer()
  await producer.connect()
  try {
    await producer.send({ topic: 'orders', messages: [{ value }] })
  } finally {
    await producer.disconnect()
  }
}

/** All records, as the command line prints them. */
function consume(): string[] {
  const words = ['consume', 'orders', '--until-end', '--bootstrap', running?.bootstrap ?? '']
  const done = spawnSync(LAUNCHER, words, { encoding: 'utf8', timeout: 20_000 })
  return `${done.stdout}${done.stderr}`.trim().split('\n')
}

describe.skipIf(obstacle !== null)(
  `a disk of its own${obstacle === null ? '' : `: ${obstacle}`}`,
  () => {
    test.each(['SIGTERM', 'SIGKILL'] as const)(
      'without a free byte after %s: it starts, serves reads, refuses producers, and recovers',
      async (signal) => {
        expect(mount('-t', 'tmpfs', '-o', 'size=320m', 'tmpfs')).toBe(true)
        const first = await start()
        const admin = first.admin()
        await admin.connect()
        await admin.createTopics({ topics: [{ topic: 'orders', numPartitions: 1 }] })
        await admin.disconnect()
        await produce(first, 'kept')
        await running?.end(signal)
        fillUp()
        const full = await start()
        expect(consume()).toEqual(['kept'])
        fillUp()
        await expect(produce(full, 'refused')).rejects.toThrow()
        expect(consume()).toEqual(['kept'])
        makeRoom()
        await expect
          .poll(() => produce(full, 'later').then(() => 'taken', String), { timeout: 20_000 })
          .toBe('taken')
        expect(await running?.end('SIGTERM')).toBe(0)
      },
    )

    test.each(['data', 'new/folder'])('mounted read-only, %s: it says so', async (name) => {
      expect(mount('-t', 'tmpfs', '-o', 'size=1m', 'tmpfs')).toBe(true)
      fs.mkdirSync(join(folder, 'disk', 'data'))
      expect(mount('-o', 'remount,ro')).toBe(true)
      const starting = startProcess(join(folder, 'disk', name))
      await expect(starting).rejects.toThrow(/mounted read-only \(EROFS\); mount it for writing/)
    })
  },
)

test.each([
  ['a file', 'file', /it is a file.*\(EEXIST\); use another directory/],
  ['a path below a file', 'file/data', /a part of its path is a file \(ENOTDIR\)/],
  ['a link that leads nowhere', 'link', /a dangling symbolic link \(EEXIST\)/],
])('a data directory that is %s is refused with the cause', async (_name, path, said) => {
  fs.writeFileSync(join(folder, 'file'), '')
  fs.symlinkSync(join(folder, 'absent'), join(folder, 'link'))
  await expect(startProcess(join(folder, path))).rejects.toThrow(said)
})
