// A share consumer for simulated clusters. It speaks ShareFetch and ShareAcknowledge to one broker,
// and needs no membership, because leaders do not check it.
import { must } from '../../../src/base/assert.ts'
import { batchLength } from '../../../src/record/header.ts'
import { readBatch } from '../../../src/record/reader.ts'
import type * as fetch from '../../../src/wire/messages/78-share-fetch.ts'
import type { Input } from '../../../src/wire/schema.ts'
import { Api, fetchBody, type TopicRef } from '../../broker/requests.ts'
import { succeeded, type SimClient } from '../../simulator/client.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { TOOLS } from '../../simulator/records.ts'

/** The group of all tests. Kafka once split its state key at the colon (KAFKA-20183). */
export const GROUP = 'work:ers'

/** First offset, last offset, and one type for all or one for each. */
export type Ack = readonly [number, number, ...number[]]

type Body = Input<fetch.ShareFetchRequest>

/** Changes settings of the group, or of another resource. An undefined value deletes one. */
export async function configure(
  client: SimClient,
  values: Readonly<Record<string, string | undefined>>,
  resource = { resourceType: 32, resourceName: GROUP },
): Promise<number> {
  const configs = Object.entries(values).map(([name, value]) => ({
    name,
    configOperation: value === undefined ? 1 : 0,
    value: value ?? null,
  }))
  const body = { resources: [{ ...resource, configs }] }
  const { responses } = await client.call(1, Api.incrementalAlterConfigs, 1, body)
  return must(responses[0], 'A response covers its request').errorCode
}

/** Gives the group its state for a topic. */
export async function subscribe(cluster: SimCluster, { topicId }: TopicRef): Promise<void> {
  const { queueStates } = cluster.machine(1).broker
  await cluster.until(async () => (await queueStates.attach(GROUP, topicId)) === 0)
}

/** Returns a partition's records, each with its value and its headers as text. */
export async function lettersIn(
  client: SimClient,
  topic: TopicRef,
): Promise<Record<string, string>[]> {
  const leader = await client.leaderOf(topic)
  const end = await client.offsetFrom(leader, topic, 'latest')
  const text = (field: Uint8Array | null): string =>
    field ? Buffer.from(field).toString() : 'null'
  const letters: Record<string, string>[] = []
  while (letters.length < end) {
    const { responses } = await client.call(leader, Api.fetch, 16, fetchBody(topic, letters.length))
    const bytes = succeeded(responses[0]?.partitions[0]).records ?? new Uint8Array(0)
    for (let at = 0; at < bytes.length; at += batchLength(bytes, at)) {
      for (const { value, headers } of readBatch(bytes, at, {
        ...TOOLS,
        decompressedMax: 1 << 24,
      })) {
        const fields = headers.map((each) => [text(each.key), text(each.value)] as const)
        letters.push({ value: text(value), ...Object.fromEntries(fields) })
      }
    }
  }
  return letters
}

/** One member's session for one partition. */
export class ShareConsumer {
  epoch = 0
  broker = 1
  version = 2
  readonly client: SimClient
  readonly #memberId: string
  readonly #topicId: string
  readonly #partition: number

  constructor(client: SimClient, memberId: string, { topicId }: TopicRef, partition = 0) {
    this.client = client
    this.#memberId = memberId
    this.#topicId = topicId
    this.#partition = partition
  }

  #body(acks: readonly Ack[], fields: Body): Body {
    const acknowledgementBatches = acks.map(([firstOffset, lastOffset, ...acknowledgeTypes]) => {
      return { firstOffset, lastOffset, acknowledgeTypes }
    })
    const partitions = [{ partitionIndex: this.#partition, acknowledgementBatches }]
    return {
      groupId: GROUP,
      memberId: this.#memberId,
      shareSessionEpoch: fields.shareSessionEpoch ?? this.epoch++,
      topics: [{ topicId: this.#topicId, partitions }],
      ...fields,
    }
  }

  /** Sends a ShareFetch. `got` has the error code, or ranges such as `0-9#1`. */
  async fetch(fields: Body = {}, ...acks: Ack[]) {
    const body = this.#body(acks, { maxRecords: 500, ...fields })
    const response = await this.client.call(this.broker, Api.shareFetch, this.version, body)
    const data = response.responses[0]?.partitions[0]
    const code = response.errorCode || (data?.errorCode ?? 0) || (data?.acknowledgeErrorCode ?? 0)
    const ranges = (data?.acquiredRecords ?? []).map(
      ({ firstOffset, lastOffset, deliveryCount }) =>
        `${firstOffset}-${lastOffset}#${deliveryCount}`,
    )
    return { response, data, got: code === 0 ? ranges.join(' ') : code }
  }

  /** Returns only the `got` of `fetch`. */
  async poll(fields: Body = {}, ...acks: Ack[]): Promise<string | number> {
    return (await this.fetch(fields, ...acks)).got
  }

  /** Sends a ShareAcknowledge and returns its error code. */
  async acknowledge(acks: readonly Ack[], fields: Body = {}): Promise<number> {
    const body = this.#body(acks, fields)
    const response = await this.client.call(this.broker, Api.shareAcknowledge, this.version, body)
    return response.errorCode || (response.responses[0]?.partitions[0]?.errorCode ?? 0)
  }
}
