// Puts the transactional clients into a simulated run.
import { withinBound } from '../../checks/liveness.ts'
import type { Run } from '../../run.ts'
import { blindClient } from '../route.ts'
import { trackInternalTopic } from '../topics.ts'
import { HTTP_TIMEOUT_MS, followOverHttp, transactOverHttp } from './http.ts'
import type { Surroundings } from './surroundings.ts'
import { TransactionWorkload } from './workload.ts'

/** Starts the clients on all partitions, and waits for their first commit. */
export async function addTransactions(run: Run): Promise<TransactionWorkload> {
  const workload = new TransactionWorkload(stageOf(run))
  workload.start(run.plan.applications)
  await withinBound(run, () =>
    'offset in a transaction' in run.counts ? [] : ['no transaction runs'],
  )
  for (const name of ['__consumer_offsets', '__transaction_state']) trackInternalTopic(run, name)
  if (!run.plan.hasGateway) return workload
  transactOverHttp(run)
  // Tombstones have their identity in a header, which the HTTP reader ignores.
  for (const partition of run.partitions)
    if (partition.topic.plan.hasTombstones !== true) followOverHttp(run, partition)
  return workload
}

function stageOf(run: Run): Surroundings {
  const { cluster, plan, prng, history } = run
  return {
    prng,
    history,
    clock: cluster.clock,
    targets: run.partitions,
    timeoutMsMax: Math.max(2 * plan.sessionMs, plan.hasGateway ? HTTP_TIMEOUT_MS : 0),
    requestMs: 1 + plan.syncMs,
    valueBytes: plan.valueBytes,
    hasClockJumps: plan.faults.includes('clockJump'),
    isEnding: () => run.phase === 'ending',
    newClient: () => blindClient(run),
    think: () => run.think(),
    backOff: (failures) => run.backOff(failures),
    spawn: (name, task) => run.spawn(name, task),
    count: (event) => run.count(event),
    watchEpoch: (broker, { topic, index }) => run.watchEpoch(broker, topic.topicId, index),
  }
}
