// Lets one run at a time change a cluster. A run plans once the ledger shows no other, and then
// appends its mark. It has the lock only if that mark is the first record since it has read the
// ledger, so its plan is current.
//
// The holder repeats its mark, and stops for good if it cannot. Others take a silent holder for
// dead only well after that. Each side measures a duration, so no clocks need to agree.
import { randomUUID } from 'node:crypto'
import { OperatingError } from '../../base/errors.ts'
import type { Client } from '../client/client.ts'
import { pause } from '../client/retry.ts'
import {
  endOfLedger,
  openLedger,
  readLedger,
  RUN_PREFIX,
  type Append,
  type Ledger,
} from './ledger.ts'

/** The times of the lock. */
export const LEASE = { pollMs: 250, renewMs: 2000, holdMs: 20_000, silenceMs: 30_000 }

/** Another run has come first, and this one has changed nothing. */
export class StalePlanError extends OperatingError {
  constructor() {
    super('retry', 'The cluster has changed since the plan; run it again')
  }
}

/** Returns the ledger once no run is alive. */
export async function awaitTurn(client: Client, onWait?: () => Promise<void>): Promise<Ledger> {
  let ledger = await readLedger(client)
  if (ledger.runs.length > 0) await onWait?.()
  for (let heardAt = performance.now(); ledger.runs.length > 0;) {
    await pause(LEASE.pollMs, client.stopped)
    if ((await endOfLedger(client)) !== ledger.end) {
      ledger = await readLedger(client)
      heardAt = performance.now()
    } else if (performance.now() - heardAt > LEASE.silenceMs) break
  }
  return ledger
}

/** Runs `work` alone. It must call `demand` before each write. Throws StalePlanError. */
export async function withLock<Result>(
  client: Client,
  { end, runs }: Ledger,
  work: (append: Append, demand: () => void) => Promise<Result>,
): Promise<Result> {
  const append = await openLedger(client)
  const key = RUN_PREFIX + randomUUID()
  let heldUntil = performance.now() + LEASE.holdMs
  const demand = (): void => {
    if (performance.now() > heldUntil)
      throw new OperatingError('refused', 'This run has stalled and lost its lock; run it again')
  }
  const renew = async (): Promise<void> => {
    const sentAt = performance.now()
    demand()
    await append([[key, '{}']])
    demand()
    heldUntil = sentAt + LEASE.holdMs
  }
  let timer: NodeJS.Timeout | undefined
  try {
    if ((await append([[key, '{}']])) !== end) throw new StalePlanError()
    // After a failure, the lock expires.
    timer = setInterval(() => void renew().catch(() => undefined), LEASE.renewMs)
    await append(runs.map((dead) => [dead, null]))
    return await work(append, demand)
  } finally {
    clearInterval(timer)
    // An interrupt may have broken the first writer.
    await append([[key, null]])
      .catch(async () => client.stopped.aborted && (await openLedger(client))([[key, null]]))
      .catch(() => undefined)
  }
}
