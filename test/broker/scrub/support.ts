// Runs scrubs on a simulated cluster through the Kafka API, as `cluster verify` does.
import type { VerifyReplicasResponse } from '../../../src/wire/verify.ts'
import { succeeded } from '../../simulator/client.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { Api } from '../authorization/secured.ts'
import type { TopicRef } from '../requests.ts'

/** Small segments, and no background scrub. */
export const MANUAL = { 'log.segment.bytes': '2000', 'log.scrub.bytes.per.second': '0' }

/** Scrubs one broker and returns the final response. */
export async function scrub(
  cluster: SimCluster,
  id: number,
  topic: string | null = null,
): Promise<VerifyReplicasResponse> {
  for (let scrubId = -1; ;) {
    const request = { scrubId, topic }
    const response = succeeded(await cluster.client.call(id, Api.verifyReplicas, 0, request))
    if (response.isDone) return response
    scrubId = response.scrubId
    await cluster.sleep(10)
  }
}

/** Scrubs all running brokers, and returns their findings and omissions. */
export async function scrubAll(cluster: SimCluster) {
  const responses = await Promise.all(cluster.running.map(({ id }) => scrub(cluster, id)))
  return {
    findings: responses.flatMap(({ findings }) => findings),
    omissions: responses.flatMap(({ omissions }) => omissions),
  }
}

/** The result of `scrubAll` on a healthy cluster. */
export const CLEAN = { findings: [], omissions: [] }

/** The value of the record at `offset`. */
export const valueAt = (offset: number): string => `value-${offset}-`.padEnd(200, 'x')

/** Produces one batch for each offset in `[from, to)`, and lets the followers catch up. */
export async function fill(cluster: SimCluster, topic: TopicRef, to: number, from = 0) {
  for (let at = from; at < to; at++) await cluster.client.produce(topic, [valueAt(at)])
  await cluster.sleep(500)
}
