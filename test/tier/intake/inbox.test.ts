// Tests the inbox's result when a put gets no response and may have succeeded.
import { expect, test } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { Inbox } from '../../../src/tier/intake/inbox.ts'
import { INTAKE_PREFIX } from '../../../src/tier/intake/intake-keys.ts'
import { makeBatch } from '../../log/batches.ts'

const lost = new OperatingError('retry', 'The store has not answered')
const denied = new OperatingError('refused', 'Access denied')

/** Puts one request while the first puts fail like this, after or before they took effect. */
async function putWhile(
  failures: readonly OperatingError[],
  isStored: boolean,
): Promise<{ readonly put: Promise<string>; readonly stored: () => Promise<number> }> {
  const store = openMemoryStore()
  const rest = [...failures]
  const failing: ObjectStore = {
    ...store,
    traits: store.traits,
    put: async (...args) => {
      const failure = rest.shift()
      if (failure === undefined) return store.put(...args)
      if (isStored) await store.put(...args)
      throw failure
    },
  }
  const inbox = new Inbox({ store: failing, clock: createClock(), crypto: createCrypto() })
  const bytes = makeBatch({ base: 0, producerId: 1, producerEpoch: 0, sequence: 0, count: 1 })
  const put = inbox.put('0123456789abcdef0123456789abcdef', [{ partition: 0, bytes }])
  const stored = async (): Promise<number> =>
    (await store.list({ prefix: INTAKE_PREFIX, limit: 10 })).objects.length
  return { put, stored }
}

test.each([true, false])(
  'Inbox.put() repeats a put without an answer (stored: %s): there is one object',
  async (isStored) => {
    const { put, stored } = await putWhile([lost], isStored)
    expect(await put).not.toBe('')
    expect(await stored()).toBe(1)
  },
)

test.each([lost, denied])(
  'Inbox.put() says that the outcome is unknown when the repeat fails as well: %s',
  async (second) => {
    const { put, stored } = await putWhile([lost, second], true)
    await expect(put).rejects.toMatchObject({ kind: 'fenced' })
    expect(await stored()).toBe(1)
  },
)

test('Inbox.put() says that nothing was stored when the store refuses at once', async () => {
  const { put } = await putWhile([denied], false)
  await expect(put).rejects.toBe(denied)
})
