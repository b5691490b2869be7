// A test client for a cluster. It repeats a request on one broker after another until it reaches
// the leader or coordinator, so each request must name only one partition or group.
import { setTimeout as pause } from 'node:timers/promises'
import { must } from '../../../src/base/assert.ts'
import type { Caller, Client } from '../../broker/fixture.ts'
import { RETRIABLE } from '../../simulator/client.ts'

const RETRY_FOR_MS = 60_000

const isRetriable = (value: unknown): boolean =>
  typeof value === 'object' &&
  value !== null &&
  !ArrayBuffer.isView(value) &&
  Object.entries(value).some(([key, field]) =>
    key === 'errorCode' ? RETRIABLE.has(field) : isRetriable(field),
  )

/** Returns a caller that uses the given connections in turn. */
export const routed = (clients: readonly Client[]): Caller => ({
  async call(...request) {
    const deadlineMs = performance.now() + RETRY_FOR_MS
    for (let turn = 0; ; turn++) {
      const response = await must(clients[turn % clients.length], 'client').call(...request)
      if (!isRetriable(response) || performance.now() > deadlineMs) return response
      if (turn >= clients.length) await pause(20)
    }
  },
})
