// Controller decisions that take a broker out of service: drain, replace and remove. Draining sets
// a flag, and the reconciler then moves leaderships and replicas away. A broker can be removed only
// after it has stopped and no partition depends on it.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { retiredStampRecords, type Decision } from '../decision.ts'
import type { BrokerImage, ClusterImage } from '../image.ts'
import { holdersOf } from '../image.ts'
import { isEligible } from '../placement/placer.ts'
import type { MetadataRecord } from '../records.ts'
import type { Move, Planned } from './moves/assignments.ts'
import { decideMoves, successorOf } from './moves/assignments.ts'

const registered = (image: ClusterImage, id: number): BrokerImage => {
  const broker = image.broker(id)
  if (broker !== undefined) return broker
  const ids = image.brokers().map((other) => other.id)
  const text = `Broker ${id} is not registered; the brokers are ${ids.join(', ')}`
  throw new KafkaError(ErrorCode.BROKER_ID_NOT_REGISTERED, text)
}

const invalid = (message: string): KafkaError => new KafkaError(ErrorCode.INVALID_REQUEST, message)

/** Starts or stops draining a broker. Idempotent. */
export const drainBroker = (image: ClusterImage, id: number, draining: boolean): Decision<null> => {
  if (registered(image, id).draining === draining) return { entries: [], result: null }
  if (draining && !image.brokers().some((other) => other.id !== id && isEligible(other))) {
    throw invalid(`Cannot drain broker ${id}: no other broker can take over; add or undrain one`)
  }
  return { entries: [[{ kind: 'drain', id, draining }]], result: null }
}

/**
 * Drains broker `from` and assigns its replicas to broker `to`. The reconciler finds another broker
 * for the partitions that `to` already holds.
 */
export const replaceBroker = (
  image: ClusterImage,
  { from, to }: { readonly from: number; readonly to: number },
): Decision<readonly Move[]> => {
  if (from === to || !isEligible(registered(image, to))) {
    throw invalid(
      `Cannot replace broker ${from} with ${to}: name another broker that is live and not draining`,
    )
  }
  const drain = drainBroker(image, from, true)
  const plans: Planned[] = []
  image.forEachPartition((partition, topic) => {
    if (!partition.replicas.includes(from) || partition.replicas.includes(to)) return
    plans.push({
      topic,
      partition,
      replicas: partition.replicas.map((id) => (id === from ? to : id)),
    })
  })
  const { entries, result } = decideMoves(plans, (plan) => successorOf(image, plan))
  return { entries: [...entries, ...drain.entries], result }
}

/** Unregisters a stopped broker that holds no replicas, and deletes its dynamic settings. */
export const removeBroker = (image: ClusterImage, id: number): Decision<null> => {
  const { fenced, epoch } = registered(image, id)
  let held = 0
  image.forEachPartition((partition) => {
    if (holdersOf(partition).includes(id)) held += 1
  })
  if (held > 0) {
    throw invalid(
      `Cannot remove broker ${id}: it holds ${held} replica(s); ` +
        `move them with: stratalog cluster drain ${id} --wait`,
    )
  }
  if (!fenced) throw invalid(`Cannot remove broker ${id}: it is running; stop it first`)
  const ownerId = String(id)
  const records: MetadataRecord[] = [
    { kind: 'removeBroker', id },
    ...retiredStampRecords(image, epoch),
  ]
  for (const name of image.brokerConfigs(ownerId).keys()) {
    records.push({ kind: 'config', owner: 'broker', ownerId, name, value: null })
  }
  return { entries: [records], result: null }
}
