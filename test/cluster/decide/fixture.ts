// A controller with the real settings on a log that commits at once. It also plays the part of
// the brokers: it registers them, and completes moves as partition leaders would.
import { must } from '../../../src/base/assert.ts'
import type { BrokerIdentity } from '../../../src/cluster/decision.ts'
import type { PartitionImage } from '../../../src/cluster/image.ts'
import { world } from '../../broker/handlers/support.ts'
import { uuid } from '../support.ts'

type Configs = Readonly<Record<string, string>>

const entriesOf = (configs: Configs) =>
  Object.entries(configs).map(([name, value]) => ({ name, value }))

/** Starts a cluster of live brokers 1 to `brokers`. The default partition is t-0. */
export const rig = (brokers: number, statics: Configs = {}) => {
  const base = world({ brokers, statics })
  const { controller, image } = base
  let incarnations = 100
  const identity = (id: number): BrokerIdentity => ({ id, epoch: image().broker(id)?.epoch ?? -1 })
  const topicOf = (name: string) => must(image().topicByName(name), 'The topic exists')
  const partition = (name = 't'): PartitionImage =>
    must(topicOf(name).partitions.get(0), 'The partition exists')
  const reference = (name = 't') => ({
    topicId: topicOf(name).id,
    index: 0,
    epoch: partition(name).leaderEpoch,
  })
  const settle = (name = 't') =>
    controller.settleEpochs(identity(partition(name).leader), [reference(name)])
  const change = (copyset: readonly number[], leader = partition().leader) =>
    controller.changeEpochs(identity(partition().leader), [{ ...reference(), copyset, leader }])
  const register = (
    id: number,
    {
      rack = null,
      level = 1,
      feature = 'f',
    }: { rack?: string | null; level?: number; feature?: string } = {},
  ) =>
    controller.registerBroker({
      id,
      clusterId: 'test',
      incarnation: uuid(++incarnations),
      endpoints: [],
      rack,
      host: `h${id}`,
      details: { internal: null, http: null, features: [{ name: feature, min: 1, max: level }] },
    })
  const unfence = (id: number) => controller.setFenced(identity(id), false)
  return {
    ...base,
    identity,
    partition,
    reference,
    settle,
    change,
    register,
    unfence,
    fence: (id: number) => controller.setFenced(identity(id), true),
    async start(...about: Parameters<typeof register>) {
      await register(...about)
      await unfence(about[0])
    },
    /** Creates a topic with one settled partition on `brokerIds`. */
    async place(brokerIds: readonly number[], configs: Configs = {}, name = 't') {
      await base.create(name, {
        partitions: -1,
        assignments: [{ index: 0, brokerIds }],
        configs: entriesOf(configs),
      })
      await settle(name)
    },
    async configure(configs: Configs) {
      const [result] = await controller.alterConfigs(
        [{ resourceType: 2, resourceName: 't', replace: entriesOf(configs) }],
        false,
      )
      return result
    },
    async finishMove() {
      const { replicas, wantedLeader, leader } = partition()
      await change(replicas, wantedLeader === -1 ? leader : wantedLeader)
      await settle()
    },
    reconcile: (absent: readonly number[] = [], nowMs = 0) =>
      controller.reconcile(new Set(absent), nowMs),
    all: (): PartitionImage[] =>
      [...image().allTopics()].flatMap(({ partitions }) => [...partitions.values()]),
  }
}
