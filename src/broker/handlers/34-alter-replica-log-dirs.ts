// AlterReplicaLogDirs (34), versions 1-2: moves replicas between the directories of a broker. v2
// flexible. A broker has one directory, so a replica is where it shall be or there is no such
// place.
import { ErrorCode } from '../../base/error-codes.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type {
  AlterReplicaLogDirsRequest,
  AlterReplicaLogDirsResponse,
} from '../../wire/messages/34-alter-replica-log-dirs.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { distinctPartitions } from './shared/named-partitions.ts'

/** What the handler needs. */
export interface AlterReplicaLogDirsDeps {
  readonly image: () => ClusterImage
  /** Absolute path of the data directory. */
  readonly directory: string
}

/** Answers AlterReplicaLogDirs. */
export const alterReplicaLogDirs =
  ({
    image,
    directory,
  }: AlterReplicaLogDirsDeps): Handler<
    AlterReplicaLogDirsRequest,
    Input<AlterReplicaLogDirsResponse>
  > =>
  ({ dirs }) => {
    const wishes = dirs.flatMap(({ path, topics }) =>
      topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map((index) => ({ index, path })),
      })),
    )
    const codeOf = (name: string, index: number, path: string): number => {
      if (path !== directory) return ErrorCode.LOG_DIR_NOT_FOUND
      const isKnown = image().topicByName(name)?.partitions.get(index) !== undefined
      return isKnown ? ErrorCode.NONE : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    }
    return {
      results: distinctPartitions(wishes, ({ index }) => index).map(({ name, partitions }) => ({
        topicName: name,
        partitions: partitions.map(({ index, path }) => ({
          partitionIndex: index,
          errorCode: codeOf(name, index, path),
        })),
      })),
    }
  }
