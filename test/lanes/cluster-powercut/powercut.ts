// Cuts the power of all brokers under load. Each has its own ext4 file system on a loop device. The
// shutdown ioctl drops all unsynced data, and the brokers restart with a new boot id. `fsync`
// topics must keep every acknowledged record. `write` topics must resume and never reuse an offset.
// No operator acts: the lane only starts the brokers, and every replica must become whole.
import { execFileSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { mkdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Prng } from '../../../src/base/prng.ts'
import { untilNone } from '../../support/wait.ts'
import { Brokers } from '../cluster/brokers.ts'
import { Load, QUICK_RETRIES } from '../cluster/load.ts'

const HEAL_MS_MAX = 30_000

const { values } = parseArgs({
  options: {
    rate: { type: 'string', default: '200' },
    seconds: { type: 'string', default: 'Infinity' },
    rounds: { type: 'string', default: '10' },
    seed: { type: 'string', default: '1' },
  },
})
const prng = new Prng(Number(values.seed))
const brokers = new Brokers(3)
const disks = brokers.ids.map((id) => brokers.diskOf(id))
const bootId = join(brokers.directory, 'boot-id')

function boot(): void {
  writeFileSync(bootId, randomUUID())
  for (const disk of disks) execFileSync('mount', ['-o', 'loop', `${disk}.img`, disk])
  brokers.start(brokers.ids)
}

async function cutPower(): Promise<void> {
  brokers.expectExits()
  execFileSync('python3', [join(import.meta.dirname, '../powercut/shutdown.py'), ...disks])
  await brokers.stop(brokers.ids, 'SIGKILL')
  execFileSync('umount', disks)
}

await brokers.run(async () => {
  for (const disk of disks) {
    mkdirSync(disk)
    execFileSync('mkfs.ext4', ['-q', `${disk}.img`, '2G'])
  }
  writeFileSync(bootId, '')
  // Only the lane's own mount namespace sees this.
  execFileSync('mount', ['--bind', bootId, '/proc/sys/kernel/random/boot_id'])
  brokers.settings.push('journal.file.bytes=4194304', 'offsets.topic.num.partitions=3')
  boot()
  await brokers.healthy()
  const partitions = await brokers.createTopic('fsync', { partitions: 3, replicas: 3 })
  const lossy = await brokers.createTopic('write', { partitions: 1, replicas: 3 }, [
    'ack.after=write',
  ])
  const load = new Load(brokers, {
    partitions,
    lossy,
    rate: Number(values.rate),
    settings: QUICK_RETRIES,
  })
  await load.start()
  let droppedFiles = 0
  let round = 0
  for (; round < Number(values.rounds) && process.uptime() < Number(values.seconds); round++) {
    await pause(prng.below(800))
    const canaries = disks.map((disk) => join(disk, `canary${round}`))
    for (const path of canaries) writeFileSync(path, 'not synced')
    brokers.note(`round ${round}`)
    await cutPower()
    load.declareLoss()
    boot()
    droppedFiles += canaries.filter(
      (path) => (statSync(path, { throwIfNoEntry: false })?.size ?? 0) === 0,
    ).length
    // Some cuts hit the recovery from the previous one.
    if (prng.chance(0.2)) await pause(prng.below(1500))
    else {
      await brokers.ready()
      await untilNone('whole replicas without an operator', () => brokers.problems(), {
        limitMs: HEAL_MS_MAX,
      })
      await load.progress()
    }
  }
  if (droppedFiles === 0) throw new Error('Unsynced files survived, so the cuts had no effect')
  await Promise.all([brokers.healthy(), load.progress()])
  brokers.expectNoDeclaredLoss(['write'])
  const operations = await load.finish()
  await cutPower()
  return { lane: 'cluster-powercut', ...values, rounds: round, droppedFiles, operations }
})
