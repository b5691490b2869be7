// Test fixture: a simulated cluster that bills orders, and the means to restore it.
import { expect } from 'vitest'
import { GATEWAY_LIMITS, createGateway } from '../../../edge/gateway.ts'
import { must } from '../../../src/base/assert.ts'
import type { Keyring } from '../../../src/encryption/keyring.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import type { RestoreOptions } from '../../../src/services/restore/broker/plan.ts'
import { restoreCluster, type Restored } from '../../../src/services/restore/broker/restore.ts'
import { Settings } from '../../../src/config/settings.ts'
import { auditHead } from '../../../src/tier/audit/audit-head.ts'
import { auditPartition } from '../../../src/tier/audit/audit-partition.ts'
import { asideBatches, listAsides } from '../../../src/tier/rewind/aside.ts'
import { encryptedStore } from '../../../src/tier/encryption/encrypted-store.ts'
import { archiveEnd } from '../../../src/tier/manifest/manifest.ts'
import { stableEnd } from '../../../src/tier/read/aborted.ts'
import { PageCache } from '../../../src/tier/read/page-cache.ts'
import { simCrypto } from '../../sim/crypto.ts'
import { SimTelemetry } from '../../sim/telemetry.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import type { Machine } from '../../simulator/machine.ts'
import { TOOLS, decodeBatches } from '../../simulator/records.ts'

const SETTINGS = {
  'tier.snapshot.interval.ms': '1000',
  'tier.check.interval.ms': '200',
  'log.cleaner.backoff.ms': '500',
}
const lag = (ms: number) => ({
  'remote.storage.enable': 'true',
  'tier.upload.max.lag.ms': String(ms),
})
export const [FAST, SLOW, NEVER] = [lag(1000), lag(30_000), lag(86_400_000)]
export const COMPACTED = { ...FAST, 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' }
/** A topic with a deadline for its deleted values keeps no past archives. */
export const DEADLINE = { 'max.compaction.lag.ms': '86400000' }

interface Page {
  readonly records: readonly { readonly key: string | null; readonly value: string }[]
  readonly nextOffset: number
  readonly end: number
}

/** A cluster, and the means to use and to restore it. */
export class Fixture {
  readonly cluster: SimCluster
  readonly ids = new Map<string, string>()
  warnings: string[] = []
  /** The master keys of restores and of the brokers that they start. */
  keyring: Keyring | null = null

  constructor(cluster: SimCluster) {
    this.cluster = cluster
  }

  async create(topics: Record<string, Record<string, string>>): Promise<void> {
    for (const [name, configs] of Object.entries(topics)) {
      this.ids.set(name, (await this.cluster.client.createTopic(name, { configs })).topicId)
    }
  }

  call<T>(path: string, body?: object): Promise<T> {
    return this.request(`/v1/${path}`, body)
  }

  async request<T>(path: string, body?: object): Promise<T> {
    const { broker, clock } = must(this.cluster.running[0], 'A broker runs')
    const gateway = createGateway({
      ...TOOLS,
      clock,
      crypto: simCrypto(this.cluster.prng.fork(), TOOLS.crypto),
      upstream: broker.upstream,
      transactor: broker.transactor,
      registry: broker.schemas,
      limits: GATEWAY_LIMITS,
      failed: () => undefined,
    })
    const headers = { 'content-type': 'application/json' }
    const init = body && { method: 'POST', headers, body: JSON.stringify(body) }
    const response = await gateway.request(path, init)
    expect([path, response.ok || (await response.text())]).toEqual([path, true])
    return (await response.json()) as T
  }

  /** Commits the values `[from, to)` to `topics`, one each half second, with the group's offset. */
  async bill(from: number, to: number, topics: readonly string[]): Promise<void> {
    for (let n = from; n < to; n++) {
      const records = Object.fromEntries(
        topics.map((name) => [name, [{ key: 'k', value: `${n}` }]]),
      )
      const offsets = [{ topic: 'orders', partition: 0, offset: n + 1 }]
      await this.call('transactions', { records, group: 'billing', offsets })
      await this.cluster.sleep(500)
    }
  }

  async produce(topic: string, values: readonly string[]): Promise<number> {
    const ref = { name: topic, topicId: this.#idOf(topic) }
    return this.cluster.client.produce(ref, values)
  }

  #idOf(topic: string): string {
    return must(this.cluster.running[0]?.broker.member.image().topicByName(topic), 'A topic').id
  }

  async read(topic: string): Promise<string[]> {
    const values: string[] = []
    for (let from = 'from=start'; ;) {
      const page = await this.call<Page>(`topics/${topic}/partitions/0/records?${from}`)
      values.push(...page.records.map(({ value }) => value))
      if (page.nextOffset >= page.end) return values
      from = `offset=${page.nextOffset}`
    }
  }

  async billed(): Promise<number> {
    return (await this.call<{ offset: number }[]>('groups/billing/offsets'))[0]?.offset ?? 0
  }

  /** Loses all disks, restores, and starts the result. A dry run only reports. */
  async restore(options: RestoreOptions = {}): Promise<Restored> {
    const { cluster } = this
    for (const machine of cluster.running) machine.wipe()
    const machine = cluster.addMachine()
    machine.wrapStore = (store) => this.#decrypting(store)
    const restored = await this.restoreTo(machine, options)
    const ports = this.#ports
    if (options.isDryRun === true) return restored
    await machine.start()
    await cluster.sleep(3000)
    for (const topicId of this.ids.values()) {
      const head = await auditHead(ports, { topicId, partition: 0 })
      if (head === null || 'fault' in head) continue
      // A gateway without a broker must not stop at a transaction that the restore has ended.
      expect(stableEnd(head)).toBe(archiveEnd(head))
      for await (const finding of auditPartition(ports, head, { depth: 'bytes' })) {
        expect(finding.fault).toBe('orphaned')
      }
    }
    return restored
  }

  restoreTo({ disk, settings }: Machine, options: RestoreOptions): Promise<Restored> {
    const telemetry = new SimTelemetry(() => undefined)
    const ports = { ...this.#ports, disk, clock: this.cluster.clock, telemetry }
    this.warnings = []
    const warn = (text: string): void => void this.warnings.push(text)
    return restoreCluster(ports, new Settings(new Map(Object.entries(settings))), warn, options)
  }

  get #ports() {
    const { prng, bucket } = this.cluster
    return {
      ...TOOLS,
      crypto: simCrypto(prng.fork(), TOOLS.crypto),
      store: this.#decrypting(bucket.connect()),
    }
  }

  #decrypting(store: ObjectStore): ObjectStore {
    return this.keyring === null ? store : encryptedStore(store, this.keyring)
  }

  async leftOut(topic: string): Promise<(string | null)[]> {
    const ports = { ...this.#ports, pages: new PageCache(TOOLS.crypto, 1 << 20) }
    const values = []
    for (const aside of await listAsides(ports.store, must(this.ids.get(topic), 'A topic'))) {
      for await (const batch of asideBatches(ports, aside)) {
        values.push(...decodeBatches(batch, 0).records.map(({ value }) => value))
      }
    }
    return values
  }
}

export const numbers = (from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_, i) => `${from + i}`)

export const world =
  (brokers: number, steps: (it: Fixture) => Promise<void>, settings = {}) =>
  () =>
    SimCluster.run({ brokers, settings: { ...SETTINGS, ...settings } }, async (cluster) => {
      const it = new Fixture(cluster)
      await it.create({ orders: FAST })
      await it.produce('orders', numbers(0, 200))
      await steps(it)
    })
