// Reads the topics and the moments of a source. Stratalog has one request for each (../origin.ts).
// Apache Kafka is asked like an admin client would: topics, settings, groups, and then partitions.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { ResourceType } from '../../../../cluster/decide/configs.ts'
import type { Link } from '../../../../cluster/links/state.ts'
import { REGISTRY_SETTING, SCHEMAS_TOPIC } from '../../../../cluster/topic-name.ts'
import { ConfigSource } from '../../../../config/settings.ts'
import { forEachConcurrent } from '../../../../flow/for-each.ts'
import { operation } from '../../../../kafka-connection/dialer.ts'
import type { Clock } from '../../../../ports/clock.ts'
import type { MetadataResponse } from '../../../../wire/messages/03-metadata.ts'
import {
  offsetFetchRequest,
  offsetFetchResponse,
} from '../../../../wire/messages/09-offset-fetch.ts'
import { listGroupsRequest, listGroupsResponse } from '../../../../wire/messages/16-list-groups.ts'
import {
  describeConfigsRequest,
  describeConfigsResponse,
} from '../../../../wire/messages/32-describe-configs.ts'
import * as shares from '../../../../wire/messages/90-describe-share-group-offsets.ts'
import { ESSENTIAL, follows, type Described } from '../../core/followed.ts'
import { checkWitnesses } from '../../core/lineage.ts'
import { isSelected, type SourceTopic } from '../../core/plan.ts'
import { selects } from '../../core/requests.ts'
import type { Mark, Moment, Position, Progress, TopicPositions } from '../../ports/source.ts'
import { At, check, unlessUnknown, type SourceCluster } from './cluster.ts'
import type { BrokerConnection } from '../../../../kafka-connection/connection.ts'

const DESCRIBE_CONFIGS = operation(describeConfigsRequest, describeConfigsResponse, 4)
const LIST_GROUPS = operation(listGroupsRequest, listGroupsResponse, 5)
const OFFSET_FETCH = operation(offsetFetchRequest, offsetFetchResponse, 7)
const SHARE_OFFSETS = operation(
  shares.describeShareGroupOffsetsRequest,
  shares.describeShareGroupOffsetsResponse,
  1,
)

/** Kafka's settings are read again at this age. */
const SETTINGS_MS = 4000
/** The groups whose requests are in flight on one connection. */
const GROUPS_MAX = 128
/** A group with one of these codes does not follow. */
const ABSENT: readonly number[] = [
  ErrorCode.GROUP_ID_NOT_FOUND,
  ErrorCode.GROUP_AUTHORIZATION_FAILED,
]

/** Stratalog's response to `topics`. The list is null if the version has not changed. */
export interface TopicList {
  readonly version: number
  /** Only `follow` gets one. */
  readonly mark?: Mark | undefined
  readonly topics: readonly SourceTopic[] | null
}

/** All topics that the link's user may see. Those that it does not select may lack settings. */
export interface Listing extends Pick<TopicList, 'mark'> {
  readonly topics: readonly SourceTopic[]
}

/** A source of either kind. */
export interface Survey {
  /** Settings keep their identity while they are cached. Throws if the source was replaced. */
  topics(): Promise<Listing>
  /** `needed` asks Stratalog to compact no further than these offsets. */
  moment(needed: Readonly<Record<string, readonly number[]>>): Promise<Omit<Moment, 'atMs'>>
}

/** Returns the survey of a link's source. `clusterId` is that of this cluster. */
export function surveyOf(
  source: SourceCluster,
  link: Link,
  clock: Clock,
  clusterId: string,
): Survey {
  if (link.source.kind === 'kafka') return new KafkaSurvey(source, link, clock)
  // Versions of two histories may be equal, and one connection sees only one history.
  const lists = new WeakMap<BrokerConnection, TopicList>()
  return {
    async topics() {
      if (source.brokers.size === 0) await source.metadata([])
      const connection = await source.any()
      const known = lists.get(connection)
      const version = known?.version ?? 0
      const ask = (action: 'topics' | 'follow') =>
        source.ask<TopicList>({ action, version }, connection)
      const isOld = known !== undefined && known.mark === undefined
      const list = (isOld ? null : await unlessUnknown(ask('follow'))) ?? (await ask('topics'))
      if (list.topics !== null) lists.set(connection, list)
      return proven(source, { mark: list.mark, topics: list.topics ?? known?.topics ?? [] })
    },
    moment: (needed) =>
      source.ask({ action: 'moment', reader: `${clusterId}/${link.name}`, needed }),
  }
}

/** The last witness may go while a connection lasts. */
function proven({ proof }: SourceCluster, listing: Listing): Listing {
  if (proof !== null && listing.mark === undefined) checkWitnesses(proof, listing.topics)
  return listing
}

class KafkaSurvey implements Survey {
  readonly #source: SourceCluster
  readonly #link: Link
  readonly #clock: Clock
  readonly #settings = new Map<string, Described | null>()
  #settingsMs = -Infinity

  constructor(source: SourceCluster, link: Link, clock: Clock) {
    this.#source = source
    this.#link = link
    this.#clock = clock
  }

  async #all(): Promise<MetadataResponse['topics']> {
    const { topics } = await this.#source.metadata(null)
    return topics.filter(({ partitions }) => partitions.length > 0)
  }

  #selected(topics: MetadataResponse['topics']): MetadataResponse['topics'] {
    return topics.filter(({ name }) => isSelected(this.#link.options, name ?? ''))
  }

  async topics(): Promise<Listing> {
    const all = await this.#all()
    if (this.#clock.monotonicMs() - this.#settingsMs >= SETTINGS_MS) {
      this.#settingsMs = this.#clock.monotonicMs()
      this.#settings.clear()
    }
    const names = this.#selected(all).map(({ name }) => name ?? '')
    await this.#describe(names.filter((name) => !this.#settings.has(name)))
    const topics = all.map(({ name, topicId: id, partitions }) => ({
      name: name ?? '',
      id,
      partitions: partitions.length,
      ...(this.#settings.get(name ?? '') ?? { settings: null }),
    }))
    return proven(this.#source, { topics })
  }

  async #describe(names: readonly string[]): Promise<void> {
    if (names.length === 0) return
    const resources = names.map((resourceName) => ({
      resourceType: ResourceType.TOPIC,
      resourceName,
      configurationKeys: null,
    }))
    for (const result of (await this.#source.call(DESCRIBE_CONFIGS, { resources })).results) {
      const { errorCode, resourceName } = result
      const isDenied = errorCode === ErrorCode.TOPIC_AUTHORIZATION_FAILED
      if (!isDenied) check(errorCode, `read the settings of ${resourceName}`)
      const entries = result.configs.flatMap(
        ({ name, value, configSource }): [string, string][] => {
          const isOwn = configSource === ConfigSource.DYNAMIC_TOPIC && follows(name)
          return value !== null && (isOwn || ESSENTIAL.includes(name)) ? [[name, value]] : []
        },
      )
      if (resourceName === SCHEMAS_TOPIC) entries.push([REGISTRY_SETTING, 'true'])
      const implied = result.configs.flatMap(({ name, configSource }) =>
        configSource !== ConfigSource.DYNAMIC_TOPIC && ESSENTIAL.includes(name) ? name : [],
      )
      const described = { settings: Object.fromEntries(entries), implied }
      this.#settings.set(resourceName, isDenied ? null : described)
    }
  }

  async moment(): Promise<Omit<Moment, 'atMs'>> {
    const progress: Progress[] = []
    const activeGroups: string[] = []
    const { groups: patterns } = this.#link.options
    const brokers = patterns.length === 0 ? [] : [...this.#source.brokers.values()]
    const reading = brokers.map(async (broker) => {
      const connection = await this.#source.at(broker)
      const { errorCode, groups } = await connection.call(LIST_GROUPS, {})
      check(errorCode, 'list the groups')
      const selected = groups.filter(({ groupId }) => selects(patterns, groupId))
      await forEachConcurrent(
        selected,
        GROUPS_MAX,
        async ({ groupId, groupState, protocolType }) => {
          if (!['', 'Empty', 'Dead'].includes(groupState)) activeGroups.push(groupId)
          const read = protocolType === 'share' ? readQueue : readGroup
          for (const one of await read(connection, groupId)) if (one.offset >= 0) progress.push(one)
        },
      )
    })
    await Promise.all(reading)
    return { topics: await this.#positions(), progress, activeGroups }
  }

  async #positions(): Promise<TopicPositions[]> {
    const source = this.#source
    const topics = this.#selected(await this.#all())
    const [starts, stables, ends] = await Promise.all([
      source.offsets(topics, At.start),
      source.offsets(topics, At.end, 1),
      source.offsets(topics, At.end),
    ])
    return topics.map(({ topicId: id, partitions, ...topic }) => {
      const name = topic.name ?? ''
      const positions = partitions.flatMap((_, at): Position[] => {
        const [start = -1, stable = -1, end = -1] = [starts, stables, ends].map(
          (all) => all.get(name)?.[at],
        )
        return Math.min(start, stable, end) < 0 ? [] : [{ start, stable, end }]
      })
      return { name, id, positions: positions.length === partitions.length ? positions : null }
    })
  }
}

async function readGroup(connection: BrokerConnection, group: string): Promise<Progress[]> {
  const { errorCode, topics } = await connection.call(OFFSET_FETCH, {
    groupId: group,
    topics: null,
  })
  if (!ABSENT.includes(errorCode)) check(errorCode, `read the group ${group}`)
  return topics.flatMap(({ name: topic, partitions }) =>
    partitions.map(({ partitionIndex: partition, committedOffset: offset, metadata }) => {
      return { group, topic, partition, offset, metadata: metadata ?? '' }
    }),
  )
}

async function readQueue(connection: BrokerConnection, group: string): Promise<Progress[]> {
  if (connection.versionOf(SHARE_OFFSETS) < 0) return []
  const { groups } = await connection.call(SHARE_OFFSETS, {
    groups: [{ groupId: group, topics: null }],
  })
  const { errorCode = 0, topics = [] } = groups[0] ?? {}
  if (!ABSENT.includes(errorCode)) check(errorCode, `read the group ${group}`)
  return topics.flatMap(({ topicName: topic, partitions }) =>
    partitions.map(({ partitionIndex: partition, startOffset, errorCode: code }) => {
      const offset = code === ErrorCode.NONE ? startOffset : -1
      return { group, topic, partition, offset, metadata: '', batches: [] }
    }),
  )
}
