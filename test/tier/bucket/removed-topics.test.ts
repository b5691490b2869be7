import { expect, it } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { RemovedTopics } from '../../../src/tier/bucket/removed-topics.ts'
import { goneKey, topicPrefix } from '../../../src/tier/keys.ts'
import { Scheduler, SimClock } from '../../sim/clock.ts'
import { wrapped } from '../../support/stores.ts'

const TOPIC = '0b9b4f5e-6f5c-4c5e-9d7a-2f4e1a6b8c0d'

it('RemovedTopics logs denied deletes once and resumes when they are allowed', async () => {
  const scheduler = new Scheduler()
  const store = openMemoryStore()
  const segment = `${topicPrefix(TOPIC)}0/seg/a`
  await store.put(segment, new Uint8Array(1))
  let allowed = false
  let attempts = 0
  const said: string[] = []
  const removed = new RemovedTopics(
    {
      store: {
        ...wrapped(store),
        delete: async (keys, call) => {
          attempts++
          if (!allowed)
            throw new OperatingError('refused', `Cannot delete ${keys.join()}: grant it`)
          await store.delete(keys, call)
        },
      },
      clock: new SimClock(scheduler),
      telemetry: { log: (level, event) => void said.push(`${level} ${event}`) },
      background: () => undefined,
      isOurs: () => Promise.resolve(true),
    },
    1_000,
  )
  removed.add(TOPIC)
  removed.start(100)
  await scheduler.advance(3_600_000)
  expect(said).toEqual(['warn cannot remove archives of deleted topics'])
  // Ten rounds until the pauses are a minute long, then one a minute.
  expect(attempts).toBeGreaterThan(60)
  expect(attempts).toBeLessThan(80)
  expect(await store.head(goneKey(TOPIC))).not.toBeNull()

  allowed = true
  await scheduler.advance(180_000)
  expect(said.slice(1)).toEqual(['info removal of deleted topics resumed'])
  expect(removed.size).toBe(0)
  expect(await store.head(segment)).toBeNull()
  expect(await store.head(goneKey(TOPIC))).toBeNull()
  await removed.close()
})

it('RemovedTopics serves a known archive before many topics that may have one', async () => {
  const scheduler = new Scheduler()
  const store = openMemoryStore()
  const suspects = Array.from({ length: 1000 }, (_, at) => `${TOPIC.slice(0, -4)}${1000 + at}`)
  const [known, last] = [TOPIC, suspects.at(-1) ?? ''].map((id) => `${topicPrefix(id)}0/seg/a`)
  for (const key of [known, last]) await store.put(key ?? '', new Uint8Array(1))
  const keys = async (): Promise<string[]> =>
    (await store.list({ prefix: '', limit: 10 })).objects.map(({ key }) => key)
  const removed = new RemovedTopics(
    {
      store,
      clock: new SimClock(scheduler),
      telemetry: { log: () => undefined },
      background: () => undefined,
      isOurs: () => Promise.resolve(true),
    },
    1_000,
  )
  for (const id of suspects) removed.suspect(id)
  removed.add(TOPIC)
  removed.start(100)
  await scheduler.advance(150)
  expect(await keys()).toEqual([last, goneKey(TOPIC)])
  await scheduler.advance(10_000)
  expect(await keys()).toEqual([])
  await removed.close()
})
