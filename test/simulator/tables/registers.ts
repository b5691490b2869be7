// Clients that read, write, delete and lease a few keys of a table, and record their histories.
import assert from 'node:assert/strict'
import { ABSENT, type Change, type Consistency } from '../../../src/services/tables/ports/tables.ts'
import type { SimCluster } from '../cluster.ts'
import type { Machine } from '../machine.ts'
import { pick, sample } from '../plan.ts'
import { type Step, violationOf } from './revisions.ts'
import { outcomeOf } from './workloads.ts'

/** The name of the table. */
export const TABLE = 'registers'
/** The name of a key tells how it is used. */
export const KEYS = ['plain-a', 'plain-b', 'deleted-a', 'deleted-b', 'leased-a', 'leased-b']
/** The leases allow each broker's clock to be off by this much. */
export const SKEW_MS = 1000

const encode = (text: string): Uint8Array => new TextEncoder().encode(text)

/** The clients of one seed. */
export class Registers {
  readonly histories: ReadonlyMap<string, Step[]>
  isStopping = false
  readonly #cluster: SimCluster
  readonly #consistency: Consistency
  #written = 0

  constructor(cluster: SimCluster, consistency: Consistency, keys = KEYS) {
    this.histories = new Map(keys.map((key) => [key, []]))
    this.#cluster = cluster
    this.#consistency = consistency
  }

  /** A client never leaves its broker, so a deposed leader keeps getting requests. */
  async run(machine: Machine, isWriter: boolean): Promise<void> {
    const { prng } = this.#cluster
    while (!this.isStopping) {
      await this.#cluster.sleep(prng.below(300))
      if (machine.state === 'running') await this.step(machine, isWriter)
    }
  }

  /** Sends one request or five. A broker joins the requests of one turn. */
  step(machine: Machine, isWriter: boolean): Promise<unknown> {
    const { prng } = this.#cluster
    const burst = Array.from({ length: prng.chance(0.15) ? 5 : 1 }, () => {
      const keys = sample(prng, [...this.histories.keys()], prng.chance(0.2) ? 2 : 1)
      return isWriter ? this.write(machine, keys) : this.read(machine, pick(prng, keys))
    })
    return Promise.all(burst)
  }

  /** Writes each key, reads it through each broker, and returns the violations. */
  async finish(): Promise<string[]> {
    const cluster = this.#cluster
    const keys = [...this.histories.keys()]
    for (const key of keys)
      await cluster.until(() => this.write(pick(cluster.prng, cluster.running), [key]))
    await cluster.sleep(6 * SKEW_MS)
    for (const machine of cluster.running) {
      for (const key of keys) {
        await cluster.until(async () => (await this.read(machine, key)) !== null)
        if (key.startsWith('leased')) assert.equal(await this.read(machine, key), ABSENT)
      }
    }
    return [...this.histories].flatMap(([key, history]) => {
      const violation = violationOf(history)
      return violation === null ? [] : [`${key}: ${violation}`]
    })
  }

  /** Returns the revision, or null after an error. */
  async read({ broker }: Machine, key: string): Promise<number | null> {
    const invokedAt = this.#cluster.nowMs
    const call = { table: TABLE, consistency: this.#consistency }
    const found = await outcomeOf(this.#cluster, broker.tables.get(call, [{ key: encode(key) }]))
    if (typeof found === 'string') return null
    const { revision = ABSENT, values: [first] = [] } = found[0] ?? {}
    const value = first && new TextDecoder().decode(first.bytes)
    this.#add(key, { kind: 'read', invokedAt, revision, value })
    return revision
  }

  async write({ broker }: Machine, keys: readonly string[]): Promise<boolean> {
    const { prng, nowMs: invokedAt } = this.#cluster
    const steps = keys.map((key) => {
      const isDelete = key.startsWith('deleted') && prng.chance(0.3)
      const last = this.histories.get(key)?.findLast(({ revision }) => revision !== null)
      const seen = last?.kind === 'delete' ? ABSENT : (last?.revision ?? ABSENT)
      const ttlMs = key.startsWith('leased') ? pick(prng, [20, 200, 4 * SKEW_MS]) : undefined
      return {
        ...({ key, ttlMs, invokedAt, kind: isDelete ? 'delete' : 'put' } as const),
        value: isDelete ? undefined : `v${this.#written++}`,
        ifRevision: prng.chance(0.3) ? undefined : pick(prng, [ABSENT, seen, seen]),
        expiresAt: ttlMs && invokedAt + ttlMs - 2 * SKEW_MS - 1,
      }
    })
    const changes = steps.map(({ kind, key, value, ifRevision, ttlMs }): Change => {
      const stored = value === undefined ? undefined : { bytes: encode(value), contentType: null }
      return { kind, key: encode(key), value: stored, ifRevision, ttlMs }
    })
    const written = await outcomeOf(this.#cluster, broker.tables.write({ table: TABLE }, changes))
    if (written === 'failed') return false
    for (const [at, step] of steps.entries()) {
      const result = written === 'unknown' ? undefined : written.results[at]
      const revision = result?.revision ?? null
      if (written === 'unknown' || written.isApplied) this.#add(step.key, { ...step, revision })
      else if (result?.isFailed) this.#add(step.key, { kind: 'read', invokedAt, revision })
    }
    return written !== 'unknown'
  }

  #add(key: string, step: Omit<Step, 'completedAt'>): void {
    this.histories.get(key)?.push({ ...step, completedAt: this.#cluster.nowMs })
  }
}
