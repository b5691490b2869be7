// Batches the requests of this broker's leaders to the controller. One call of each kind is in
// flight, and the next carries everything that was requested meanwhile, at most one item per
// partition. Failures are only traced: leaders repeat their requests and report when they make no
// progress.
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type { EpochChange, EpochReference } from '../../cluster/decide/epochs.ts'
import type { BrokerIdentity } from '../../cluster/decision.ts'
import { partitionDirectory } from '../../log/store/log-host.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { EpochRequests } from '../../replication/host.ts'

interface Ports {
  readonly clock: Clock
  readonly telemetry: Pick<Telemetry, 'log'>
}

/** Creates the batching requests of one broker. */
export function epochRequests(
  ports: Ports,
  member: { readonly controller: ControllerApi; readonly identity: BrokerIdentity },
): EpochRequests {
  const settle = batched<EpochReference>(ports, (items) =>
    member.controller.settleEpochs(member.identity, items),
  )
  const change = batched<EpochChange>(ports, (items) =>
    member.controller.changeEpochs(member.identity, items),
  )
  return {
    settle: ({ topicId, index }, epoch) => settle({ topicId, index, epoch }),
    change: ({ topicId, index }, epoch, wanted) => change({ topicId, index, epoch, ...wanted }),
  }
}

function batched<Item extends EpochReference>(
  { clock, telemetry }: Ports,
  call: (items: readonly Item[]) => Promise<unknown>,
): (item: Item) => void {
  const queued = new Map<string, Item>()
  let isRunning = false
  const run = async (): Promise<void> => {
    while (queued.size > 0) {
      const items = [...queued.values()]
      queued.clear()
      await call(items).catch((error: unknown) => {
        telemetry.log('debug', 'epoch request failed', { error: String(error) })
      })
    }
    isRunning = false
  }
  return (item) => {
    queued.set(partitionDirectory(item), item)
    if (isRunning) return
    isRunning = true
    clock.turn(() => void run())
  }
}
