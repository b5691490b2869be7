// AlterCluster passes an operator's action to the controller. It responds once the decision is
// committed, and replicas move afterwards. This is Stratalog's own API and is not advertised.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import { Operation } from '../../security/acl/acl.ts'
import type { AlterClusterRequest, AlterClusterResponse } from '../../wire/cluster-admin.ts'
import {
  alterClusterRequest,
  alterClusterResponse,
  ClusterAction,
} from '../../wire/cluster-admin.ts'
import type { Input } from '../../wire/schema.ts'
import { onCluster } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'
import { orKafkaError } from './shared/request-error.ts'

const act = async (
  controller: ControllerApi,
  request: AlterClusterRequest,
): Promise<Input<AlterClusterResponse>> => {
  const { action, brokerId, replacementId, topic, replicationFactor } = request
  switch (action) {
    case ClusterAction.DRAIN:
    case ClusterAction.UNDRAIN:
      await controller.drainBroker(brokerId, action === ClusterAction.DRAIN)
      return {}
    case ClusterAction.REPLACE:
      return { moves: await controller.replaceBroker({ from: brokerId, to: replacementId }) }
    case ClusterAction.REBALANCE:
    case ClusterAction.PLAN_REBALANCE:
      return { moves: await controller.rebalance(action === ClusterAction.PLAN_REBALANCE) }
    case ClusterAction.SET_REPLICATION_FACTOR:
      return { moves: await controller.setReplicationFactor(topic, replicationFactor) }
    case ClusterAction.ACCEPT_LOSS:
      return { outcomes: await controller.acceptLoss(request.partitions) }
    default:
      throw new KafkaError(
        ErrorCode.INVALID_REQUEST,
        `Action ${action} is not known; upgrade the broker`,
      )
  }
}

/** The AlterCluster API. */
export const alterClusterApi: Api = defineApi({
  key: 1001,
  minVersion: 0,
  maxVersion: 0,
  request: alterClusterRequest,
  response: alterClusterResponse,
  access: onCluster(Operation.ALTER, (_, denial) => denial),
  handler:
    ({ controller }) =>
    async (request) => {
      const result = await orKafkaError(act(controller, request))
      return result instanceof KafkaError
        ? { errorCode: result.code, errorMessage: result.message }
        : result
    },
})
