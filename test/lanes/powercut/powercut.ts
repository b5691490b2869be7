// Simulates power cuts under load with the ext4 and XFS shutdown ioctl, which drops all unsynced
// data. Each round then kills the broker, remounts and restarts it with a new boot id. `fsync`
// topics must keep every acknowledged record. Losses in `write` topics are only counted. Prints one
// JSON line. run.sh starts it, and passes on `--rounds N`, `--seed S` and `--check-every N`.
import { execFileSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { must } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import { freePort } from '../../support/ports.ts'
import { newFolder, removeFolder } from '../../support/folders.ts'
import { BrokerProcess } from '../support/durability.ts'
import { Workload } from '../support/workload.ts'

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '3' },
    seed: { type: 'string', default: '1' },
    size: { type: 'string', default: '4096' },
    'check-every': { type: 'string', default: '1' },
    'file-system': { type: 'string', default: 'ext4' },
  },
})
const rounds = Number(values.rounds)
const checkEvery = Number(values['check-every'])
const prng = new Prng(Number(values.seed))
const fileSystem = values['file-system']

const bootId = must(process.env['LANE_BOOT_ID'], 'run.sh names the file of the boot id')
const directory = newFolder('powercut')
const image = join(directory, 'disk.img')
const mountPoint = join(directory, 'mnt')
const shutdown = fileURLToPath(new URL('shutdown.py', import.meta.url))

function run(command: string, ...args: string[]): void {
  execFileSync(command, args, { stdio: ['ignore', 'ignore', 'inherit'] })
}

function makeFileSystem(): void {
  closeSync(openSync(image, 'w'))
  truncateSync(image, Number(values.size) * 1024 * 1024)
  run(`mkfs.${fileSystem}`, '-q', image)
  mkdirSync(mountPoint)
}

/** Within one boot, the broker would take the loss of unsynced data for damage. */
function boot(): void {
  writeFileSync(bootId, randomUUID())
  run('mount', '-o', 'loop', image, mountPoint)
}

const unmount = (): void => run('umount', mountPoint)

const broker = new BrokerProcess(join(mountPoint, 'data'), await freePort())
const workload = new Workload(broker.bootstrap, 'cut', { durable: ['fsync'], lossy: ['write'] })
let broken = 0
let done = 0
let mounted = false

const survived = (path: string): boolean => existsSync(path) && statSync(path).size > 0

try {
  makeFileSystem()
  boot()
  mounted = true
  await broker.start()
  await workload.start()
  for (; done < rounds && broken === 0; done++) {
    await pause(200 + prng.below(1_500))
    // The kernel writes an older file back by itself.
    if (done === 0) writeFileSync(join(mountPoint, 'canary'), 'not synced')
    run('python3', shutdown, mountPoint)
    await broker.stop('SIGKILL')
    unmount()
    boot()
    if (done === 0 && survived(join(mountPoint, 'canary'))) {
      throw new Error('An unsynced file survived, so the simulated power cut has no effect')
    }
    await broker.start()
    if ((done + 1) % checkEvery === 0) broken += await workload.verify()
  }
  await workload.stop()
  broken += await workload.verify()
} catch (error) {
  broken++
  console.error(error instanceof Error ? error.stack : String(error))
  console.error(broker.errors)
} finally {
  await broker.stop('SIGKILL')
  if (mounted) unmount()
  if (broken === 0) removeFolder(directory)
  else console.error(`The disk image is kept in ${directory}`)
}
const counts = { rounds: done, seed: values.seed, broken, topics: workload.report }
console.info(JSON.stringify({ lane: 'powercut', fileSystem, ...counts }))
process.exit(broken === 0 ? 0 : 1)
