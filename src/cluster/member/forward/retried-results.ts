// Corrects the result of a call that was repeated after a controller failover. The new controller
// does not know that the first attempt committed, so it reports, for example, that the topic
// already exists. If the requested change happened during the call, the caller gets a success
// instead. Two clients that race for the same change during a failover may then both succeed.
import { ErrorCode } from '../../../base/error-codes.ts'
import type { ControllerApi } from '../../controller-api.ts'
import { OK } from '../../decision.ts'
import type { ClusterImage } from '../../image.ts'
import { sameIds } from '../../records.ts'

/** The local images before the first attempt and after the last. */
export interface CallImages {
  readonly before: ClusterImage
  readonly after: ClusterImage
}

type Result<Name extends keyof ControllerApi> = Awaited<ReturnType<ControllerApi[Name]>>

type Corrections = {
  readonly [Name in keyof ControllerApi]?: (
    result: Result<Name>,
    args: Parameters<ControllerApi[Name]>,
    images: CallImages,
  ) => Result<Name>
}

const CORRECTIONS: Corrections = {
  alterCredentials: (results, [changes], { before }) =>
    results.map((result, at) => {
      const { user = '', mechanism = '', credential } = changes[at] ?? {}
      const existed = before.security.credentials.get(user)?.has(mechanism) === true
      return existed && credential === null && result.code === ErrorCode.RESOURCE_NOT_FOUND
        ? OK
        : result
    }),
  alterConfigs: (results, [changes], { after }) =>
    results.map((result, at) => {
      const { expected, steps = [] } = changes[at] ?? {}
      if (result.code !== ErrorCode.OPERATION_NOT_ATTEMPTED) return result
      const configs = after.topicById(expected?.id ?? '')?.configs
      const isMade = steps.every(({ name, value }) => configs?.get(name) === value)
      return expected?.retryOffset !== undefined && isMade ? { ...result, ...OK } : result
    }),
  createTopics: (results, [topics, validateOnly], { before, after }) =>
    results.map((result) => {
      const { name, code } = result
      const topic = after.topicByName(name)
      const isNew = topic !== undefined && before.topicByName(name) === undefined
      if (validateOnly || code !== ErrorCode.TOPIC_ALREADY_EXISTS || !isNew) return result
      const partitions = topic.partitions.size
      const wanted = topics.find((request) => request.name === name)
      if (wanted === undefined || ![-1, partitions].includes(wanted.partitions)) return result
      if (wanted.configs.some((one) => topic.configs.get(one.name) !== one.value)) return result
      const replicas = topic.partitions.get(0)?.replicas.length ?? -1
      return {
        ...result,
        ...OK,
        topicId: topic.id,
        partitions,
        replicas,
        configs: [...topic.configs],
      }
    }),
  deleteTopics: (results, _args, { before }) =>
    results.map((result) => {
      const { name, topicId, code } = result
      const isUnknown =
        code === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION || code === ErrorCode.UNKNOWN_TOPIC_ID
      const topic = name === null ? before.topicById(topicId ?? '') : before.topicByName(name)
      return isUnknown && topic !== undefined
        ? { ...OK, name: topic.name, topicId: topic.id }
        : result
    }),
  createPartitions: (results, [requests, validateOnly], { before, after }) =>
    results.map((result) => {
      const { name, code } = result
      if (validateOnly || code !== ErrorCode.INVALID_PARTITIONS) return result
      const wanted = requests.find((request) => request.name === name)?.count
      const [from, to] = [before, after].map((image) => image.topicByName(name)?.partitions.size)
      return from !== wanted && to === wanted ? { ...OK, name } : result
    }),
  startMoves: (_result, [moves], { after }) =>
    moves.filter(({ topic, index, to }) =>
      sameIds(after.topicByName(topic)?.partitions.get(index)?.replicas ?? [], to),
    ),
}

/** Returns the result that the first attempt of a call would have had. */
export function correctRetried(
  method: keyof ControllerApi,
  args: readonly unknown[],
  result: unknown,
  images: CallImages,
): unknown {
  const correct = CORRECTIONS[method]
  return correct === undefined ? result : Reflect.apply(correct, null, [result, args, images])
}
