// Restores on a bad day, and checks that against clean restores of copies of the bucket.
//
// INV-100: failed requests, listings in no order, kills and power cuts do not change the result.
// INV-101: a damaged pack or order object costs only its own records, and the restore names them.
import { isDeepStrictEqual } from 'node:util'
import { must } from '../../../src/base/assert.ts'
import type { Prng } from '../../../src/base/prng.ts'
import type { RestoreOptions } from '../../../src/services/restore/broker/plan.ts'
import { restoreCluster, type Restored } from '../../../src/services/restore/broker/restore.ts'
import { Settings } from '../../../src/config/settings.ts'
import * as header from '../../../src/record/header.ts'
import { isPlaceholder, pointerOf } from '../../../src/record/placeholder.ts'
import { readOwner } from '../../../src/tier/bucket/claim.ts'
import { openArchive } from '../../../src/tier/compacted/download.ts'
import { batchesIn, decodeOrder } from '../../../src/services/diskless/core/order.ts'
import { ORDER_PREFIX, PACKS_PREFIX, parseKey } from '../../../src/tier/keys.ts'
import { readHead } from '../../../src/tier/manifest/head.ts'
import type { Manifest } from '../../../src/tier/manifest/manifest.ts'
import { PageCache } from '../../../src/tier/read/page-cache.ts'
import { commandStore } from '../../../src/tier/store/layers.ts'
import { SimClock } from '../../sim/clock.ts'
import { simCrypto } from '../../sim/crypto.ts'
import { SimDisk } from '../../sim/disk.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { SimTelemetry } from '../../sim/telemetry.ts'
import { Violation } from '../../support/violation.ts'
import type { SimCluster } from '../cluster.ts'
import type { Machine } from '../machine.ts'
import { pick } from '../plan.ts'
import { TOOLS } from '../records.ts'

type Result = Restored & { readonly warnings: readonly string[] }

/** The requests of a dead cluster have arrived after this time. */
const SETTLE_MS = 6000

/** The restores of one disaster. */
export class BadDay {
  readonly #cluster: SimCluster
  readonly #prng: Prng
  readonly #machine: Machine

  /** `machine` is new, and gets the restored directory. */
  constructor(cluster: SimCluster, prng: Prng, machine: Machine) {
    this.#cluster = cluster
    this.#prng = prng
    this.#machine = machine
  }

  /** Restores the cluster's bucket to the machine. Throws a Violation. */
  async restore(options: RestoreOptions): Promise<Result> {
    const [cluster, prng, { disk }] = [this.#cluster, this.#prng, this.#machine]
    const { bucket } = cluster
    if (prng.chance(0.3)) {
      // An attempt whose directory is lost still changes the bucket.
      if (prng.chance(0.5)) await this.#interrupt(this.#newDisk(), options, prng.below(3000))
      return this.#start(bucket, disk, options).done
    }
    await cluster.sleep(SETTLE_MS)
    await this.#checkDamage()
    const [copy, startedMs] = [this.#copy(), cluster.nowMs]
    const clean = await this.#start(copy, this.#newDisk(), options).done
    const cleanMs = cluster.nowMs - startedMs
    if (prng.chance(0.5)) bucket.faults.rates = { throttle: 0.05, lost: 0.05, slow: 0.01 }
    for (let left = prng.below(4); left > 0; left--)
      await this.#interrupt(disk, options, prng.chance(0.3) ? 'late' : prng.below(1.3 * cleanMs))
    const result = await this.#start(bucket, disk, options, prng.chance(0.5)).done
    bucket.faults.rates = {}
    const [found, wanted] = [await stateOf(bucket, result), await stateOf(copy, clean)]
    if (isDeepStrictEqual(found, wanted)) return result
    const only = (a: string[], b: string[]): string => a.find((one) => !b.includes(one)) ?? 'none'
    throw new Violation(`INV-100: ${only(found, wanted)}\nin place of ${only(wanted, found)}`)
  }

  /** The last steps need no request, so a random time would seldom fall into them. */
  async #interrupt(disk: SimDisk, options: RestoreOptions, when: number | 'late'): Promise<void> {
    const [cluster, prng] = [this.#cluster, this.#prng]
    const { done, kill } = this.#start(cluster.bucket, disk, options, prng.chance(0.5))
    const runsFor = (delayMs: number): Promise<boolean> =>
      Promise.race([done.then(() => false), cluster.sleep(delayMs).then(() => true)])
    while (when === 'late' && !disk.has('raft/state') && (await runsFor(10)));
    await runsFor(when === 'late' ? prng.below(100) : when)
    kill()
    disk[pick(prng, ['kill', 'crash'] as const)]()
  }

  #start(bucket: SimBucket, disk: SimDisk, options: RestoreOptions, isShuffled = false) {
    const prng = this.#prng.fork()
    const raw = Object.assign(bucket.connect(), { isShuffled })
    const clock = new SimClock(this.#cluster.scheduler)
    const ports = {
      ...TOOLS,
      crypto: simCrypto(prng.fork(), TOOLS.crypto),
      store: commandStore(raw, clock, () => prng.float()),
      telemetry: new SimTelemetry(() => undefined),
      clock,
      disk,
    }
    const settings = new Settings(new Map(Object.entries(this.#machine.settings)))
    const warnings: string[] = []
    const restored = restoreCluster(ports, settings, (text) => warnings.push(text), options)
    const kill = (): void => [raw, clock].forEach((part) => part.kill())
    return { done: restored.then((result): Result => ({ ...result, warnings })), kill }
  }

  #newDisk(): SimDisk {
    return new SimDisk(this.#cluster.scheduler, this.#prng.fork())
  }

  #copy(): SimBucket {
    const { bucket, scheduler } = this.#cluster
    const copy = new SimBucket(scheduler, this.#prng.fork())
    for (const [key, { bytes, modifiedMs }] of bucket.state.objects)
      copy.state.put(modifiedMs - bucket.options.wallMs, key, new Uint8Array(bytes), undefined)
    return copy
  }

  async #checkDamage(): Promise<void> {
    const { bucket } = this.#cluster
    const keys = bucket.keys(pick(this.#prng, [PACKS_PREFIX, ORDER_PREFIX]))
    if (keys.length === 0) return
    const [intact, damaged, key] = [this.#copy(), this.#copy(), pick(this.#prng, keys)]
    damaged[pick(this.#prng, ['lose', 'flip'] as const)](key)
    const restore = (from: SimBucket, acceptsLoss = false) =>
      this.#start(from, this.#newDisk(), { isLatest: true, acceptsLoss }).done
    // The loss of a partition's only order object needs consent.
    const emptied: string[] = []
    const consent = (error: unknown): Promise<Result> => {
      const names = /lacks the archives .* for ([^;]+);/.exec(String(error))?.[1]
      if (names === undefined || !key.startsWith(ORDER_PREFIX)) throw error
      emptied.push(...names.split(', '))
      return restore(damaged, true)
    }
    const [, { warnings }] = await Promise.all([restore(intact), restore(damaged).catch(consent)])
    const [wanted, found] = await Promise.all([batchesOf(intact), batchesOf(damaged)])
    const held = heldBy(bucket, key)
    for (const [id, { name, base, crc }] of wanted) {
      if (emptied.includes(name) && !held.has(id))
        throw new Violation(`INV-101: damage to ${key} has hidden all of ${name}`)
      if (found.get(id)?.crc === crc) continue
      const fault = `INV-101: damage to ${key} costs offset ${base} of ${name}`
      if (!held.has(id)) throw new Violation(`${fault}, which it did not hold`)
      // Nothing shows that the last order object is missing, unless a moment is newer.
      const isLast = ![...found.values()].some((one) => one.name === name && one.base > base)
      const isNamed = warnings.some((text) => {
        const [, partition, from, to] = /^(\S+) loses offsets (\d+) to (\d+)/.exec(text) ?? []
        return partition === name && Number(from) <= base && base <= Number(to)
      })
      if (!isNamed && !(isLast && key.startsWith(ORDER_PREFIX)))
        throw new Violation(`${fault} without a warning`)
    }
  }
}

const headsOf = (bucket: SimBucket): Manifest[] =>
  bucket.keys().flatMap((key) => {
    const parsed = parseKey(key)
    if (parsed?.kind !== 'head') return []
    return readHead(TOOLS.crypto, key, parsed.identity, must(bucket.peek(key), 'A head'))
  })

/** The facts of a restore that no random name changes. */
async function stateOf(bucket: SimBucket, { warnings, ...restored }: Result): Promise<string[]> {
  const archives = headsOf(bucket).map(({ topicName, partition, entries, ...head }) => {
    const segments = entries.map(({ base, end, recordCount }) => [base, end, recordCount])
    return [topicName, partition, head.logStart, head.generation, head.lineage, segments]
  })
  return [
    restored,
    { generation: (await readOwner(bucket.connect()))?.generation },
    ...archives,
    ...bucket.keys().filter((key) => /\/aside\/.*\/head$/.test(key)),
    // A repeated rollback of a table no longer knows the number of rows.
    ...warnings.map((text) => text.replace(/had \w+ rows/, 'had rows')).sort(),
  ].map((fact) => JSON.stringify(fact))
}

const idOf = (owner: { topicId: string; partition: number }, batch: Uint8Array): string =>
  `${owner.topicId}/${owner.partition}/${header.baseOffset(batch, 0)}`

/** The archived batches that have records. */
async function batchesOf(bucket: SimBucket) {
  const crypto = simCrypto(bucket.prng.fork(), TOOLS.crypto)
  const ports = { crypto, store: bucket.connect(), pages: new PageCache(crypto, 1 << 20) }
  const found = new Map<string, { name: string; base: number; crc: number }>()
  const read = async (head: Manifest): Promise<void> => {
    const [archive, name] = [openArchive(ports, head), `${head.topicName}-${head.partition}`]
    for (const entry of (await archive.entries()).filter(({ end }) => end > head.logStart)) {
      const from = entry.base > head.logStart ? entry.base : head.logStart
      for await (const batches of archive.batches(entry, from)) {
        for (const batch of batches.filter((one) => header.recordCount(one, 0) > 0)) {
          const facts = { name, base: header.baseOffset(batch, 0), crc: header.crc(batch, 0) }
          found.set(idOf(head, batch), facts)
        }
      }
    }
  }
  await Promise.all(headsOf(bucket).map(read))
  return found
}

/** The batches whose records or order are in the object `key`. */
function heldBy(bucket: SimBucket, key: string): Set<string> {
  const held = new Set<string>()
  for (const order of bucket.keys(ORDER_PREFIX)) {
    const pieces = decodeOrder(TOOLS.crypto, must(bucket.peek(order), 'An object'), () => undefined)
    for (const piece of pieces) {
      for (const batch of batchesIn(piece.stored)) {
        if (order === key || (isPlaceholder(batch, 0) && key.includes(pointerOf(batch, 0).nonce)))
          held.add(idOf(piece, batch))
      }
    }
  }
  return held
}
