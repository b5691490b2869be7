// Serves the operations that other brokers forward for their gateways. Handlers use only this
// broker's partitions and groups, so a request cannot circle between brokers whose images differ.
import { concatBytes } from '../../base/bytes.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type { Peers } from '../../peer/peers.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Place } from '../../ports/upstream.ts'
import type { BrokerUpstream } from './broker-upstream.ts'
import * as methods from './forwarded-methods.ts'
import type { FreshImage } from './fresh-image.ts'
import type { Target } from './router.ts'

/** Dependencies of the handlers. */
export interface ForwardedDeps {
  readonly peers: Pick<Peers, 'handle'>
  readonly local: BrokerUpstream
  readonly fresh: FreshImage
  readonly clock: Clock
  image(): ClusterImage
}

/** Registers the handlers. */
export function serveForwarded({ peers, local, fresh, clock, image }: ForwardedDeps): void {
  const placeOf = ({ topicId, partition }: Target): Place => {
    const topic = image().topicById(topicId)
    if (topic?.partitions.has(partition) === true) return { topic: topic.name, partition }
    // Either image may be the older one. The origin retries until they agree.
    const text = 'The leader does not know the partition yet: retry'
    throw new KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, text)
  }
  peers.handle(methods.APPEND, (request, _, signal) =>
    local.append(placeOf(request), request.batch, { signal, isChecked: true }),
  )
  peers.handle(methods.READ, async (request, _, signal) => {
    const call = { signal, deadlineMs: clock.monotonicMs() + request.leftMs }
    const { parts, release, ...offsets } = await local.read(placeOf(request), request, call)
    const batches = concatBytes(parts)
    release()
    return { ...offsets, batches }
  })
  peers.handle(methods.BOUNDS, (request, _, signal) => local.bounds(placeOf(request), { signal }))
  peers.handle(methods.OFFSET_AT, async (request, _, signal) => {
    const call = { signal, deadlineMs: clock.monotonicMs() + request.leftMs }
    return { offset: await local.offsetAt(placeOf(request), request.timestampMs, call) }
  })
  peers.handle(methods.GROUP_OFFSETS, async ({ group, topic }, _, signal) => ({
    offsets: await fresh.confirm(() => local.groups.offsets(group, topic, signal)),
  }))
  peers.handle(methods.COMMIT_OFFSETS, async ({ group, offsets }, _, signal) => {
    await fresh.confirm(() => local.groups.commit(group, offsets, signal))
    return {}
  })
}
