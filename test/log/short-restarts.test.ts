// Tests starts and stops that meet a transient error. The simulation found these cases.
import { expect, test } from 'vitest'
import { Prng } from '../../src/base/prng.ts'
import { offset } from '../../src/base/units.ts'
import { Scheduler } from '../sim/clock.ts'
import type { DiskCall } from '../sim/disk-faults.ts'
import { SimDisk } from '../sim/disk.ts'
import { LogFixture, TINY } from './fixture.ts'

/** Fails the calls that match with EMFILE, until the result is called. */
function outage(disk: SimDisk, matches: (call: DiskCall) => boolean): () => void {
  let isOver = false
  const plan = (): void =>
    disk.faults.plan((call) => {
      if (isOver || !matches(call)) return null
      plan()
      return 'EMFILE'
    })
  plan()
  return () => void (isOver = true)
}

test('A stop ends, and names the cause, while a flush waits for a delayed truncation', async () => {
  const h = await LogFixture.fresh({ settings: [{ ackAfter: 'memory' }] })
  h.startEpoch(0)
  for (let i = 0; i < 3; i++) h.append(0)
  await h.settle()
  outage(h.disk, ({ kind, path }) => kind === 'open' && path.includes('ledger'))
  h.at(0)
    .truncate(offset(2), 1)
    .catch(() => undefined)
  // The flush timer fires meanwhile.
  await h.scheduler.advance(500)
  let outcome = 'It hangs'
  h.store.close().catch((error: unknown) => (outcome = String(error)))
  await h.scheduler.advance(5_000)
  expect(outcome).toContain('EMFILE')
})

test('Starts that can write only one copy of the ledger do not make the other damaged', async () => {
  const old = await LogFixture.fresh()
  const { scheduler, disk, models } = old
  old.startEpoch(0)
  await old.settle()
  const end = outage(disk, ({ kind, path }) => kind === 'open' && path === 'ledger.copy.new')
  disk.faults.failNth('write', 1, 'ENOSPC', 'ledger.copy')
  await expect(old.run(old.store.ledger.save())).rejects.toThrow('ENOSPC')
  old.clock.kill()
  disk.kill()
  const between = await LogFixture.open({ scheduler, disk }, models).catch(() => null)
  between?.clock.kill()
  disk.kill()
  end()
  const next = await LogFixture.open({ scheduler, disk }, models)
  expect(next.telemetry.eventNames).not.toContain('a damaged file was rewritten')
  expect(next.at(0).epoch).toBe(1)
})

test('A failed stop writes no bytes of a log that could not yet leave the journal', async () => {
  const options = { ...TINY, largeCommitBytes: 1 }
  const old = await LogFixture.fresh({ options })
  const { scheduler, disk, models } = old
  const log = old.at(0)
  old.startEpoch(0)
  const endLedger = outage(disk, ({ kind, path }) => kind === 'open' && path.includes('ledger'))
  while (!log.skipsJournal) {
    old.append(0)
    await old.settle()
  }
  const acked = log.heldEnd
  await old.run(log.flush())
  const endWrites = outage(
    disk,
    ({ kind, path }) => kind === 'write' && path === log.segments[0]?.path,
  )
  for (let i = 0; i < 2; i++) {
    old.append(0, { size: 9_000 })
    log.roll()
  }
  await expect(old.close()).rejects.toThrow('EMFILE')
  old.clock.kill()
  disk.kill()
  endLedger()
  endWrites()
  const next = await LogFixture.open({ scheduler, disk }, models, options)
  expect(next.store.damage.list()).toEqual([])
  expect(next.at(0).nextOffset).toBe(acked)
})

test('A first start that cannot write the ledger leaves a directory that opens', async () => {
  const scheduler = new Scheduler()
  const disk = new SimDisk(scheduler, new Prng(1))
  const end = outage(disk, ({ kind, path }) => kind === 'open' && /ledger.*\.new$/.test(path))
  const first = await LogFixture.open({ scheduler, disk }, []).catch(() => null)
  first?.clock.kill()
  disk.kill()
  end()
  const next = await LogFixture.open({ scheduler, disk }, [])
  expect(next.telemetry.events).not.toContain('error the data directory is damaged')
})

test.each([100, 300])('A stop that fails for one of %i logs writes the others', async (count) => {
  const options = { ...TINY, largeCommitBytes: 1 }
  const unflushed = { ackAfter: 'memory', flushMs: 600_000 } as const
  const settings = Array.from({ length: count }, (_, index) => (index === 0 ? {} : unflushed))
  const old = await LogFixture.fresh({ options, settings })
  const { scheduler, disk, models } = old
  const log = old.at(0)
  old.startEpoch(0)
  while (!log.skipsJournal) {
    old.append(0)
    await old.settle()
  }
  await old.settle()
  for (let index = 1; index < count; index++) old.append(index)
  disk.faults.failNth('write', 1, 'ENOSPC', log.active.path)
  old.append(0)
  await old.settle()
  await old.close().catch(() => undefined)
  old.clock.kill()
  disk.kill()
  const next = await LogFixture.open({ scheduler, disk }, models, options)
  expect(models.filter(({ index, acked }) => next.at(index).nextOffset < acked)).toHaveLength(0)
})

test('A stop right after a shortage writes the records that it had held up', async () => {
  const old = await LogFixture.fresh({ settings: [{ ackAfter: 'memory' }] })
  const { scheduler, disk, models } = old
  old.startEpoch(0)
  await old.settle()
  const end = outage(disk, ({ kind, path }) => kind === 'open' && path.endsWith('.seg'))
  old.append(0)
  await expect(old.run(old.at(0).flush())).rejects.toThrow()
  end()
  await old.close()
  const next = await LogFixture.open({ scheduler, disk }, models)
  expect(next.at(0).nextOffset).toBeGreaterThan(0)
})
