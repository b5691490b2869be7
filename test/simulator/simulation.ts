// Simulates a whole cluster with clients and faults on one seed.
//
//   warm-up    Every partition must acknowledge records before the first fault.
//   safety     Faults and admin work overlap with the clients.
//   liveness   All faults are undone, except the permanent ones. The cluster must converge.
//   ending     Every client must complete one more operation. The final checks follow.
import { createHash } from 'node:crypto'
import { must } from '../../src/base/assert.ts'
import { asError } from '../../src/base/errors.ts'
import { Prng } from '../../src/base/prng.ts'
import { OFFSETS_TOPIC } from '../../src/cluster/topic-name.ts'
import { Watchdog } from '../../src/replication/watchdog.ts'
import { STATE_LIMITS } from '../../src/services/transactions/broker/coordinator.ts'
import type { Operation } from '../history/history.ts'
import { Violation } from '../support/violation.ts'
import { checkFinalState } from './checks/final.ts'
import { converge, withinBound } from './checks/liveness.ts'
import { Monitor } from './checks/monitor.ts'
import { SimCluster } from './cluster.ts'
import type { SimClusterOptions } from './cluster.ts'
import { Atlas } from './faults/atlas.ts'
import { Faults } from './faults/faults.ts'
import type { LogLine } from './machine.ts'
import { drawPlan, pick, profileOf } from './plan.ts'
import type { Plan, Profile } from './plan.ts'
import { Run } from './run.ts'
import { addBroker, administer } from './workload/admin.ts'
import { GroupMember } from './workload/group-member.ts'
import { HttpClient } from './workload/http-client.ts'
import { addWideTopic } from './workload/sweeper.ts'
import { addTopic, trackInternalTopic } from './workload/topics.ts'
import { addTransactions } from './workload/transactions/simulated.ts'

/** The result of one seed. */
export interface Report {
  /** The failure, followed by the command that replays it. Null if all checks passed. */
  readonly violation: string | null
  /** A hash of the history, the times of all log lines and the number of events. */
  readonly trace: string
  readonly simulatedMs: number
  readonly operations: readonly Operation[]
  readonly logs: readonly LogLine[]
  readonly counts: Readonly<Record<string, number>>
}

/** Runs one seed. Only one simulation may run in a process at a time. */
export async function simulate(seed: number, profile: Profile = profileOf(seed)): Promise<Report> {
  const prng = new Prng(seed)
  const plan = drawPlan(prng, profile)
  let run: Run | undefined
  let monitor: Monitor | undefined
  const onRejection = (error: unknown): void =>
    run?.fail(new Violation(`INV-83: unhandled ${String(asError(error).stack)}`))
  const options: SimClusterOptions = {
    ...clusterOptions(prng, plan),
    // In a third of the seeds, logs commit to their segments always or now and then.
    ...(seed % 3 === 2 && { largeCommitBytes: seed % 2 === 0 ? 16 : 400 }),
    onLog: (line) => monitor?.onLog(line),
    onStarted: (machine) => {
      monitor?.onStarted(machine)
      run?.packs?.onStarted(machine)
    },
  }
  let violation: string | null = null
  process.on('unhandledRejection', onRejection)
  // The watchdog would hide a protocol that stalls, so half of the seeds must do without it.
  const enableWatchdog = new Prng(seed + 1).chance(0.5) ? disableWatchdog() : null
  const { epochMax } = STATE_LIMITS
  Object.assign(STATE_LIMITS, { epochMax: plan.epochMax })
  try {
    await SimCluster.run(options, (cluster) => {
      run = new Run(cluster, plan)
      run.packs?.start()
      const atlas = new Atlas(run)
      monitor = new Monitor(run, atlas)
      for (const machine of cluster.machines) monitor.onStarted(machine)
      return runPhases(run, new Faults(run, atlas), monitor)
    })
  } catch (error) {
    const cause = error instanceof Violation ? error.message : String(asError(error).stack)
    const damage = run?.lastDamage === undefined ? '' : `\nLast damage: ${run.lastDamage}`
    const replay = `SIM_LOG=1 node test/simulator/replay.ts ${seed} ${profile}`
    violation = `${cause}${damage}\nReplay: ${replay}`
  }
  enableWatchdog?.()
  Object.assign(STATE_LIMITS, { epochMax })
  // The runtime reports rejections between turns of its event loop.
  await new Promise((resolve) => setImmediate(resolve))
  process.off('unhandledRejection', onRejection)
  if (run === undefined)
    return { violation, trace: '', simulatedMs: 0, logs: [], operations: [], counts: {} }
  const counts = { ...run.counts, events: run.cluster.scheduler.scheduled }
  return {
    violation,
    trace: traceOf(run),
    simulatedMs: run.cluster.nowMs,
    logs: run.cluster.logs,
    operations: run.history.operations,
    counts,
  }
}

/** Returns the function that enables it again. */
function disableWatchdog(): () => void {
  const { prototype } = Watchdog
  const tick = must(Object.getOwnPropertyDescriptor(prototype, 'tick'), 'A watchdog ticks')
  prototype.tick = () => undefined
  return () => void Object.defineProperty(prototype, 'tick', tick)
}

function clusterOptions(prng: Prng, plan: Plan): SimClusterOptions {
  const { brokers, racks, hosts, syncMs, diskless } = plan
  return {
    seed: prng.uint32(),
    brokers,
    settings: (id) => ({
      ...plan.settings,
      ...(racks > 0 && { 'broker.rack': `rack-${id % racks}` }),
      ...(hosts > 0 && { 'host.label': `host-${id % hosts}` }),
    }),
    disk: {
      latencies: { transferMs: [0.01, 0.2], syncMs: [0.1, syncMs], entriesMs: [0.05, 0.5] },
      direct: prng.chance(0.5),
      garbage: prng.chance(0.3),
    },
    network: {
      latencyMs: [0.02, pick(prng, [0.2, 0.5, 3])],
      chunking: pick(prng, [0, 0, 0.1]),
      windowBytes: pick(prng, [4096, 262_144]),
    },
    bucket: {
      listLagMs: pick(prng, [0, 2000]),
      hangMs: 10_000,
      ...(diskless && { requestMs: [diskless.storeMs / 8, diskless.storeMs] }),
    },
  }
}

async function runPhases(run: Run, faults: Faults, monitor: Monitor): Promise<void> {
  await warmUp(run)
  const transactions = run.plan.applications > 0 ? await addTransactions(run) : null
  run.phase = 'safety'
  while (run.cluster.machines.length < 3) addBroker(run)
  run.spawn('admin', administer(run))
  await faults.inject()

  run.phase = 'liveness'
  run.note('liveness')
  await converge(run, monitor)
  await withinBound(run, () => (run.tasks.has('admin') ? ['an admin request hangs'] : []))
  await converge(run, monitor)
  for (const { topic, name } of run.partitions) {
    if (topic.plan.mode === 'available')
      run.history.invoke('checker', name, { kind: 'declared-loss', reusesOffsets: true })
    if (topic.plan.isUnclean === true && topic.isBeyondAtlas)
      run.history.invoke('checker', name, { kind: 'declared-loss' })
  }
  transactions?.declareCalm()

  run.phase = 'ending'
  await run.burst()
  await withinBound(run, () => [...run.tasks].map((name) => `${name} does not finish`))
  await transactions?.settle()
  await converge(run, monitor)
  await checkFinalState(run, transactions)
}

async function warmUp(run: Run): Promise<void> {
  const { plan, cluster } = run
  run.note('plan', { ...plan })
  await withinBound(run, () =>
    cluster.machines
      .filter(({ id }) => !run.image.isLive(id))
      .map(({ id }) => `broker ${id} is fenced`),
  )
  for (const [i, topic] of plan.topics.entries()) await addTopic(run, `t${i}`, topic)
  const first = must(run.partitions[0], 'A plan has a topic')
  if (plan.widePartitions > 0) await addWideTopic(run, first.topic.plan, plan.widePartitions)
  if (plan.hasGateway && plan.applications === 0) new HttpClient(run, first).start()
  if (plan.hasGroup) {
    await cluster.client.retry(() => cluster.client.coordinatorOf('any'))
    trackInternalTopic(run, OFFSETS_TOPIC)
    new GroupMember(run, first).start()
  }
  await withinBound(run, () =>
    run.partitions
      .filter((one) => one.acknowledgedEnd === 0)
      .map(({ name }) => `${name} is not writable`),
  )
}

function traceOf({ cluster, history }: Run): string {
  const lines = cluster.logs.map(({ atMs, host, event }) => [atMs, host, event])
  const trace = JSON.stringify([history.operations, lines, cluster.scheduler.scheduled])
  return createHash('sha256').update(trace).digest('hex').slice(0, 16)
}
