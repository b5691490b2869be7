// Measures hardware baselines through the ports that the broker uses: sequential direct writes and
// reads, sync latency after overwriting 16 KiB, CRC-32C speed and memory copy speed.
import { KiB, MiB } from '../../base/units.ts'
import { createCrypto } from '../../platform/crypto.ts'
import { openDisk } from '../../platform/disk.ts'
import { pageAlignedMemory } from '../../ports/disk.ts'
import type { Disk, DiskFile } from '../../ports/disk.ts'

const PIECE_BYTES = MiB
const CONCURRENCY = 4
const SYNCS = 200
const SYNC_BYTES = 16 * KiB
const MEMORY_ROUNDS = 2000

/** The results of `bench limits`. */
export interface Limits {
  /** False if the file system lacks direct I/O, so the results include the page cache. */
  readonly direct: boolean
  readonly writeMibPerS: number
  readonly readMibPerS: number
  readonly syncP50Us: number
  readonly syncP99Us: number
  readonly crc32cMibPerS: number
  readonly copyMibPerS: number
}

/** Runs all measurements with a temporary file of `mib` MiB in `directory`. */
export async function measureLimits(directory: string, mib: number): Promise<Limits> {
  const disk = await openDisk(directory)
  const memory = pageAlignedMemory(CONCURRENCY * PIECE_BYTES)
  for (let i = 0; i < memory.length; i++) memory[i] = i * 31
  const sequential = await measureSequential(disk, memory, mib)
  const syncs = await measureSyncs(disk, memory)
  const crypto = createCrypto()
  const piece = memory.subarray(0, SYNC_BYTES)
  const target = new Uint8Array(4 * MiB)
  return {
    ...sequential,
    ...syncs,
    crc32cMibPerS: mibPerS(SYNC_BYTES, () => void crypto.crc32c(piece)),
    copyMibPerS: mibPerS(MiB, (round) => target.set(memory.subarray(0, MiB), (round % 4) * MiB)),
  }
}

async function measureSequential(
  disk: Disk,
  memory: Uint8Array,
  mib: number,
): Promise<Pick<Limits, 'direct' | 'writeMibPerS' | 'readMibPerS'>> {
  const file = await disk.open('sequential', { mode: 'create', direct: true })
  const { direct } = file
  const piece = (worker: number): Uint8Array =>
    memory.subarray(worker * PIECE_BYTES, (worker + 1) * PIECE_BYTES)
  const writeMs = await timed(async () => {
    await inWorkers(mib, (index, worker) => file.writeBehind(index * PIECE_BYTES, piece(worker)))
    await file.sync()
  })
  const readMs = await timed(() =>
    inWorkers(mib, async (index, worker) => {
      await file.read(index * PIECE_BYTES, piece(worker))
    }),
  )
  await file.close()
  await disk.remove('sequential')
  const rate = (ms: number): number => Math.round(mib / (ms / 1000))
  return { direct, writeMibPerS: rate(writeMs), readMibPerS: rate(readMs) }
}

async function measureSyncs(
  disk: Disk,
  memory: Uint8Array,
): Promise<Pick<Limits, 'syncP50Us' | 'syncP99Us'>> {
  const file = await disk.open('syncs', { mode: 'create' })
  const bytes = memory.subarray(0, SYNC_BYTES)
  const writeAndSync = async (file: DiskFile, index: number): Promise<void> => {
    file.writeNow(index * SYNC_BYTES, [bytes])
    await file.sync()
  }
  // The first round allocates the blocks, the second is measured.
  for (let i = 0; i < SYNCS; i++) file.writeNow(i * SYNC_BYTES, [bytes])
  await file.sync()
  const us: number[] = []
  for (let i = 0; i < SYNCS; i++) us.push((await timed(() => writeAndSync(file, i))) * 1000)
  await file.close()
  await disk.remove('syncs')
  us.sort((a, b) => a - b)
  const percentile = (fraction: number): number =>
    Math.round(us[Math.floor(us.length * fraction)] ?? 0)
  return { syncP50Us: percentile(0.5), syncP99Us: percentile(0.99) }
}

/** Runs `work` for `[0, count)` in `CONCURRENCY` workers. Each worker is sequential. */
async function inWorkers(
  count: number,
  work: (index: number, worker: number) => Promise<void>,
): Promise<void> {
  let next = 0
  const run = async (worker: number): Promise<void> => {
    while (next < count) await work(next++, worker)
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, (_, worker) => run(worker)))
}

function mibPerS(bytes: number, work: (round: number) => void): number {
  for (let round = 0; round < MEMORY_ROUNDS / 4; round++) work(round)
  const started = performance.now()
  for (let round = 0; round < MEMORY_ROUNDS; round++) work(round)
  const seconds = (performance.now() - started) / 1000
  return Math.round((bytes * MEMORY_ROUNDS) / MiB / seconds)
}

async function timed(work: () => Promise<void>): Promise<number> {
  const started = performance.now()
  await work()
  return performance.now() - started
}
