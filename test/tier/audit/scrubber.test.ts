// Tests the scrubber against scripted archives: metrics, rate limit, resumption and store outages.
import { describe, expect, it } from 'vitest'
import { OperatingError } from '../../../src/base/errors.ts'
import { Prng } from '../../../src/base/prng.ts'
import { offset, type Offset } from '../../../src/base/units.ts'
import { sleep } from '../../../src/flow/backoff.ts'
import type { AuditFinding } from '../../../src/tier/audit/audit-partition.ts'
import {
  Scrubber,
  type AuditedBytes,
  type ScrubbedArchive,
} from '../../../src/tier/audit/scrubber.ts'
import type { SegmentEntry } from '../../../src/tier/manifest/entry.ts'
import { Scheduler, SimClock } from '../../sim/clock.ts'
import { SimTelemetry } from '../../sim/telemetry.ts'
import { entryAt } from '../support.ts'

const MiB = 1 << 20
const INTERVAL_MS = 10_000

/** An archive of `count` segments of 10 offsets and 1 MiB each. */
class Archive implements ScrubbedArchive {
  readonly name: string
  readonly count: number
  findings: AuditFinding[] = []
  bad = new Set<number>()
  trouble: OperatingError | null = null
  readonly read: number[] = []
  readonly orphanKeys: (readonly string[])[] = []
  readonly damages: string[] = []

  constructor(name: string, count: number) {
    this.name = name
    this.count = count
  }

  async *audit(
    segment: (entry: SegmentEntry) => void,
  ): AsyncGenerator<AuditFinding, void, undefined> {
    if (this.trouble !== null) throw this.trouble
    for (let i = 0; i < this.count; i++) segment(entryAt(i * 10, 10))
    yield* await Promise.resolve(this.findings)
  }

  auditBytes(at: Offset): Promise<AuditedBytes | null> {
    const i = Math.floor(at / 10)
    if (i >= this.count) return Promise.resolve(null)
    this.read.push(i)
    const finding = this.bad.has(i)
      ? ({ fault: 'mismatched', key: `seg-${i}`, text: 'altered' } as const)
      : null
    return Promise.resolve({ finding, bytes: MiB, next: offset(i * 10 + 10) })
  }

  collectOrphans(keys: readonly string[]): Promise<number> {
    this.orphanKeys.push(keys)
    return Promise.resolve(keys.length)
  }

  reportDamage(key: string): void {
    this.damages.push(key)
  }
}

class Fixture {
  readonly scheduler = new Scheduler()
  readonly telemetry = new SimTelemetry()
  readonly scrubber: Scrubber
  readonly lines: string[] = []
  known = false
  /** By default a scan begins at the first segment. */
  random = (): number => 0.999

  constructor(archives: readonly Archive[], bytesPerSecond: number, intervalMs = INTERVAL_MS) {
    const log = (level: string, event: string, fields?: unknown): void => {
      this.lines.push(`${level} ${event} ${JSON.stringify(fields)}`)
    }
    this.scrubber = new Scrubber(
      {
        clock: new SimClock(this.scheduler),
        telemetry: Object.assign(this.telemetry, { log }),
        archives: () => archives,
        background: () => undefined,
        isKnown: () => this.known,
        random: () => this.random(),
      },
      { intervalMs, bytesPerSecond },
    )
  }

  round(): Promise<boolean> {
    return this.scheduler.settle(this.scrubber.round())
  }

  count(name: string): number {
    return this.telemetry.metric(`stratalog_tier_${name}`)
  }
}

const finding = (fault: AuditFinding['fault'], key: string): AuditFinding => ({
  fault,
  key,
  text: 'so it is',
})

describe('Scrubber', () => {
  it('verifies and counts every byte of every archive', async () => {
    const [one, two] = [new Archive('one', 3), new Archive('two', 2)]
    const rig = new Fixture([one, two], MiB)
    await rig.round()
    expect([one.read, two.read]).toEqual([
      [0, 1, 2],
      [0, 1],
    ])
    expect(rig.count('scrubbed_segments_total')).toBe(5)
    expect(rig.count('scrubbed_bytes_total')).toBe(5 * MiB)
    expect(rig.count('scrub_rounds_total')).toBe(1)
    expect(rig.lines).toEqual([])
  })

  it('reports findings, queues repairs and deletes orphans', async () => {
    const one = new Archive('one', 3)
    one.findings = [finding('orphaned', 'a'), finding('missing', 'b'), finding('orphaned', 'c')]
    one.bad.add(1)
    const rig = new Fixture([one], MiB)
    await rig.round()
    expect(one.orphanKeys).toEqual([['a', 'c']])
    expect(one.damages).toEqual(['b', 'seg-1'])
    expect(rig.count('orphans_removed_total')).toBe(2)
    const damaged = rig.lines.filter((line) => line.includes('archive is damaged'))
    expect(damaged).toEqual([expect.stringContaining('"b"'), expect.stringContaining('"seg-1"')])
    expect(rig.lines.slice(2)).toEqual(['info superseded objects wait to be removed {"objects":2}'])
    await rig.round()
    expect(rig.lines.length).toBe(3)
    one.findings = []
    one.bad.clear()
    await rig.round()
    expect(rig.lines.slice(3)).toEqual(['info archive damage is resolved {"damagedBefore":2}'])
  })

  it('respects the rate limit', async () => {
    const one = new Archive('one', 8)
    const rig = new Fixture([one], MiB / 2, 2 * INTERVAL_MS)
    await rig.round()
    expect(rig.scheduler.nowMs).toBeGreaterThanOrEqual(16_000)
    expect(rig.scheduler.nowMs).toBeLessThan(17_000)
  })

  it('reads no content at a rate of 0', async () => {
    const one = new Archive('one', 3)
    const rig = new Fixture([one], 0)
    await rig.round()
    expect([one.read, one.orphanKeys]).toEqual([[], [[]]])
  })

  it('ends the round and logs once when the store is unreachable', async () => {
    const [one, two] = [new Archive('one', 1), new Archive('two', 1)]
    one.trouble = new OperatingError('retry', 'The store is away')
    const rig = new Fixture([one, two], MiB)
    await rig.round()
    expect([two.read, rig.count('scrub_rounds_total')]).toEqual([[], 0])
    expect(rig.lines).toEqual(['info cannot scrub {"archive":"one","reason":"The store is away"}'])
    rig.known = true
    await rig.round()
    expect(rig.lines.length).toBe(1)
  })

  it('continues with the next archive after a refusal', async () => {
    const [one, two] = [new Archive('one', 1), new Archive('two', 1)]
    one.trouble = new OperatingError('refused', 'No')
    const rig = new Fixture([one, two], MiB)
    await rig.round()
    expect(two.read).toEqual([0])
    expect(rig.lines).toEqual(['warn cannot scrub {"archive":"one","reason":"No"}'])
  })

  it('checks every listing before any content, and gives each archive its turn', async () => {
    const [one, two] = [new Archive('one', 25), new Archive('two', 25)]
    for (const archive of [one, two]) archive.findings = [finding('missing', archive.name)]
    const rig = new Fixture([one, two], MiB)
    expect(await rig.round()).toBe(false)
    expect([one.damages, two.damages]).toEqual([['one'], ['two']])
    for (let round = 1; round < 6; round++) await rig.round()
    const circle = Array.from({ length: 30 }, (_, at) => at % 25)
    expect([one.read, two.read]).toEqual([circle, circle])
  })

  it('reads content even if the listings take longer than the interval', async () => {
    const one = new Archive('one', 3)
    const rig = new Fixture([one], MiB)
    const clock = new SimClock(rig.scheduler)
    one.collectOrphans = () => sleep(clock, 2 * INTERVAL_MS).then(() => 0)
    await rig.round()
    expect(one.read).toEqual([0, 1, 2])
  })

  it('keeps reporting damage that a short round does not reach', async () => {
    const one = new Archive('one', 50)
    one.bad.add(3)
    const rig = new Fixture([one], MiB)
    for (let round = 0; round < 2; round++) await rig.round()
    expect(rig.lines).toEqual([expect.stringContaining('archive is damaged')])
    one.bad.clear()
    await rig.round()
    expect(rig.lines.at(-1)).toContain('archive damage is resolved')
  })

  it('reaches every segment although it starts anew each time (Redpanda 13884)', async () => {
    const [one, prng] = [new Archive('one', 50), new Prng(1)]
    for (let start = 0; start < 40; start++)
      await Object.assign(new Fixture([one], MiB), { random: () => prng.float() }).round()
    expect(new Set(one.read).size).toBe(50)
  })

  it('begins within an hour, so that daily restarts do not prevent its rounds', async () => {
    const hourMs = 3_600_000
    const rig = new Fixture([new Archive('one', 1)], MiB, 24 * hourMs)
    rig.scrubber.start()
    await rig.scheduler.advance(24 * hourMs - 1)
    expect(rig.count('scrub_rounds_total')).toBe(1)
    await rig.scheduler.advance(2 * hourMs)
    expect(rig.count('scrub_rounds_total')).toBe(2)
  })

  it('repeats rounds and can be closed during one', async () => {
    const one = new Archive('one', 3)
    const rig = new Fixture([one], MiB)
    rig.scrubber.start()
    await rig.scheduler.advance(2 * INTERVAL_MS + 3_500)
    expect(rig.count('scrub_rounds_total')).toBe(1)
    const before = one.read.length
    expect(before).toBeGreaterThan(3)
    await rig.scheduler.settle(rig.scrubber.close())
    await rig.scheduler.advance(5 * INTERVAL_MS)
    expect(one.read.length).toBe(before)
  })
})
