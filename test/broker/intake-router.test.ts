// The drain tells of a duplicate that it cannot compare with its original. Its receipt is
// `committed` like any other, so only the log can.
import { expect, it } from 'vitest'
import { IntakeRouter, type IntakeRouterDeps } from '../../src/broker/tier/intake-router.ts'
import { createClock } from '../../src/platform/clock.ts'
import { createCompression } from '../../src/platform/compression.ts'
import { NAMED_PRODUCER_ID_MIN } from '../../src/record/named-producers.ts'
import { build } from '../record/support.ts'

const sender = { producerId: NAMED_PRODUCER_ID_MIN, producerEpoch: 0, baseSequence: 0 }
const bytes = build([{ timestampMs: 1, key: null, value: null }], sender)

/** Drains a duplicate of offset 0 twice, and returns the warnings. */
async function warningsWith(parts: readonly Uint8Array[]): Promise<string[]> {
  const warnings: string[] = []
  const image = { isAlone: true, topicById: () => ({ name: 'orders' }) }
  const router = new IntakeRouter({
    clock: createClock(),
    compression: createCompression(),
    telemetry: { log: (_: string, event: string) => void warnings.push(event) },
    member: { isClustered: false, image: () => image },
    merger: { drain: (_id: string, _batch: Uint8Array, append: () => unknown) => append() },
    log: {
      appendHere: () => Promise.resolve({ baseOffset: 0, endOffset: 1, isDuplicate: true }),
      read: () => Promise.resolve({ parts, release: () => undefined }),
    },
  } as unknown as IntakeRouterDeps)
  const batch = { topicId: 'id', partition: 0, bytes, needsProducer: false }
  await router.append(batch)
  await router.append(batch)
  return warnings
}

it('IntakeRouter.append() warns once of a duplicate whose original is gone', async () => {
  expect(await warningsWith([bytes])).toEqual([])
  expect(await warningsWith([])).toEqual(['a batch is dropped as a duplicate without a comparison'])
})
