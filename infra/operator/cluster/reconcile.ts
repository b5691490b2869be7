// One pass over a cluster: observe, let decide.ts choose, take that one step, and report.
import { must } from '../../../src/base/assert.ts'
import { isPaused } from '../../../src/manage/apply/resource.ts'
import { unregisterBroker } from '../../../src/manage/client/apis.ts'
import type { Client } from '../../../src/manage/client/client.ts'
import { requestAction } from '../../../src/manage/client/admin/cluster.ts'
import { check } from '../../../src/manage/client/retry.ts'
import { ClusterAction } from '../../../src/wire/cluster-admin.ts'
import { bytesOf, isBrief, type Kube } from '../kube.ts'
import type { Pass } from '../loops.ts'
import { missingText } from '../resources/missing.ts'
import { failure, report, type Verdict } from '../status.ts'
import { holdLevel, observeHealth, raiseLevel } from './brokers.ts'
import { advanceCa } from './ca.ts'
import { demandClaims, hasPast, keepCustody, release } from './custody.ts'
import { decide, type Observed, type Shape, type Step } from './decide.ts'
import { ensureKeys } from './keys.ts'
import { observeMembers, type Placed } from './members.ts'
import {
  areGatewaysRolling,
  checkContinuity,
  listObjects,
  Objects,
  setOf,
  shapeOf,
  type Live,
  type Write,
} from './objects.ts'
import { Session } from './session.ts'
import { BROKERS_MIN, countOf, hostOf, STRATALOG, type Context, type Stratalog } from './spec.ts'

/** The wait after a pass, by the reason of its verdict. */
const WAIT_MS: Readonly<Record<string, number>> = { Working: 200, Waiting: 2000 }
const IDLE_MS = 10_000

const waiting = (why: string): Verdict => ({ reason: 'Waiting', message: `Waiting: ${why}` })

/** The ports and facts of a step. */
interface Hands {
  readonly kube: Kube
  readonly cluster: Stratalog
  readonly members: readonly Placed[]
  readonly apply: (shape: Shape) => Promise<void>
  readonly admin: <Result>(work: (client: Client) => Promise<Result>) => Promise<Result>
}

/** An eviction shares the budget with node drains. The budget may refuse it for an unready pod. */
async function restart(kube: Kube, member: Placed): Promise<void> {
  const pod = must(member.pod, 'Only a pod is restarted')
  if (member.state !== 'ready') return kube.delete(pod)
  const { name, uid } = pod.metadata
  await kube.api.request('POST', `${kube.path(pod, name)}/eviction`, {
    apiVersion: 'policy/v1',
    kind: 'Eviction',
    metadata: { name },
    deleteOptions: { preconditions: { uid } },
  })
}

/** Takes a step, and describes it. */
export async function take(
  step: Step,
  { kube, cluster, members, apply, admin }: Hands,
): Promise<string> {
  const id = 'id' in step ? step.id : -1
  const member = members.find((one) => one.id === id)
  const act = (action: number) => admin((client) => requestAction(client, { action, brokerId: id }))
  switch (step.do) {
    case 'apply':
      await apply(step.shape)
      return `Applied the objects for ${step.shape.pods} brokers`
    case 'record':
      return `The data belongs on ${step.spread} brokers`
    case 'rebalance': {
      const { moves } = await act(ClusterAction.REBALANCE)
      return `Moving ${moves.length} partitions to use ${step.spread} brokers`
    }
    case 'hold-level':
      await admin(holdLevel)
      return `The feature level stays at ${step.level} until spec.featureLevel raises it`
    case 'raise-level':
      await admin((client) => raiseLevel(client, step.level))
      return `Raised the feature level to ${step.level}`
    case 'restart':
      await restart(kube, must(member, 'The member exists'))
      return `Restarting broker ${id}`
    case 'drain':
      await act(ClusterAction.DRAIN)
      return `Draining broker ${id}`
    case 'undrain':
      await act(ClusterAction.UNDRAIN)
      return `Broker ${id} is in service again`
    case 'remove': {
      const response = await admin((client) => client.callAny(unregisterBroker, { brokerId: id }))
      check(response.errorCode, `Cannot remove broker ${id}`, response.errorMessage)
      return `Removed broker ${id}`
    }
    case 'delete-volume':
      await kube.delete(must(member?.claim, 'The claim exists'))
      return `Deleted the volume claim of broker ${id}`
    case 'grow-volume': {
      const storage = cluster.spec.brokers?.storage?.size
      const spec = { resources: { requests: { storage } } }
      await kube.patch(must(member?.claim, 'The claim exists'), { spec })
      return `Growing the volume of broker ${id} to ${storage}`
    }
  }
}

function verdictOf(error: unknown): Verdict {
  return isBrief(error) ? waiting(error.message) : failure(error)
}

/** Runs the writes that are not vital. One that fails, or that a controller undoes, stops none. */
async function writeRest(writes: readonly Write[]): Promise<Verdict | null> {
  const errors: unknown[] = []
  for (const { run } of writes) await run().catch((error: unknown) => errors.push(error))
  if (errors.length > 0) return verdictOf(errors[0])
  return writes.length > 0 ? { reason: 'Working', message: 'Applied the other objects' } : null
}

/** Judges a cluster that needs no step. Ready pods alone do not make it healthy. */
export function restingVerdict(
  cluster: Stratalog,
  live: Live,
  members: Placed[],
  health: Observed['health'],
): Verdict {
  const problem = typeof health === 'string' ? health : health.problem
  if (problem !== undefined) return { reason: 'Unhealthy', message: problem }
  if (areGatewaysRolling(live, cluster)) return waiting('a gateway is not ready')
  const size = cluster.spec.brokers?.storage?.size
  const requests = members.map(({ claim }) => bytesOf(claim?.spec.resources.requests.storage))
  const brokers = typeof health === 'string' ? [] : [...health.brokers.values()]
  const risk = brokers.find(({ stopRisk }) => stopRisk !== null)?.stopRisk
  const notes = [
    'All brokers are up to date',
    size && Math.max(...requests) > bytesOf(size) && `volumes cannot shrink to ${size}`,
    risk && `node drains wait: ${risk}`,
    missingText(cluster),
  ]
  return { reason: 'Ready', message: notes.filter(Boolean).join('; ') }
}

/** Returns the pass for one cluster. */
export function clusterPass(context: Context, name: string): Pass {
  const { kube } = context
  const objects = new Objects(context)
  const session = new Session()
  const hostOfPod = (id: number): string => hostOf(context, `${name}-${id}.${name}`)

  /** Adds to `status` what it learns. */
  async function advance(
    cluster: Stratalog,
    status: Record<string, string | number>,
  ): Promise<Verdict> {
    const { featureLevel, restore, allowDowntime = false } = cluster.spec
    const count = countOf(cluster)
    const live = await listObjects(context, cluster)
    const set = setOf(live, cluster)
    const members = await observeMembers(kube, cluster, set)
    status['brokers'] = `${members.filter(({ state }) => state === 'ready').length}/${count}`
    await keepCustody(context, cluster, set, members)
    if (isPaused(cluster.metadata)) return { reason: 'Paused', message: 'It is paused' }
    if (count < BROKERS_MIN) throw new Error(`Set spec.brokers.count to ${BROKERS_MIN} or more`)
    checkContinuity(live, cluster)
    const isNew = live.size + members.length === 0 && !hasPast(cluster)
    const keys = await ensureKeys(context, cluster, isNew)
    if (set === undefined) await demandClaims(kube, cluster, members)
    status['certificateExpires'] = keys.expires

    const writes = (shape: Shape) => objects.writes(cluster, live, shape, keys.checksum)
    const apply: Hands['apply'] = async (shape) => {
      for (const { isVital, run } of await writes(shape)) if (isVital) await run()
    }
    const admin: Hands['admin'] = (work) =>
      session.use(context, cluster, ({ client }) => {
        context.demandLead()
        return work(client)
      })
    const shape = shapeOf(live, cluster)
    const due = shape === null ? null : await writes(shape)
    const isApplied = due !== null && !due.some(({ isVital }) => isVital)
    // After `kubectl scale`, the missing brokers come back and still need their Services.
    const rest = isApplied && (shape?.pods ?? 0) >= count ? await writeRest(due) : null
    const observed: Observed = {
      shape,
      members,
      isApplied,
      isSeen: set?.status?.observedGeneration === set?.metadata.generation,
      // A restore leaves one broker as the leader of all partitions.
      spread: (cluster.status?.['spread'] as number | undefined) ?? (restore ? 1 : null),
      health: await admin((client) =>
        observeHealth(client, allowDowntime, members, hostOfPod),
      ).catch((error: unknown) => failure(error).message),
    }
    if (typeof observed.health !== 'string') status['featureLevel'] = observed.health.level

    const decision = decide({ count, featureLevel }, observed)
    if (decision === null) {
      const verdict = rest ?? (await advanceCa(context, cluster, live, status))
      return verdict ?? restingVerdict(cluster, live, members, observed.health)
    }
    if (typeof decision === 'string') return waiting(decision)
    const message = await take(decision, { kube, cluster, members, apply, admin })
    if ('spread' in decision) status['spread'] = decision.spread
    return { reason: 'Working', message }
  }

  return async () => {
    const cluster = await kube.get<Stratalog>(STRATALOG, name)
    if (cluster === null || cluster.metadata.deletionTimestamp !== undefined) {
      session.close()
      if (cluster !== null) await release(context, cluster)
      return null
    }
    const status = { bootstrap: `${hostOf(context, name)}:9092` }
    const verdict = await advance(cluster, status).catch(verdictOf)
    await report(kube, cluster, verdict, status)
    return WAIT_MS[verdict.reason] ?? IDLE_MS
  }
}
