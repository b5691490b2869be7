// Describes each broker of a survey, for `cluster status` and the console.
import type { BrokerImage } from '../image.ts'
import { holdersOf } from '../image.ts'
import type { Survey } from './survey.ts'

/** The observed condition of one broker. */
export interface BrokerHealth {
  readonly broker: BrokerImage
  readonly state: 'live' | 'unreachable' | 'fenced'
  /** Null while the metadata quorum has no leader. */
  readonly role: 'controller' | 'voter' | 'observer' | null
  /** The numbers of partitions that it holds and leads. */
  readonly replicas: number
  readonly leaders: number
}

/** Describes all registered brokers, by ascending id. */
export function brokerHealth({ image, quorum, reports }: Survey): BrokerHealth[] {
  const held = new Map<number, number>()
  const led = new Map<number, number>()
  image.forEachPartition((partition) => {
    for (const id of holdersOf(partition)) held.set(id, (held.get(id) ?? 0) + 1)
    led.set(partition.leader, (led.get(partition.leader) ?? 0) + 1)
  })
  const roleOf = (id: number): BrokerHealth['role'] => {
    if (quorum === null) return null
    return quorum.leader === id ? 'controller' : quorum.voters.includes(id) ? 'voter' : 'observer'
  }
  return image.brokers().map((broker) => ({
    broker,
    state: broker.fenced ? 'fenced' : reports.has(broker.id) ? 'live' : 'unreachable',
    role: roleOf(broker.id),
    replicas: held.get(broker.id) ?? 0,
    leaders: led.get(broker.id) ?? 0,
  }))
}
