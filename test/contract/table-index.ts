// The contract of a TableEngine: under any sequence of updates, settings and restarts, its indexes
// agree with a model that searches a list. It needs no test runner, so it runs on every runtime.
import { deepStrictEqual } from 'node:assert'
import * as fc from 'fast-check'
import { compareBytes, concatBytes, equalBytes, hex } from '../../src/base/bytes.ts'
import { OperatingError } from '../../src/base/errors.ts'
import { CODECS } from '../../src/ports/compression.ts'
import { endTransactionMarker } from '../../src/record/control.ts'
import { NEVER, recordOf } from '../../src/services/tables/core/record.ts'
import type {
  IndexSettings,
  Row,
  TableEngine,
  TableIndex,
} from '../../src/services/tables/ports/table-index.ts'
import { build, tools } from '../record/support.ts'

/** The engines under test. Each one finds the indexes of the one before it. */
export interface EngineFixture {
  start(): TableEngine
  /** Makes one database call fail, after this many more. */
  failAfter?(calls: number): void
}

const filled = (length: number, byte: number): Uint8Array => new Uint8Array(length).fill(byte)
const KEYS: Uint8Array[] = [[0], [0, 0], [97], [97, 0], [255]].map((bytes) =>
  Uint8Array.of(...bytes),
)
KEYS.push(filled(5000, 98))
const key = fc.constantFrom(...KEYS)
const time = fc.integer({ min: 0, max: 40 })
const span = fc.constantFrom(0, 5, 15)
const record = fc.record({
  key: fc.option(key, { freq: 12 }),
  timestampMs: time,
  expiresMs: fc.option(fc.oneof(time, fc.constant(NEVER)), { freq: 2 }),
  contentType: fc.option(fc.constant('text/plain'), { freq: 2 }),
  causal: fc.option(fc.constantFrom(filled(0, 0), filled(900, 3)), { freq: 2 }),
  value: fc.option(fc.constantFrom(filled(0, 0), filled(3, 1), filled(20_000, 2)), { freq: 3 }),
  gap: fc.nat(2),
})
const batch = fc.oneof(
  fc.record({
    records: fc.array(record, { maxLength: 4 }),
    producer: fc.constantFrom(-1, -1, 0, 7),
    codec: fc.constantFrom(...CODECS),
  }),
  fc.record({ producer: fc.constantFrom(0, 7), outcome: fc.constantFrom('commit', 'abort') }),
)
const step = fc.record({
  at: fc.nat(1),
  settings: fc.option(fc.record({ ttlMs: span, historyMs: span, deletionsMs: span }), { freq: 2 }),
  batches: fc.array(batch, { maxLength: 4 }),
  /** The offsets at the start that the update skips. */
  skip: fc.constantFrom(0, 0, 0, 2),
  failAfter: fc.option(fc.nat(30), { freq: 2 }),
  then: fc.constantFrom('', '', '', '', 'prune', 'prune', 'repeat', 'restart', 'reset'),
  range: fc.record({ from: fc.option(key, { freq: 2 }), to: fc.option(key, { freq: 2 }) }),
  limits: fc.record({
    rowsMax: fc.constantFrom(1, 2, 100),
    bytesMax: fc.constantFrom(10, 1e6),
    isDescending: fc.boolean(),
    nowMs: fc.nat(60),
  }),
})
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never

class Model {
  settings: IndexSettings = { ttlMs: 0, historyMs: 0, deletionsMs: 0, indexes: [] }
  offset = 0
  versions: { row: Row; replacedMs: number | null }[] = []
  pending: { row: Row; producer: number }[] = []

  get newest(): Row[] {
    const rows = this.versions.filter(({ replacedMs }) => replacedMs === null).map(({ row }) => row)
    return rows.sort((a, b) => compareBytes(a.key, b.key))
  }

  dueMs({ value, expiresMs, timestampMs }: Row): number {
    const { ttlMs } = this.settings
    return value === null ? Infinity : (expiresMs ?? (ttlMs === 0 ? Infinity : timestampMs + ttlMs))
  }

  lockedBy(of: Uint8Array): number {
    return this.pending.find(({ row }) => equalBytes(row.key, of))?.producer ?? -1
  }

  put(row: Row): void {
    const old = this.versions.find((v) => v.replacedMs === null && equalBytes(v.row.key, row.key))
    const isLate = old !== undefined && old.row.revision > row.revision
    if (old !== undefined && !isLate) old.replacedMs = row.timestampMs
    this.versions.push({ row, replacedMs: isLate ? old.row.timestampMs : null })
    this.configure(this.settings)
  }

  configure(settings: IndexSettings): void {
    this.settings = settings
    this.versions = this.versions.filter((v) => v.replacedMs === null || settings.historyMs > 0)
  }

  prune(nowMs: number): void {
    const { historyMs, deletionsMs } = this.settings
    const old = this.versions.filter(({ row, replacedMs }) => {
      if (replacedMs !== null) return replacedMs + historyMs <= nowMs
      const isOld = row.timestampMs + Math.max(historyMs, deletionsMs) <= nowMs
      return row.value === null && isOld && this.lockedBy(row.key) < 0
    })
    this.versions = this.versions.filter(({ row }) =>
      old.every((v) => !equalBytes(v.row.key, row.key) || v.row.revision < row.revision),
    )
  }

  /** Applies the batches of a step, and returns their bytes. */
  append({ batches, skip }: Step): Uint8Array {
    const from = this.offset + skip
    const parts = batches.map((one) => {
      const { producer } = one
      const options = { baseOffset: this.offset, producerId: producer, producerEpoch: 0 }
      if ('outcome' in one) {
        if (this.offset++ >= from) {
          const own = this.pending.filter((held) => held.producer === producer)
          this.pending = this.pending.filter((held) => held.producer !== producer)
          if (one.outcome === 'commit') for (const { row } of own) this.put(row)
        }
        const marker = { ...options, outcome: one.outcome, coordinatorEpoch: 0, timestampMs: 0 }
        return endTransactionMarker(marker, tools)
      }
      const records = one.records.map(({ gap, ...fields }) => {
        const revision = (this.offset += gap + 1) - 1
        const row = { ...fields, key: fields.key ?? filled(0, 0), revision }
        if (fields.key !== null && revision >= from) {
          if (producer < 0) this.put(row)
          else this.pending.push({ row, producer })
        }
        return { ...recordOf(row), key: fields.key, offsetDelta: revision - options.baseOffset }
      })
      const lastOffsetDelta = this.offset++ - options.baseOffset
      const more = { codec: one.codec, transactional: producer >= 0, lastOffsetDelta }
      return build(records, { ...options, ...more })
    })
    return concatBytes(parts)
  }
}

function page(ascending: Row[], { rowsMax, bytesMax, isDescending }: Step['limits']) {
  const all = isDescending ? ascending.toReversed() : ascending
  let bytes = 0
  const rows = all.filter((row, i) => {
    bytes += row.key.length + (row.value?.length ?? 0)
    return i < rowsMax && (i === 0 || bytes <= bytesMax)
  })
  return { rows, hasMore: rows.length < all.length }
}

/** Reads everything. The calls share one message. */
function observe(index: TableIndex, { range, limits }: Step) {
  return Promise.all([
    index.status().then(({ applied, keys }) => ({ offset: applied.offset, keys })),
    index.get(KEYS),
    index.scan(range, limits).then(({ rows, hasMore }) => ({ rows, hasMore })),
    index.expired(limits.nowMs, limits.rowsMax).then((keys) => keys.map(hex)),
    ...KEYS.map(async (of) => {
      const { rows, hasMore } = await index.history(of, { from: 1, to: 40 }, limits)
      return { rows, hasMore }
    }),
  ])
}

function predict(model: Model, { range: { from, to }, limits }: Step): unknown[] {
  const { newest } = model
  const present = newest.filter(({ value }) => value !== null)
  const live = present
    .filter((row) => model.dueMs(row) > limits.nowMs)
    .filter((row) => from === null || compareBytes(row.key, from) >= 0)
    .filter((row) => to === null || compareBytes(row.key, to) < 0)
  const expired = present
    .filter((row) => model.dueMs(row) <= limits.nowMs)
    .filter((row) => model.lockedBy(row.key) < 0)
  expired.sort((a, b) => model.dueMs(a) - model.dueMs(b))
  const versions = model.versions.map(({ row }) => row).sort((a, b) => a.revision - b.revision)
  return [
    { offset: model.offset, keys: present.length },
    KEYS.map((of) => ({
      row: newest.find((row) => equalBytes(row.key, of)) ?? null,
      lockedBy: model.lockedBy(of),
    })),
    page(live, limits),
    expired.slice(0, limits.rowsMax).map((row) => hex(row.key)),
    ...KEYS.map((of) => {
      const own = versions.filter((row) => equalBytes(row.key, of))
      const inSpan = own.filter(({ revision }) => revision >= 1 && revision < 40)
      return page(inSpan, limits)
    }),
  ]
}

/** Repeats a call after the one failure that a step may inject. */
const again = <Result>(call: () => Promise<Result>): Promise<Result> =>
  call().catch((error: unknown) => {
    if (error instanceof OperatingError && error.kind === 'retry') return call()
    throw error
  })

async function run(rig: EngineFixture, steps: readonly Step[]): Promise<void> {
  let engine = rig.start()
  const openBoth = () => Promise.all(['a', 'b'].map((name) => engine.open(name)))
  try {
    await engine.keepOnly([])
    let indexes = await openBoth()
    const models = [new Model(), new Model()]
    for (const index of indexes) await index.configure(new Model().settings)
    for (const one of steps) {
      const index = (): TableIndex => indexes[one.at] as TableIndex
      const model = models[one.at] as Model
      if (one.settings !== null) {
        model.configure({ ...one.settings, indexes: [] })
        await index().configure(model.settings)
      }
      const from = model.offset + one.skip
      const update = { batches: model.append(one), from, to: { offset: model.offset, epoch: 3 } }
      rig.failAfter?.(one.failAfter ?? Infinity)
      // A read must see the update before it, or fail with it.
      const applyAndGet = async () => {
        const [applied, found] = await Promise.allSettled([
          index().apply(update),
          index().get(KEYS),
        ])
        if (found.status === 'rejected') throw found.reason
        deepStrictEqual([applied.status, found.value], ['fulfilled', predict(model, one)[1]])
      }
      await again(applyAndGet)
      rig.failAfter?.(Infinity)
      if (one.then === 'repeat') await index().apply(update)
      else if (one.then === 'reset') {
        await index().configure(model.settings)
        await index().reset()
        Object.assign(model, { offset: 0, versions: [], pending: [] })
      } else if (one.then === 'prune') {
        await index().prune(one.limits.nowMs)
        model.prune(one.limits.nowMs)
        // A failure may undo a prune that is not committed. Closing commits it.
        await index().close()
        indexes[one.at] = await engine.open(one.at === 0 ? 'a' : 'b')
      } else if (one.then === 'restart') {
        await engine.close()
        engine = rig.start()
        indexes = await openBoth()
      }
      deepStrictEqual(await observe(index(), one), predict(model, one))
    }
  } finally {
    await engine.close()
  }
}

/** Checks random sequences. A failure names the seed. */
export function tableIndexContract(
  rig: EngineFixture,
  options: fc.Parameters<[Step[]]>,
): Promise<void> {
  const steps = fc.array(step, { minLength: 4, maxLength: 16, size: 'max' })
  return fc.assert(
    fc.property(steps, (some) => run(rig, some)),
    options,
  )
}
