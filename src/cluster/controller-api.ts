// The operations that any broker may request from the controller. Controller implements them on the
// leader of the metadata log, and other brokers forward them. Arguments and results are plain data
// that survives JSON. The functions in decide/ document the rules of each operation.
import type { BrokerRegistration, ProducerIdBlock } from './decide/brokers.ts'
import type { ChangedConfigs, ConfigChange } from './decide/configs.ts'
import type { EpochChange, EpochReference } from './decide/epochs.ts'
import type { CreatedTopic, NewPartitions, NewTopic, TopicReference } from './decide/topics.ts'
import type { BrokerIdentity, Outcome } from './decision.ts'
import type { BrokerDetails } from './records.ts'

/** Changes to the cluster metadata. Each method resolves once its change is committed. */
export interface ControllerApi {
  createTopics(topics: readonly NewTopic[], validateOnly: boolean): Promise<readonly CreatedTopic[]>
  deleteTopics(
    references: readonly TopicReference[],
  ): Promise<readonly (Outcome & TopicReference)[]>
  createPartitions(
    requests: readonly NewPartitions[],
    validateOnly: boolean,
  ): Promise<readonly (Outcome & { readonly name: string })[]>
  alterConfigs(
    changes: readonly ConfigChange[],
    validateOnly: boolean,
  ): Promise<readonly ChangedConfigs[]>
  formatCluster(clusterId: string): Promise<null>
  registerBroker(registration: BrokerRegistration): Promise<{ readonly epoch: number }>
  updateBroker(broker: BrokerIdentity, details: BrokerDetails): Promise<null>
  setFenced(broker: BrokerIdentity, fenced: boolean): Promise<null>
  allocateProducerIds(broker: BrokerIdentity): Promise<ProducerIdBlock>
  settleEpochs(broker: BrokerIdentity, items: readonly EpochReference[]): Promise<null>
  changeEpochs(broker: BrokerIdentity, items: readonly EpochChange[]): Promise<null>
  setProperty(name: string, expected: string | null, value: string | null): Promise<string | null>
}

const METHODS: Readonly<Record<keyof ControllerApi, true>> = {
  createTopics: true,
  deleteTopics: true,
  createPartitions: true,
  alterConfigs: true,
  formatCluster: true,
  registerBroker: true,
  updateBroker: true,
  setFenced: true,
  allocateProducerIds: true,
  settleEpochs: true,
  changeEpochs: true,
  setProperty: true,
}

/** The names of all methods of ControllerApi. */
export const CONTROLLER_METHODS = Object.keys(METHODS) as readonly (keyof ControllerApi)[]
