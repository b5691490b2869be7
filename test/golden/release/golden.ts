// Opens the golden files with the current code. The clock is set to their creation time, because
// offsets, sessions and producers would otherwise expire.
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import * as path from 'node:path'
import { fileURLToPath } from 'node:url'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import type { Broker } from '../../../src/broker/broker.ts'
import type { DiskEncryption } from '../../../src/broker/security/disk-encryption.ts'
import { Settings } from '../../../src/config/settings.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { openDisk } from '../../../src/platform/disk.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import type { Disk } from '../../../src/ports/disk.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { Client, copyLiveDirectory, openBroker } from '../../broker/fixture.ts'
import { newFolder, removeFolder } from '../../support/folders.ts'
import type { GoldenState } from './state.ts'

/** Disables compaction, so that records do not change during a test. */
export const SETTINGS = {
  listeners: 'PLAINTEXT://127.0.0.1:0',
  'journal.file.bytes': '1048576',
  'cache.bytes': '16777216',
  'disk.reserve.bytes': '0',
  'tier.cache.bytes': '0',
  'log.cleaner.enable': 'false',
  'group.initial.rebalance.delay.ms': '0',
}

/** The names of the golden files. Those without a version are of release 0.1.0. */
export const GOLDEN = ['stopped', 'killed', 'killed-0.4.0'] as const

/** The release reported fractions verbatim. Later versions format them as Kafka does. */
const toCurrentFormat = (name: string, value: unknown): unknown =>
  name === 'min.cleanable.dirty.ratio' && value === '0' ? '0.0' : value

/** Unpacks an archive into a new folder. The clock starts at the archive's creation time. */
export function unpack(archive: URL): { root: string; state: GoldenState; clock: Clock } {
  const root = newFolder('golden')
  execFileSync('tar', ['-xzf', fileURLToPath(archive), '-C', root])
  const text = fs.readFileSync(path.join(root, 'state.json'), 'utf8')
  const state = JSON.parse(text, toCurrentFormat) as GoldenState
  const platform = createClock()
  const laterMs = state.madeMs - platform.wallMs()
  const clock: Clock = {
    wallMs: () => platform.wallMs() + laterMs,
    monotonicMs: () => platform.monotonicMs(),
    after: (delayMs, run) => platform.after(delayMs, run),
    turn: (run) => platform.turn(run),
  }
  return { root, state, clock }
}

/** A golden data directory with its bucket, unpacked into a folder of its own. */
export class Golden {
  readonly root: string
  readonly state: GoldenState
  readonly clock: Clock
  broker: Broker | null = null
  #client: Client | null = null

  constructor(name: (typeof GOLDEN)[number]) {
    const { root, state, clock } = unpack(new URL(`${name}.tar.gz`, import.meta.url))
    this.root = root
    this.state = state
    this.clock = clock
  }

  /** The settings of brokers here. */
  settings(): Settings {
    return new Settings(new Map(Object.entries(SETTINGS)))
  }

  /** The golden bucket. */
  bucket(): Promise<ObjectStore> {
    return openObjectStore(`file://${path.join(this.root, 'bucket')}`, {})
  }

  /** Starts a broker on the golden directory or another one, with the golden bucket or none. */
  async open(
    options: {
      readonly disk?: Disk
      readonly bucket?: boolean
      readonly diskEncryption?: DiskEncryption
    } = {},
  ): Promise<Client> {
    await this.stop()
    const ports = {
      disk: options.disk ?? (await openDisk(path.join(this.root, 'data'))),
      diskEncryption: options.diskEncryption,
      clock: this.clock,
      ...(options.bucket === false ? {} : { store: await this.bucket() }),
    }
    this.broker = await openBroker(ports, this.settings())
    this.#client = await Client.connect(this.broker.address)
    return this.#client
  }

  /** A copy of the golden directory as it is now, as if the process had been killed. */
  killedCopy(name: string): string {
    const copy = path.join(this.root, name)
    copyLiveDirectory(path.join(this.root, 'data'), copy)
    return copy
  }

  async stop(): Promise<void> {
    await this.#client?.close()
    await this.broker?.close()
    this.#client = null
    this.broker = null
  }

  async close(): Promise<void> {
    await this.stop()
    removeFolder(this.root)
  }
}
