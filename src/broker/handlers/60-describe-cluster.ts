// DescribeCluster returns the brokers' addresses on the request's listener. Controllers have no
// client listener and cannot be described.
// v1 endpoint type (KIP-919) · v2 optionally includes fenced brokers (KIP-1073).
import { ErrorCode } from '../../base/error-codes.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type {
  DescribeClusterRequest,
  DescribeClusterResponse,
} from '../../wire/messages/60-describe-cluster.ts'
import {
  describeClusterRequest,
  describeClusterResponse,
} from '../../wire/messages/60-describe-cluster.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { ListenerView, OPERATIONS_UNKNOWN } from '../metadata/topic-view.ts'
import { clusterOperations, unrestricted } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

const BROKERS = 1
const CONTROLLERS = 2

/** Handles DescribeCluster. */
export const describeCluster =
  (deps: {
    readonly selfId: number
    readonly image: () => ClusterImage
  }): Handler<DescribeClusterRequest, Input<DescribeClusterResponse>> =>
  (request, { version, advertised, access }) => {
    const { endpointType } = request
    if (version >= 1 && endpointType !== BROKERS) {
      const isController = endpointType === CONTROLLERS
      return {
        endpointType,
        errorCode: isController
          ? ErrorCode.MISMATCHED_ENDPOINT_TYPE
          : ErrorCode.UNSUPPORTED_ENDPOINT_TYPE,
        errorMessage: isController
          ? 'A broker listener cannot describe controllers.'
          : `Endpoint type ${endpointType} is not known.`,
      }
    }
    const image = deps.image()
    const view = new ListenerView(image, deps.selfId, advertised)
    const brokers = version >= 2 && request.includeFencedBrokers ? view.all() : view.live()
    const withOperations = request.includeClusterAuthorizedOperations
    return {
      endpointType: BROKERS,
      clusterId: image.clusterId,
      controllerId: image.controllerId,
      brokers: brokers.map(({ id, host, port, rack, fenced }) => ({
        brokerId: id,
        host,
        port,
        rack,
        isFenced: fenced,
      })),
      clusterAuthorizedOperations: withOperations ? clusterOperations(access) : OPERATIONS_UNKNOWN,
    }
  }

/** The DescribeCluster API. */
export const describeClusterApi: Api = defineApi({
  key: 60,
  minVersion: 0,
  maxVersion: 2,
  request: describeClusterRequest,
  response: describeClusterResponse,
  access: unrestricted('Metadata returns the same brokers to every client'),
  handler: describeCluster,
})
