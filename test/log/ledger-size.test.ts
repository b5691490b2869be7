// Tests that the ledger's file stays small while one large entry changes again and again.
import { expect, test } from 'vitest'
import { MiB, offset } from '../../src/base/units.ts'
import { LEDGER_PATH } from '../../src/log/ledger/ledger.ts'
import { LogFixture, partition } from './fixture.ts'

test('Ledger.save() rewrites a file that the copies of one seed have filled', async () => {
  const h = await LogFixture.fresh()
  const { ledger } = h.store
  // The seed of 10,000 producers has about this size.
  ledger.update(partition(0), { seed: { base: offset(0), producers: new Uint8Array(2 * MiB) } })
  for (let end = 1; end <= 20; end++) {
    ledger.noteSynced(partition(0), offset(end))
    await h.run(ledger.save())
  }
  const file = await h.run(h.disk.open(LEDGER_PATH, { mode: 'read' }))
  expect(await h.run(file.size())).toBeLessThan(12 * MiB)
})
