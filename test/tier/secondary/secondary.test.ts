// Tests a partition in two stores: mirroring, read failover, repair and live moves.
import { afterEach, describe, expect, it } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { asError } from '../../../src/base/errors.ts'
import { offset } from '../../../src/base/units.ts'
import { headKey } from '../../../src/tier/keys.ts'
import { ManifestRecovery } from '../../../src/tier/repair/recover.ts'
import { TOOLS } from '../../simulator/records.ts'
import { TierFixture, endBeds, GRACE_MS } from '../fixture.ts'
import { faultsIn, manifestIn, segmentsIn } from './inspect.ts'

afterEach(endBeds)

const two = { stores: ['main', 'cold'], settings: { stores: ['main', 'cold'] } }

describe('a mirror', () => {
  it('holds the same keys and bytes as the primary', async () => {
    const bed = await TierFixture.fresh(two)
    for (let i = 0; i < 10; i++) await bed.segment()
    await bed.quiesce()
    expect(bed.bucket('cold').keys()).toEqual(bed.bucket('main').keys())
    for (const key of segmentsIn(bed.bucket('main'))) {
      expect(bed.bucket('cold').peek(key)).toEqual(bed.bucket('main').peek(key))
    }
    expect(manifestIn(bed, 'main')).toMatchObject({ isCopy: false })
    expect(manifestIn(bed, 'cold')).toMatchObject({ isCopy: true })
    expect(await faultsIn(bed, 'cold')).toEqual([])
  })

  it('copies from the local file while it exists', async () => {
    const bed = await TierFixture.fresh({ stores: ['main', 'cold'] })
    for (let i = 0; i < 4; i++) await bed.segment()
    await bed.step()
    const before = bed.bucket('main').requests.get
    bed.configure({ stores: ['main', 'cold'] })
    await bed.quiesce()
    expect(segmentsIn(bed.bucket('cold')).length).toBe(4)
    // A leader looks once for the damage that an earlier one has found.
    expect(bed.bucket('main').requests.get - before).toBe(1)
  })

  it('copies from the primary if the local file is missing or differs', async () => {
    const bed = await TierFixture.fresh({ stores: ['main', 'cold'] })
    for (let i = 0; i < 4; i++) await bed.segment()
    await bed.step()
    const log = bed.harness.at(0)
    await bed.run(log.dropArchivedBelow(log.segments[2]?.base ?? log.localStart))
    const [, damaged] = log.segments
    const file = await bed.run(bed.harness.disk.open(damaged?.path ?? '', { mode: 'write' }))
    await bed.run(file.writeBehind(3_000, Uint8Array.of(1, 2, 3)))
    await bed.run(file.close())
    bed.configure({ stores: ['main', 'cold'] })
    await bed.quiesce()
    expect(await faultsIn(bed, 'cold')).toEqual([])
  })

  it('reports its lag after retention has shortened the primary', async () => {
    const bed = await TierFixture.fresh(two)
    for (let i = 0; i < 3; i++) await bed.segment()
    await bed.quiesce()
    expect([...bed.tier.lags()]).toEqual([['cold', 0]])
    const log = bed.harness.at(0)
    const copiedEnd = log.nextOffset
    await bed.segment()
    await bed.run(log.advanceLogStart(copiedEnd))
    await bed.step()
    await bed.step()
    expect([...bed.tier.lags()]).toEqual([['cold', 1]])
  })

  it('counts towards tier.ack.stores', async () => {
    const bed = await TierFixture.fresh({
      stores: ['main', 'cold'],
      settings: { stores: ['main', 'cold'], ackStores: 2 },
    })
    for (let i = 0; i < 3; i++) await bed.segment()
    await bed.step()
    expect(bed.tier.archivedEnd).toBeNull()
    bed.bucket('cold').faults.window('outage', bed.harness.scheduler.nowMs)
    expect((await bed.round()).get('cold')).toMatchObject({ kind: 'retry' })
    expect(bed.tier.archivedEnd).toBeNull()
    bed.bucket('cold').faults.clear()
    await bed.quiesce()
    expect(bed.tier.archivedEnd).toBe(18)
  })

  it('does not block the primary while it is unreachable', async () => {
    const bed = await TierFixture.fresh(two)
    bed.bucket('cold').faults.window('outage', bed.harness.scheduler.nowMs)
    for (let i = 0; i < 3; i++) {
      await bed.segment()
      await bed.round()
    }
    expect(bed.tier.archivedEnd).toBe(18)
    bed.bucket('cold').faults.clear()
    await bed.quiesce()
    expect(await faultsIn(bed, 'cold')).toEqual([])
  })

  it('deletes objects that retention and merges removed from the primary', async () => {
    const bed = await TierFixture.fresh(two)
    for (let i = 0; i < 20; i++) {
      await bed.segment(1)
      await bed.round()
    }
    await bed.run(
      bed.harness.at(0).advanceLogStart(bed.harness.at(0).segments[12]?.base ?? offset(0)),
    )
    await bed.quiesce()
    expect(bed.bucket('cold').keys()).toEqual(bed.bucket('main').keys())
    expect(await faultsIn(bed, 'cold')).toEqual([])
  })

  it('verifies and reuses the objects of an interrupted copy', async () => {
    let bed = await TierFixture.fresh(two)
    for (let i = 0; i < 6; i++) await bed.segment()
    await bed.step()
    bed.bucket('cold').faults.failNth('put', 4, 'before', '/seg/')
    expect((await bed.round()).get('cold')).toMatchObject({ kind: 'retry' })
    const [half] = segmentsIn(bed.bucket('cold'))
    bed.bucket('cold').flip(half ?? '')
    bed = await bed.restarted()
    await bed.quiesce()
    expect(await faultsIn(bed, 'cold')).toEqual([])
  })

  it('is fenced permanently by a newer leader', async () => {
    const bed = await TierFixture.fresh(two)
    await bed.segment()
    await bed.quiesce()
    const newer = await bed.restarted(2)
    await newer.segment()
    await newer.quiesce()
    const head = newer.bucket('cold').peek(headKey(bed.tier.owner))
    for (const chore of bed.tier.work.tasks()) {
      expect(await newer.run(chore.step(bed.harness.at(0).nextOffset).catch(asError))).toBeDefined()
    }
    expect(newer.bucket('cold').peek(headKey(bed.tier.owner))).toEqual(head)
  })
})

describe('reads of two stores', () => {
  it('continue while either store is unreachable', async () => {
    const bed = await TierFixture.fresh(two)
    for (let i = 0; i < 6; i++) await bed.segment()
    await bed.quiesce()
    for (const name of ['main', 'cold']) {
      const next = await bed.restarted()
      next.bucket(name).faults.window('outage', next.harness.scheduler.nowMs)
      expect(Buffer.compare(await next.readAll(), next.appended(0, 36))).toBe(0)
      next.bucket(name).faults.clear()
      Object.assign(bed, next)
    }
  })

  it('survive and repair any lost or corrupt object in one store', async () => {
    for (const harm of ['lose', 'flip'] as const) {
      for (const name of ['main', 'cold']) {
        let bed = await TierFixture.fresh(two)
        for (let i = 0; i < 3; i++) await bed.segment()
        await bed.quiesce()
        const keys = segmentsIn(bed.bucket(name))
        for (const key of keys) bed.bucket(name)[harm](key)
        bed = await bed.restarted()
        await bed.round()
        expect(Buffer.compare(await bed.readAll(), bed.appended(0, 18))).toBe(0)
        for (const { tier, key } of keys.map((one) => ({ tier: bed.tier, key: one }))) {
          for (const archive of tier.scrubbed)
            if (archive.name.includes(name)) archive.reportDamage?.(key)
        }
        await bed.quiesce()
        expect(await faultsIn(bed, name)).toEqual([])
      }
    }
  })

  it('trigger repairs without the scrubber', async () => {
    const bed = await TierFixture.fresh(two)
    for (let i = 0; i < 3; i++) await bed.segment()
    await bed.quiesce()
    for (const key of segmentsIn(bed.bucket('main'))) bed.bucket('main').flip(key, 100)
    expect(Buffer.compare(await bed.readAll(), bed.appended(0, 18))).toBe(0)
    await bed.quiesce()
    expect(await faultsIn(bed, 'main')).toEqual([])
  })

  it('fail with the cause if no store has the object', async () => {
    const bed = await TierFixture.fresh(two)
    await bed.segment()
    await bed.quiesce()
    for (const name of ['main', 'cold']) {
      for (const key of segmentsIn(bed.bucket(name))) bed.bucket(name).flip(key, 100)
    }
    expect(await bed.readAll().catch(asError)).toMatchObject({ kind: 'corrupt' })
  })
})

describe('a move', () => {
  it('moves a live archive and empties the old store', async () => {
    const bed = await TierFixture.fresh({ stores: ['main', 'cold'] })
    for (let i = 0; i < 5; i++) await bed.segment()
    await bed.quiesce()
    expect(bed.bucket('cold').keys()).toEqual([])
    bed.configure({ stores: ['cold'] })
    for (let i = 0; i < 5; i++) {
      await bed.segment()
      for (const error of (await bed.round()).values()) throw error
      expect(Buffer.compare(await bed.readAll(), bed.appended(0, bed.tier.archivedEnd ?? 0))).toBe(
        0,
      )
    }
    await bed.quiesce()
    expect(bed.bucket('main').keys()).toEqual([])
    expect(manifestIn(bed, 'cold')).toMatchObject({ isCopy: false })
    expect(bed.tier.archivedEnd).toBe(60)
    expect(await faultsIn(bed, 'cold')).toEqual([])
    expect(Buffer.compare(await bed.readAll(), bed.appended(0, 60))).toBe(0)
  })

  it('keeps the old store as a mirror if it is still listed', async () => {
    let bed = await TierFixture.fresh(two)
    for (let i = 0; i < 5; i++) await bed.segment()
    await bed.quiesce()
    bed.configure({ stores: ['cold', 'main'] })
    await bed.segment()
    await bed.quiesce()
    expect(manifestIn(bed, 'main')).toMatchObject({ isCopy: true })
    expect(manifestIn(bed, 'cold')).toMatchObject({ isCopy: false })
    expect(await faultsIn(bed, 'main')).toEqual([])
    // A restarted broker finds the primary regardless of the store list.
    bed = await bed.restarted()
    bed.configure({ stores: [] })
    await bed.segment()
    await bed.quiesce()
    expect(manifestIn(bed, 'cold')).toMatchObject({ isCopy: false })
    expect(bed.tier.archivedEnd).toBe(42)
  })

  it("stays done if the target's mirror takes a step meanwhile", async () => {
    for (let delayMs = 0; delayMs < 200; delayMs += 5) {
      const bed = await TierFixture.fresh(two)
      await bed.segment()
      await bed.quiesce()
      const limit = bed.harness.at(0).nextOffset
      const mirror = bed.tier.work.tasks().find(({ tierStore }) => tierStore.name === 'cold')
      bed.configure({ stores: ['cold', 'main'] })
      const waiting = new Promise<void>((resolve) => bed.harness.clock.after(delayMs, resolve))
      await bed.run(
        Promise.all([bed.tier.work.step(limit), waiting.then(() => mirror?.step(limit))]),
      )
      expect(manifestIn(bed, 'cold'), `${delayMs} ms`).toMatchObject({ isCopy: false })
    }
  })

  it('resumes after an interruption that left no primary', async () => {
    for (const fault of ['before', 'mute'] as const) {
      let bed = await TierFixture.fresh({ stores: ['main', 'cold'] })
      for (let i = 0; i < 3; i++) await bed.segment()
      await bed.quiesce()
      bed.configure({ stores: ['cold'] })
      await bed.round()
      bed.bucket('cold').faults.failNth('put', 1, fault, '/head')
      await bed.round()
      bed = await bed.restarted()
      bed.configure({ stores: ['cold'] })
      await bed.segment()
      await bed.quiesce()
      expect(manifestIn(bed, 'cold')).toMatchObject({ isCopy: false })
      expect(bed.bucket('main').keys()).toEqual([])
      expect(bed.tier.archivedEnd).toBe(24)
      expect(Buffer.compare(await bed.readAll(), bed.appended(0, 24))).toBe(0)
    }
  })

  it('waits for both the source and the target store', async () => {
    for (const name of ['main', 'cold']) {
      const bed = await TierFixture.fresh({ stores: ['main', 'cold'] })
      await bed.segment()
      await bed.quiesce()
      bed.configure({ stores: ['cold'] })
      bed.bucket(name).faults.window('outage', bed.harness.scheduler.nowMs)
      await bed.segment()
      await bed.round()
      expect(manifestIn(bed, 'main')).toMatchObject({ isCopy: false })
      bed.bucket(name).faults.clear()
      await bed.quiesce()
      expect(manifestIn(bed, 'cold')).toMatchObject({ isCopy: false })
      expect(bed.bucket('main').keys()).toEqual([])
    }
  })
})

describe('a partition whose stores contradict each other', () => {
  it('is not archived while two stores claim to be the primary', async () => {
    let bed = await TierFixture.fresh({ stores: ['main', 'cold', 'third'] })
    await bed.segment()
    await bed.quiesce()
    const key = headKey(bed.tier.owner)
    const original = bed.bucket('main').peek(key) ?? new Uint8Array(0)
    await bed.run(bed.bucket('cold').connect().put(key, original))
    bed = await bed.restarted()
    bed.configure({ stores: ['third'] })
    await bed.segment()
    const [error] = (await bed.round()).values()
    expect(error).toMatchObject({ kind: 'corrupt' })
    expect((error as Error).message).toContain('sim://main and sim://cold')
    expect(bed.bucket('third').keys()).toEqual([])
  })

  it('keeps the records that only the mirror has after a rollback of the primary', async () => {
    const bed = await TierFixture.fresh(two)
    const [main, key] = [bed.bucket('main'), headKey(bed.tier.owner)]
    for (let i = 0; i < 3; i++) await bed.segment()
    await bed.step(6)
    const [old, backup] = [Uint8Array.from(main.peek(key) ?? []), main.keys()]
    await bed.quiesce()
    await bed.run(bed.harness.at(0).dropArchivedBelow(offset(12)))
    await bed.run(main.connect().delete(main.keys().filter((one) => !backup.includes(one))))
    await bed.run(main.connect().put(key, old))
    await bed.dropCachedHead()
    await bed.reopen(2)
    for (let i = 0; i < 3; i++) {
      await bed.round()
      await bed.pass(GRACE_MS)
    }
    expect(segmentsIn(bed.bucket('cold'))).toHaveLength(3)
    expect(await faultsIn(bed, 'cold')).toEqual([])
    expect((await bed.round()).get('cold')).toMatchObject({ kind: 'corrupt' })

    // The remedy that the error names.
    const store = main.connect()
    for (const lost of segmentsIn(bed.bucket('cold')))
      await bed.run(store.put(lost, Uint8Array.from(bed.bucket('cold').peek(lost) ?? [])))
    const recovery = new ManifestRecovery({ ...TOOLS, store }, 0)
    const plan = must(await bed.run(recovery.plan(bed.tier.owner, () => 0)), 'A plan')
    await bed.run(recovery.write(plan, 1000))
    await bed.segment()
    await bed.quiesce()
    expect(await bed.readAll()).toEqual(bed.appended(0, 24))
    expect(segmentsIn(bed.bucket('cold'))).toEqual(segmentsIn(main))
  })

  it('is not archived if only a mirror is configured', async () => {
    const bed = await TierFixture.fresh(two)
    await bed.segment()
    await bed.quiesce()
    const copy = bed.bucket('cold').peek(headKey(bed.tier.owner)) ?? new Uint8Array(0)
    const lone = await TierFixture.fresh()
    await lone.run(lone.bucket().connect().put(headKey(lone.tier.owner), copy))
    await lone.segment()
    const error = await lone.step().catch(asError)
    expect(error).toMatchObject({ kind: 'refused' })
    expect((error as Error).message).toContain('only a copy')
  })

  it('waits for the grace period before emptying the old store', async () => {
    const bed = await TierFixture.fresh({ stores: ['main', 'cold'] })
    await bed.segment()
    await bed.quiesce()
    bed.configure({ stores: ['cold'] })
    while (manifestIn(bed, 'main') !== null) await bed.round()
    expect(segmentsIn(bed.bucket('main')).length).toBe(1)
    await bed.pass(GRACE_MS)
    await bed.round()
    expect(segmentsIn(bed.bucket('main'))).toEqual([])
  })
})
