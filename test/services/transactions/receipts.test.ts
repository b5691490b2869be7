// The memory of HTTP idempotency keys: its bound, and what a new leader reads back from the log.
import { expect, test } from 'vitest'
import { buildBatch } from '../../../src/record/builder.ts'
import type { TransactionDeps } from '../../../src/services/transactions/broker/context.ts'
import {
  Receipts,
  recordOf,
  type Receipt,
} from '../../../src/services/transactions/broker/http/receipts.ts'
import { TOOLS } from '../../simulator/records.ts'
import { world } from './producer.ts'

/** About 64 KiB, so that memory holds some 64 of them. */
const receiptOf = (n: number): Receipt => ({
  digest: `${n}`,
  ranges: [{ topic: 't'.repeat(65_500), partition: 0, baseOffset: n, endOffset: n + 1 }],
})

test(
  'the oldest receipts are evicted, and a new leader keeps the same ones',
  world({ brokers: 1 }, async ({ topic }, cluster) => {
    const { log, member } = cluster.machine(1).broker
    const deps = { log, member, ports: TOOLS } as unknown as TransactionDeps
    const target = { topicId: topic.topicId, partition: 0 }
    const first = new Receipts(deps, target)
    expect(await first.find('0')).toBeNull()
    const all = Array.from({ length: 100 }, (_, n) => n)
    for (const n of all) {
      await log.append(target, buildBatch([recordOf(`${n}`, receiptOf(n), 1000)], {}, TOOLS))
      // The last commit got no response.
      if (n < 99) first.add(`${n}`, receiptOf(n))
      else first.doubt(n)
    }
    for (const receipts of [first, new Receipts(deps, target)]) {
      expect(await receipts.find('unused')).toBeNull()
      const found = await Promise.all(all.map((n) => receipts.find(`${n}`)))
      const oldest = found.findIndex((receipt) => receipt !== null)
      expect(oldest).toBeGreaterThanOrEqual(36)
      expect(oldest).toBeLessThanOrEqual(38)
      expect(found.slice(oldest)).toEqual(all.slice(oldest).map(receiptOf))
    }
  }),
)
