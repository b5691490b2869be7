// AlterReplicaLogDirs moves replicas between a broker's directories. This broker has one directory.
// A move to it is a no-op, and any other path fails with LOG_DIR_NOT_FOUND.
// v2 flexible.
import { ErrorCode } from '../../base/error-codes.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { holdersOf } from '../../cluster/image.ts'
import { Operation } from '../../security/acl/acl.ts'
import type {
  AlterReplicaLogDirsRequest,
  AlterReplicaLogDirsResponse,
} from '../../wire/messages/34-alter-replica-log-dirs.ts'
import {
  alterReplicaLogDirsRequest,
  alterReplicaLogDirsResponse,
} from '../../wire/messages/34-alter-replica-log-dirs.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { distinctPartitions } from '../partitions/named-partitions.ts'
import { onCluster } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Dependencies of the AlterReplicaLogDirs handler. */
export interface AlterReplicaLogDirsDeps {
  readonly selfId: number
  readonly image: () => ClusterImage
  /** Absolute path of the data directory. */
  readonly directory: string
}

/** Handles AlterReplicaLogDirs. */
const alterReplicaLogDirs =
  ({
    selfId,
    image,
    directory,
  }: AlterReplicaLogDirsDeps): Handler<
    AlterReplicaLogDirsRequest,
    Input<AlterReplicaLogDirsResponse>
  > =>
  ({ dirs }) => {
    const moves = dirs.flatMap(({ path, topics }) =>
      topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map((index) => ({ index, path })),
      })),
    )
    const codeOf = (name: string, index: number, path: string): number => {
      if (path !== directory) return ErrorCode.LOG_DIR_NOT_FOUND
      const partition = image().topicByName(name)?.partitions.get(index)
      if (partition === undefined) return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
      return holdersOf(partition).includes(selfId)
        ? ErrorCode.NONE
        : ErrorCode.REPLICA_NOT_AVAILABLE
    }
    return {
      results: distinctPartitions(moves, ({ index }) => index).map(({ name, partitions }) => ({
        topicName: name,
        partitions: partitions.map(({ index, path }) => ({
          partitionIndex: index,
          errorCode: codeOf(name, index, path),
        })),
      })),
    }
  }

/** The AlterReplicaLogDirs API. */
export const alterReplicaLogDirsApi: Api = defineApi({
  key: 34,
  minVersion: 1,
  maxVersion: 2,
  request: alterReplicaLogDirsRequest,
  response: alterReplicaLogDirsResponse,
  access: onCluster(Operation.ALTER, ({ dirs }: AlterReplicaLogDirsRequest, { errorCode }) => ({
    results: dirs
      .flatMap(({ topics }) => topics)
      .map(({ name, partitions }) => ({
        topicName: name,
        partitions: partitions.map((partitionIndex) => ({ partitionIndex, errorCode })),
      })),
  })),
  handler: alterReplicaLogDirs,
})
