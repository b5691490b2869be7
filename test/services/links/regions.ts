// Two simulated clusters, and the requests with which a user links them.
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { linksOf } from '../../../src/cluster/links/state.ts'
import { decodeValues, encodeValues } from '../../../src/cluster/member/forward/plain-data.ts'
import type {
  LinkOptions,
  LinkRequest,
  LinkState,
  LinkStatus,
} from '../../../src/services/links/ports/links.ts'
import type { Problem } from '../../../src/services/links/ports/links.ts'
import { linksRequest, linksResponse } from '../../../src/wire/links.ts'
import type { TopicRef } from '../../broker/requests.ts'
import { succeeded } from '../../simulator/client.ts'
import { SimCluster, formatLine, type SimClusterOptions } from '../../simulator/cluster.ts'
import { KAFKA_PORT } from '../../simulator/kafka-connection.ts'
import { decodeBatches } from '../../simulator/records.ts'
import { until } from '../../support/wait.ts'

/** The Kafka addresses of a cluster. */
export const addressesOf = ({ machines }: SimCluster): string[] =>
  machines.map(({ host }) => `${host}:${KAFKA_PORT}`)

/** Sends a request of the Links API, and repeats it as the command does. */
export function request(cluster: SimCluster, body: unknown): Promise<LinkStatus[]> {
  const { client } = cluster
  return client.retry(async () => {
    const api = { request: linksRequest, response: linksResponse }
    const response = await client.call(client.anyBroker(), api, 0, { body: encodeValues([body]) })
    if (response.errorCode === ErrorCode.OPERATION_NOT_ATTEMPTED)
      throw new OperatingError('retry', 'The link has changed')
    return decodeValues(succeeded(response).body)[0] as LinkStatus[]
  })
}

/** Acts on the link `dr` of a cluster. */
export async function act(
  cluster: SimCluster,
  action: LinkRequest['action'],
  rest: Partial<LinkRequest> = {},
): Promise<LinkStatus> {
  const [status] = await request(cluster, { action, name: 'dr', ...rest })
  return must(status, 'The link exists')
}

/** Waits until the status of `dr` passes a test. */
export const untilStatus = (
  cluster: SimCluster,
  holds: (status: LinkStatus) => boolean,
): Promise<LinkStatus> =>
  until(() => act(cluster, 'status'), holds, { time: cluster, everyMs: 200 })

/** Waits until the cut is from after this call, and the groups and log starts have followed it. */
export async function caughtUp(target: SimCluster): Promise<LinkStatus> {
  const sinceMs = target.nowMs + 1000
  return untilStatus(
    target,
    ({ cutAgeSeconds: age }) => age !== null && target.nowMs - 1000 * age > sinceMs,
  )
}

/** Creates the link `dr`, and waits until it has caught up. */
export async function link(
  target: SimCluster,
  source: SimCluster,
  options: Partial<LinkOptions> = {},
): Promise<LinkStatus> {
  await act(target, 'create', { options: { from: addressesOf(source), ...options } })
  return caughtUp(target)
}

/** Promotes `dr` or fails over, and waits for the end. */
export async function end(target: SimCluster, action: 'promote' | 'failover'): Promise<LinkStatus> {
  const final: LinkState = action === 'promote' ? 'promoted' : 'failed-over'
  await act(target, action)
  return untilStatus(target, ({ state }) => state === final)
}

/** Waits until a topic has stopped, and returns the reason. */
export async function stopped(target: SimCluster, topic: string): Promise<Problem> {
  const find = ({ topics }: LinkStatus) => topics.find(({ name }) => name === topic)?.problem
  return must(
    find(await untilStatus(target, (status) => Boolean(find(status)))),
    'The topic has stopped',
  )
}

/** Waits until `dr` has noticed that its source was replaced, and lets it follow the new one. */
export async function accept(target: SimCluster): Promise<void> {
  await untilStatus(target, ({ problem }) => problem?.kind === 'replaced')
  await act(target, 'resume', { acceptSource: true })
}

/** Reverses `dr` in the former source, and waits until it has caught up. */
export async function reverse(former: SimCluster, source: SimCluster): Promise<LinkStatus> {
  await act(former, 'reverse', { options: { from: addressesOf(source) } })
  return caughtUp(former)
}

/** Makes `dr` treat its source as one of this kind, which it then must meet anew. */
export async function treatAs(target: SimCluster, kind: 'kafka' | 'stratalog'): Promise<void> {
  const { member } = brokerOf(target)
  const own = must(linksOf(member.image()).get('dr'), 'The link exists')
  const link = { ...own, id: 0, proof: undefined, source: { ...own.source, kind } }
  await member.controller.alterLink({ name: 'dr', revision: null, link })
}

/** Any running broker of a cluster. */
export const brokerOf = ({ running }: SimCluster) => must(running[0], 'A broker runs').broker

/** A topic as one cluster has it. */
export const topicIn = (cluster: SimCluster, name: string): TopicRef => ({
  name,
  topicId: brokerOf(cluster).member.image().topicByName(name)?.id ?? `no topic ${name}`,
})

/** The committed records of a partition, as `OFFSET:VALUE`. */
export function committed(cluster: SimCluster, topic: string, partition = 0): Promise<string[]> {
  return cluster.client.retry(async () => {
    const { log } = brokerOf(cluster)
    const { start, end: last } = await log.bounds({ topic, partition })
    const found: string[] = []
    for (let from = start; from < last;) {
      const read = await log.read({ topic, partition }, { from, bytesMax: 1 << 20, waitMs: 0 })
      const records = read.parts.flatMap((part) => decodeBatches(part, from).records)
      found.push(...records.map(({ offset, value }) => `${offset}:${value}`))
      read.release()
      from = read.nextOffset
    }
    return found
  })
}

/** Cuts the network between two clusters, until `heal`. */
export function sever(a: SimCluster, b: SimCluster): void {
  for (const one of a.machines) for (const other of b.machines) a.network.cut(one.host, other.host)
}

/** Runs a scenario on two clusters, and fails if a background task has failed. */
export const regions = (
  options: SimClusterOptions,
  scenario: (east: SimCluster, west: SimCluster) => Promise<void>,
): Promise<void> =>
  SimCluster.run(options, async (east) => {
    const west = await east.region('west')
    await scenario(east, west)
    const [bug] = [east, west].flatMap((cluster) => cluster.logged('background work failed'))
    if (bug !== undefined) throw new Error(formatLine(bug))
  })
