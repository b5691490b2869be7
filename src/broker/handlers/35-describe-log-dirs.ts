// DescribeLogDirs returns the local size of each partition in the broker's single directory.
// v2 flexible · v3 top-level error · v4 volume capacity · v5 cordoned directories (never set).
import type { ClusterImage, TopicImage } from '../../cluster/image.ts'
import type { Partition } from '../../replication/partition.ts'
import { Operation } from '../../security/acl/acl.ts'
import type {
  DescribeLogDirsPartition,
  DescribeLogDirsRequest,
  DescribeLogDirsResponse,
} from '../../wire/messages/35-describe-log-dirs.ts'
import {
  describeLogDirsRequest,
  describeLogDirsResponse,
} from '../../wire/messages/35-describe-log-dirs.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { distinctPartitions } from './shared/named-partitions.ts'
import { onCluster } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Dependencies of the DescribeLogDirs handler. */
export interface DescribeLogDirsDeps {
  readonly image: () => ClusterImage
  /** Returns the local replica, opening it if it has not been used since startup. */
  readonly partition: (
    topicId: string,
    index: number,
  ) => Promise<Pick<Partition, 'sizeBytes'> | undefined>
  /** Absolute path of the data directory. */
  readonly directory: string
  /** Returns the volume's total and free bytes. Unknown values are -1. */
  readonly volume: () => Promise<{ readonly totalBytes: number; readonly usableBytes: number }>
}

const partitionSizes = async (
  deps: DescribeLogDirsDeps,
  topic: TopicImage,
  wanted: readonly number[] | null,
): Promise<DescribeLogDirsPartition[]> => {
  const indexes = wanted === null ? [...topic.partitions.keys()] : [...wanted]
  const partitions: DescribeLogDirsPartition[] = []
  for (const index of indexes.sort((a, b) => a - b)) {
    const partition = await deps.partition(topic.id, index)
    if (partition === undefined) continue
    const partitionSize = partition.sizeBytes
    partitions.push({ partitionIndex: index, partitionSize, offsetLag: 0, isFutureKey: false })
  }
  return partitions
}

/** Handles DescribeLogDirs. */
export const describeLogDirs =
  (deps: DescribeLogDirsDeps): Handler<DescribeLogDirsRequest, Input<DescribeLogDirsResponse>> =>
  async (request) => {
    const volume = await deps.volume()
    const image = deps.image()
    const requested = request.topics?.map(({ topic, partitions }) => ({ name: topic, partitions }))
    const distinct = distinctPartitions(requested ?? [], (index) => index)
    const wanted = new Map(distinct.map(({ name, partitions }) => [name, partitions]))
    const names = request.topics === null ? image.topicNames() : [...wanted.keys()]
    const topics: { name: string; partitions: DescribeLogDirsPartition[] }[] = []
    for (const name of names) {
      const topic = image.topicByName(name)
      if (topic === undefined) continue
      const partitions = await partitionSizes(deps, topic, wanted.get(name) ?? null)
      if (partitions.length > 0) topics.push({ name, partitions })
    }
    return { results: [{ logDir: deps.directory, topics, ...volume }] }
  }

/** The DescribeLogDirs API. */
export const describeLogDirsApi: Api = defineApi({
  key: 35,
  minVersion: 1,
  maxVersion: 5,
  request: describeLogDirsRequest,
  response: describeLogDirsResponse,
  access: onCluster(Operation.DESCRIBE, (_, { errorCode }) => ({ errorCode })),
  handler: ({ image, directory, volume, partitions }) =>
    describeLogDirs({
      image,
      directory,
      volume,
      partition: async (topicId, index) => {
        const topic = partitions.byId(topicId)
        return topic === null ? undefined : (await partitions.replica(topic, index))?.log
      },
    }),
})
