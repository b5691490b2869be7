// A simulated cluster whose stores an operator replaces, and the checks after each such move.
import { must } from '../../../src/base/assert.ts'
import { copyBucket } from '../../../src/cli/commands/tier/mirror.ts'
import { verifyBucket } from '../../../src/cli/commands/tier/verify.ts'
import type { Keyring } from '../../../src/encryption/keyring.ts'
import type { Crypto } from '../../../src/ports/crypto.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { isHarmful } from '../../../src/tier/audit/report.ts'
import { encryptedStore } from '../../../src/tier/encryption/encrypted-store.ts'
import type { TopicRef } from '../../broker/requests.ts'
import { simCrypto } from '../../sim/crypto.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { Violation } from '../../support/violation.ts'
import { until } from '../../support/wait.ts'
import { succeeded } from '../client.ts'
import type { SimCluster } from '../cluster.ts'
import { alter } from '../directed/support.ts'
import { leftoversIn } from '../diskless/packs.ts'
import type { Machine } from '../machine.ts'
import { TOOLS, encodeBatch } from '../records.ts'

/** The settings of all brokers. */
export const SETTINGS = {
  'store.url': 's3://bucket',
  'tier.snapshot.interval.ms': '2000',
  'tier.delete.grace.ms': '5000',
  'tier.restore.window.ms': '20000',
  'diskless.collect.interval.ms': '3000',
  'log.retention.check.interval.ms': '1000',
}

const LAG = 'tier.upload.max.lag.ms'
const TIERED = { 'remote.storage.enable': 'true', [LAG]: '1000' }

/** The diskless topics keep their tails in packs, and the ordinary one leaves the disks at once. */
const TOPICS = {
  clicks: { 'storage.mode': 'bucket' },
  views: { 'storage.mode': 'bucket' },
  orders: { ...TIERED, 'local.retention.ms': '1' },
  prices: { ...TIERED, 'cleanup.policy': 'compact' },
}
const DISKLESS = ['clicks', 'views']
const PATIENCE_MS = 60_000

/** The cluster, its stores and the records that it has acknowledged. */
export class MoveFixture {
  readonly cluster: SimCluster
  machines: readonly Machine[]
  /** By name. The first is `main`. */
  stores: Readonly<Record<string, SimBucket>>
  keyring: Keyring | null
  /** The value of `encryption.bucket.enable`. */
  encrypts = true
  readonly crypto: Crypto
  readonly #topics: { readonly ref: TopicRef; readonly values: string[][] }[] = []
  #count = 0

  constructor(cluster: SimCluster, keyring: Keyring | null) {
    this.cluster = cluster
    this.machines = [...cluster.machines]
    this.stores = { main: cluster.bucket, cold: this.newBucket() }
    this.keyring = keyring
    this.crypto = simCrypto(cluster.prng.fork(), TOOLS.crypto)
  }

  newBucket(): SimBucket {
    return new SimBucket(this.cluster.scheduler, this.cluster.prng.fork())
  }

  open(bucket: SimBucket): ObjectStore {
    return encryptedStore(bucket.connect(), this.keyring, { clock: this.cluster.clock })
  }

  /** A topic, and the acknowledged values of each partition. */
  topic(name: string): { readonly ref: TopicRef; readonly values: string[][] } {
    return must(
      this.#topics.find(({ ref }) => ref.name === name),
      'A topic',
    )
  }

  /** Starts all brokers with the current stores and keys. */
  async start(): Promise<void> {
    const { main, ...mirrors } = this.stores
    const { keyring, encrypts } = this
    const { clock } = this.cluster
    for (const machine of this.machines) {
      const urls = Object.keys(mirrors).map((name) => `${name}=memory:`)
      machine.settings['store.mirrors'] = urls.join()
      machine.wrapStore = (store) => encryptedStore(store, keyring, { encrypts, clock })
      Object.assign(machine, { bucket: must(main, 'A first store'), mirrors })
    }
    await Promise.all(this.machines.map((machine) => machine.start()))
  }

  async createTopics(): Promise<void> {
    const ids = this.machines.map(({ id }) => id)
    for (const [name, configs] of Object.entries(TOPICS)) {
      const replicas = name === 'clicks' ? [ids, ids.toReversed()] : [ids]
      const ref = await this.cluster.client.createTopic(name, { replicas, configs })
      this.#topics.push({ ref, values: replicas.map(() => []) })
    }
  }

  async configure(values: Readonly<Record<string, string | null>>): Promise<void> {
    for (const name of Object.keys(TOPICS)) await alter(this.cluster, name, values)
  }

  /** Runs `tier mirror`. */
  async copy(from: SimBucket, to: SimBucket): Promise<void> {
    const ports = { crypto: this.crypto, clock: this.cluster.clock }
    const { faults } = await copyBucket({ ...ports, from: this.open(from), to: this.open(to) }, {})
    if (faults.length > 0) throw new Violation(`INV-96: ${faults.join('; ')}`)
  }

  /** Writes to each partition, diskless ones last. Broker `via` takes those, or their leaders. */
  async write(via?: number): Promise<void> {
    const { client, clock } = this.cluster
    for (const { ref, values } of this.#topics.toReversed()) {
      for (const [partition, own] of values.entries()) {
        const value = `v${this.#count++}`
        const batch = encodeBatch([{ key: value, value }], clock.wallMs())
        if (via === undefined || !DISKLESS.includes(ref.name))
          await client.produce(ref, batch, partition)
        else
          await client.retry(async () =>
            succeeded(await client.produceTo(via, ref, batch, { partition })),
          )
        own.push(value)
      }
    }
  }

  /** Throws unless the brokers serve exactly the acknowledged records. A retry may repeat one. */
  async checkReads(): Promise<void> {
    for (const { ref, values } of this.#topics) {
      for (const [partition, own] of values.entries()) {
        const records = await this.cluster.client.readAll(ref, partition)
        const found = [...new Set(records.map(({ value }) => value))].join()
        if (found !== own.join())
          throw new Violation(`INV-96: ${ref.name}-${partition} has ${found}, not ${own.join()}`)
      }
    }
  }

  /** Waits until each of `names`, or else all stores together, can give back every record. */
  async checkRestorable(names?: readonly string[]): Promise<void> {
    const groups = names?.map((name) => [name]) ?? [Object.keys(this.stores)]
    await this.#eventually(async () => {
      for (const group of groups) {
        for (const { ref, values } of this.#topics) {
          let records = 0
          for (const name of group) {
            const store = this.open(must(this.stores[name], 'A store'))
            const found = await verifyBucket(
              { store, crypto: this.crypto, clock: this.cluster.clock },
              { topic: ref.name },
            )
            const [fault] = found.findings.filter(isHarmful)
            if (fault !== undefined) return `${name}: ${fault.key}: ${fault.text}`
            // An interrupted move can leave the partitions of a topic in different stores.
            records = values.length > 1 ? records + found.records : Math.max(records, found.records)
          }
          if (records < values.flat().length) return `${group.join()} lack records of ${ref.name}`
        }
      }
      return null
    })
  }

  /** Has the diskless topics archived, and waits until no store has a pack. */
  async checkCollection(): Promise<void> {
    for (const name of DISKLESS) await alter(this.cluster, name, { [LAG]: '1000' })
    await this.#eventually(() => {
      const image = must(this.cluster.running[0], 'A broker runs').broker.member.image()
      return Object.values(this.stores).flatMap((bucket) => leftoversIn(bucket, image))[0] ?? null
    })
    for (const name of DISKLESS) await alter(this.cluster, name, { [LAG]: null })
  }

  async #eventually(complaint: () => Promise<string | null> | string | null): Promise<void> {
    const failure = (text: string): Error => new Violation(`INV-96: ${String(JSON.parse(text))}`)
    await until(complaint, (text) => text === null, {
      time: this.cluster,
      limitMs: PATIENCE_MS,
      everyMs: 3000,
      failure,
    })
  }
}
