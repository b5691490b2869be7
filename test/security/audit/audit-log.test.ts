// Runs the audit log on a simulated disk: floods, outages, power cuts and retention.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import { MiB } from '../../../src/base/units.ts'
import { sleep } from '../../../src/flow/backoff.ts'
import { replaceFile } from '../../../src/flow/whole-file.ts'
import { AuditFiles } from '../../../src/security/audit/audit-files.ts'
import { AuditLog } from '../../../src/security/audit/audit-log.ts'
import { WINDOW_MS } from '../../../src/security/audit/audit-queue.ts'
import { LINE_BYTES_MAX } from '../../../src/security/audit/chain.ts'
import { Scheduler, SimClock } from '../../sim/clock.ts'
import { SimDisk } from '../../sim/disk.ts'
import { SimTelemetry } from '../../sim/telemetry.ts'
import { entriesOf, eventOf, faultsOf, filesOn, hashing, linesOn } from './support.ts'

const SEEDS = Number(process.env['AUDIT_SEEDS'] ?? 10)

function newFixture(seed: number) {
  const scheduler = new Scheduler({ isSelfContained: true })
  const prng = new Prng(seed)
  const disk = new SimDisk(scheduler, prng.fork(), {
    garbage: seed % 2 === 0,
    capacityBytes: 16 * MiB,
  })
  const logged: string[] = []
  const start = async (retentionBytes = 64 * MiB) => {
    const clock = new SimClock(scheduler)
    const files = new AuditFiles(disk)
    const deps = {
      hashing,
      broker: 1,
      key: null,
      files,
      clock,
      retentionBytes,
      crypto: {
        randomBytes: (length: number) => Uint8Array.from({ length }, () => prng.below(256)),
      },
      telemetry: new SimTelemetry((_, event) => void logged.push(event)),
      onWritten: () => undefined,
    }
    return { log: AuditLog.start(deps, await files.recover()), clock, files }
  }
  return { scheduler, prng, disk, logged, start, entries: () => entriesOf(linesOn(disk)) }
}

function run(
  scenario: (bed: ReturnType<typeof newFixture>) => Promise<void>,
  seed = 1,
): Promise<void> {
  const bed = newFixture(seed)
  return bed.scheduler.settle(scenario(bed))
}

const change = (detail: string, user = 'admin') => eventOf(user, { isChange: true, detail })
const total = (entries: readonly { count: number }[]): number =>
  entries.reduce((sum, { count }) => sum + count, 0)

test('Equal decisions are counted, equal changes are not, and an idle log has no timer', () =>
  run(async ({ start, entries, scheduler }) => {
    const { log, clock } = await start()
    for (let i = 0; i < 1000; i++) log.record(eventOf('alice'))
    log.record(eventOf('alice', { count: 50 }))
    for (let i = 0; i < 2; i++) log.record(change('x'))
    await sleep(clock, WINDOW_MS + 100)
    expect(entries().map(({ count }) => count)).toEqual([1, 1, 1, 1, 1049])
    expect(scheduler.pending).toBe(0)
  }))

test('Floods are bounded and counted, and displace no other principal', () =>
  run(async ({ start, entries, logged }) => {
    const { log } = await start()
    for (let i = 0; i < 5000; i++) {
      for (const user of ['ANONYMOUS', 'noisy'])
        log.record({ ...change(String(i), user), outcome: 'refused' })
    }
    log.record(change('kept'))
    log.record(eventOf('alice', { outcome: 'refused', detail: 'kept' }))
    await log.close()
    const all = entries()
    const noise = all.filter(({ principal }) => principal === 'User:ANONYMOUS')
    const losses = all.filter(({ detail }) => detail === 'refused decisions of User:ANONYMOUS')
    expect(noise.length).toBeLessThan(100)
    expect(total([...noise, ...losses])).toBe(5000)
    expect(all.length).toBeLessThan(1500)
    expect(all.filter(({ detail }) => detail === 'kept')).toHaveLength(2)
    expect(logged).toContain('audit events were dropped')
  }))

test('A long change is split, and no field can break or overflow a line', () =>
  run(async ({ start, entries, disk }) => {
    const { log } = await start()
    const odd = `\n"\ud800${'\0'.repeat(10_000)}`
    const identity = { principal: odd, host: odd, listener: odd, mechanism: odd, tokenId: odd }
    log.record({ ...change(odd), identity, action: odd, resource: odd })
    await log.flush()
    expect(
      entries()
        .slice(1)
        .map(({ detail }) => detail.replace('...', ''))
        .join(''),
    ).toBe(odd)
    expect(Math.max(...linesOn(disk).map(({ length }) => length))).toBeLessThan(LINE_BYTES_MAX)
    expect(faultsOf(linesOn(disk))).toEqual([])
  }))

test('On a full disk the queue is bounded, and the chain later records the loss', () =>
  run(async ({ start, entries, disk, logged }) => {
    await replaceFile(disk, 'ballast', new Uint8Array(disk.room), { durable: true })
    const { log, clock } = await start()
    for (let i = 0; i < 2500; i++) log.record(change('x'.repeat(4000), 'busy'))
    log.record(change('kept'))
    await log.flush()
    expect(logged).toEqual(['cannot write the audit log'])
    await disk.remove('ballast')
    await sleep(clock, 5000)
    const all = entries()
    expect(all[1]).toMatchObject({ action: 'AuditLoss', detail: 'changes of User:busy' })
    expect(total(all)).toBe(2502)
    expect(all.at(-1)?.detail).toBe('kept')
    expect(faultsOf(linesOn(disk))).toEqual([])
  }))

test('One chain with every flushed entry survives kills and power cuts', async () => {
  let torn = 0
  for (let seed = 1; seed <= SEEDS; seed++) {
    await run(async ({ start, entries, disk, prng }) => {
      const flushed: string[] = []
      for (let life = 0; life < 12; life++) {
        const { log, clock } = await start()
        if (prng.below(2) === 0) {
          log.record(change(String(life)))
          await log.flush()
          flushed.push(String(life))
        }
        for (let i = 0; i < 8; i++) log.record(change('x'.repeat(prng.below(2000))))
        await sleep(clock, 5 + prng.below(200) / 100)
        clock.kill()
        if (prng.below(3) === 0) disk.kill()
        else disk.crash()
      }
      await (await start()).log.close()
      const details = entries().map(({ detail }) => detail)
      expect(faultsOf(linesOn(disk)), `seed ${seed}`).toEqual([])
      expect(details).toEqual(expect.arrayContaining(flushed))
      expect(details.filter((detail) => detail === 'new chain')).toHaveLength(1)
      expect(details).not.toContain('after a clean stop')
      expect(details.some((detail) => detail.startsWith('after a crash'))).toBe(true)
      torn += details.filter((detail) => detail.includes('torn')).length
    }, seed)
  }
  expect(torn).toBeGreaterThan(0)
})

test('Retention leaves a valid log, and deleting one more file does not', () =>
  run(async ({ start, disk }) => {
    const { log } = await start(8 * MiB)
    for (let i = 0; i < 9; i++) {
      log.record(change('x'.repeat(MiB)))
      await log.flush()
    }
    expect(filesOn(disk)).toEqual(['audit/0000000001.jsonl', 'audit/0000000002.jsonl'])
    expect(faultsOf(linesOn(disk))).toEqual([])
    await disk.remove('audit/0000000001.jsonl')
    expect(faultsOf(linesOn(disk)).join()).toContain('are missing')
  }))

test.each([0, 1])('Cutting shipped entries down to %i leaves a gap after a restart', (kept) =>
  run(async ({ start, disk, logged }) => {
    const { log, files } = await start()
    await log.close()
    const { lines, next } = must(await files.read({ file: 0, at: 0 }), 'lines')
    await files.saveCursor({ ...log.head, ...next })
    const path = must(filesOn(disk)[0], 'file')
    const end = kept * (must(lines[0], 'line').length + 1)
    await replaceFile(disk, path, disk.peek(path).subarray(0, end), { durable: true })
    await (await start()).log.close()
    expect(logged).toContain('audit files lack entries')
    expect(faultsOf(linesOn(disk)).join()).toContain(`entries ${kept} to 1 are missing`)
  }),
)
