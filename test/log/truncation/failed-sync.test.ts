// A sync that nobody waits for may fail while a truncation replaces its segment. The successor's
// handle would not learn of the lost bytes, so the store must fail.
import { expect, onTestFinished, test, vi } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { GiB, MiB, offset } from '../../../src/base/units.ts'
import { SimFile } from '../../sim/disk-file.ts'
import { LogFixture, TINY } from '../fixture.ts'

const options = {
  ...TINY,
  cacheBytes: 32 * MiB,
  largeCommitBytes: GiB,
  journal: { fileBytes: 16 * MiB, filesTarget: 2, filesMax: 4 },
}

test.each([
  { truncates: false, fails: true },
  { truncates: true, fails: false },
  { truncates: true, fails: true },
])('An early sync loses nothing (truncates: $truncates, fails: $fails)', async (shape) => {
  const h = await LogFixture.fresh({ settings: [{ segmentBytes: 64 * MiB }], options })
  const model = must(h.models[0], 'model')
  const sync = vi.spyOn(SimFile.prototype, 'sync')
  onTestFinished(() => sync.mockRestore())
  const delay = h.disk.delay.bind(h.disk)
  const slow = { hasBegun: false }
  h.disk.delay = (kind) => {
    const file = sync.mock.contexts.at(-1) as SimFile | undefined
    // The first checkpoint is over by then, and the second is far.
    const isEarly = kind === 'syncMs' && model.end > 10
    if (!isEarly || slow.hasBegun || file?.path.endsWith('.seg') !== true) return delay(kind)
    slow.hasBegun = true
    if (shape.fails) h.disk.faults.failNth('sync', 1, 'EIO', '.seg')
    return new Promise((resolve) => void h.scheduler.schedule(200, () => resolve()))
  }
  while (!slow.hasBegun) {
    h.append(0, { size: 500_000 })
    await h.scheduler.advance(10)
  }
  expect(model.acked).toBe(model.end)
  expect(h.store.journal.full.filter(({ at }) => at > 8 * MiB)).toEqual([])
  if (shape.truncates) {
    model.cutTo(model.end - 1)
    await h.run(Promise.allSettled([h.at(0).truncate(offset(model.end), 0)]))
  }
  await h.scheduler.advance(300)
  expect(h.failures).toHaveLength(shape.fails ? 1 : 0)

  await Promise.allSettled([h.close()])
  h.clock.kill()
  const [image] = h.disk.crashImages(1)
  const disk = must(image, 'image')
  await (await LogFixture.open({ scheduler: h.scheduler, disk }, h.models, options)).verify(0)
})

test.each([false, true])('A truncation syncs a buffered file (fails: %s)', async (fails) => {
  const settings = [{ segmentBytes: 64 * MiB }]
  const h = await LogFixture.fresh({ settings, options, disk: { direct: false } })
  const model = must(h.models[0], 'model')
  for (let count = 0; count < 4; count++) h.append(0, { size: 500_000 })
  await h.scheduler.advance(10)
  const { bytes } = h.at(0).active
  await h.run(bytes.flush())
  h.append(0, { size: 100 })
  expect(bytes.synced).toBeLessThan(bytes.flushed)
  if (fails) h.disk.faults.failNth('sync', 1, 'EIO', '.seg')
  const sync = vi.spyOn(SimFile.prototype, 'sync')
  onTestFinished(() => sync.mockRestore())
  await h.run(Promise.allSettled([h.at(0).truncate(offset(model.end - 1), 0)]))
  expect((sync.mock.contexts as SimFile[]).map(({ path }) => path)).toContain(bytes.path)
  expect(h.failures).toHaveLength(fails ? 1 : 0)
})
