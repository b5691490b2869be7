// The handlers of the admin routes of topics.
import { ConfigOperation, ResourceType as ConfigType } from '../../../cluster/decide/configs.ts'
import { isLockedTopic } from '../../../cluster/decide/keeping.ts'
import { NO_CONFIGS, type TopicImage } from '../../../cluster/image.ts'
import { isHiddenTopic, isInternalTopic, isRegistryTopic } from '../../../cluster/topic-name.ts'
import { ConfigSource, type ResolvedSetting } from '../../../config/settings.ts'
import type * as types from '../../../ports/admin/topics.ts'
import { Operation, ResourceType } from '../../../security/acl/acl.ts'
import { demand } from '../../admin/actor.ts'
import { unknownTopic } from '../../cluster-log/partition-lookup.ts'
import type { DescribedSetting } from '../../metadata/config-view.ts'
import {
  succeeded,
  task,
  type AdminCall,
  type Area,
  type Reach,
  type Scope,
  type Task,
} from '../call.ts'
import { refuseNewLock } from './locks.ts'
import { listPartitions, PAGE } from './partitions.ts'
import { listTopics, measure, summaryOf, USAGE } from './summaries.ts'

const { TOPIC, CLUSTER } = ResourceType

type Call = Pick<AdminCall, 'access' | 'broker' | 'param'>

function nameOf({ param }: Call): string {
  if (isHiddenTopic(param('topic'))) throw unknownTopic()
  return param('topic')
}

/** Checks the right first, so that a refusal does not tell whether the topic exists. */
export async function topicOf(
  call: Call,
  operation: number = Operation.DESCRIBE,
): Promise<TopicImage> {
  const { member, log } = call.broker
  const name = nameOf(call)
  if (call.access.allows(operation, TOPIC, name)) {
    if (member.image().topicByName(name) === undefined) await log.fresh.catchUp()
  } else demand(call, operation, TOPIC, name)
  const topic = member.image().topicByName(name)
  if (topic === undefined) throw unknownTopic()
  return topic
}

function rightsOn({ access, broker }: Call, topic: TopicImage): types.TopicDetail['may'] {
  const { name } = topic
  const may = (operation: number): boolean => access.allows(operation, TOPIC, name)
  const isOwn = !isInternalTopic(name) && !isRegistryTopic(topic)
  const mayDelete = may(Operation.DELETE) || access.allows(Operation.DELETE, CLUSTER)
  return {
    read: may(Operation.READ),
    write: isOwn && may(Operation.WRITE),
    grow: isOwn && may(Operation.ALTER),
    configure: !isInternalTopic(name) && may(Operation.ALTER_CONFIGS),
    delete: isOwn && mayDelete && broker.settings.broker.allowsTopicDeletion,
  }
}

function settingOf(
  { setting, value: inherited, source }: ResolvedSetting,
  described: DescribedSetting | undefined,
): types.TopicSetting {
  const { name, doc: description, type, min, max, oneOf: choices, noEffect } = setting
  const isOwn = described?.configSource === ConfigSource.DYNAMIC_TOPIC
  return {
    name,
    value: described?.value ?? '',
    source: isOwn ? 'topic' : source === ConfigSource.DEFAULT ? 'default' : 'cluster',
    default: inherited ?? '',
    description,
    type,
    ...(min !== undefined && { min }),
    ...(max !== undefined && { max }),
    ...(choices && { choices }),
    ...(noEffect !== undefined && { noEffect }),
  }
}

type Troubles = Required<Omit<types.SettingList, 'settings'>>

/** The troubles of a topic that one broker knows. */
const TROUBLES: Task<string, Troubles> = task('topics.troubles', ({ admin }, resourceName) => {
  const resource = { resourceType: ConfigType.TOPIC, resourceName }
  const { configs = [] } = admin.settings.describe(resource, ['tier.error', 'iceberg.status'])
  const valueOf = (name: string) => configs.find((row) => row.name === name)?.value ?? null
  return { archivingError: valueOf('tier.error'), icebergStatus: valueOf('iceberg.status') }
})

/** Each leader archives its partitions, and that of the first one writes the Iceberg table. */
async function troublesOf(call: Scope & Reach, topic: TopicImage): Promise<Troubles> {
  const writer = topic.partitions.get(0)?.leader ?? -1
  const leaders = Array.from(topic.partitions.values(), ({ leader }) => leader)
  const asked = [...new Set([writer, ...leaders])].filter((id) => id >= 0)
  const { answers, missing } = await call.everywhere(TROUBLES, topic.name, asked)
  const all = [...asked.map((id) => answers.get(id)), await TROUBLES.run(call, topic.name)]
  const first = (key: keyof Troubles) => all.find((one) => one?.[key])?.[key] ?? null
  const hasTable = call.broker.settings.topic(topic.configs).iceberg !== undefined
  const silent = hasTable ? missing.find(({ broker }) => broker === writer) : undefined
  const unknown = silent ? `its state is unknown. ${silent.reason}` : null
  return {
    archivingError: first('archivingError'),
    icebergStatus: first('icebergStatus') ?? unknown,
  }
}

/** The routes of topics. A service answers for their cost. */
export const TOPICS: Area<Omit<types.TopicRoutes, 'GET /v1/admin/topics/{topic}/cost'>> = {
  tasks: [USAGE, PAGE, TROUBLES],
  routes: {
    'GET /v1/admin/topics': (call) => listTopics(call, call.query),

    'GET /v1/admin/topics/{topic}': async (call) => {
      const topic = await topicOf(call)
      const measured = await measure(call, [topic])
      const summary = summaryOf(call, call.broker.member.image(), topic, measured)
      return {
        id: topic.id,
        ...summary,
        may: rightsOn(call, topic),
        missing: measured.missing,
      }
    },

    'GET /v1/admin/topics/{topic}/partitions': async (call) =>
      listPartitions(call, await topicOf(call), call.query),

    'POST /v1/admin/topics/{topic}/partitions': async (call) => {
      const growth = {
        ...call.query,
        name: nameOf(call),
        count: call.body.count,
        assignments: null,
      }
      succeeded((await call.admin.topics.grow([growth]))[0])
    },

    'GET /v1/admin/topics/{topic}/settings': async (call) => {
      const topic = await topicOf(call, Operation.DESCRIBE_CONFIGS)
      const resource = { resourceType: ConfigType.TOPIC, resourceName: topic.name }
      const { configs = [] } = succeeded(call.admin.settings.describe(resource))
      const described = new Map(configs.map((row) => [row.name, row]))
      const inherited = call.broker.settings.describeTopic(NO_CONFIGS)
      return {
        settings: inherited.map((row) => settingOf(row, described.get(row.setting.name))),
        ...(await troublesOf(call, topic)),
      }
    },

    'POST /v1/admin/topics/{topic}/settings': async (call) => {
      const { settings, dryRun = false, acceptsLock = false } = call.body
      const steps = Object.entries(settings).map(([name, value]) => {
        return { name, value, operation: ConfigOperation[value === null ? 'DELETE' : 'SET'] }
      })
      const change = {
        resourceType: ConfigType.TOPIC,
        resourceName: nameOf(call),
        steps,
        expected: call.query,
      }
      const alter = async (isDry: boolean): Promise<unknown> =>
        succeeded((await call.admin.settings.alter([change], isDry))[0])
      await call.broker.log.fresh.catchUp()
      const configs = call.broker.member.image().topicByName(nameOf(call))?.configs ?? NO_CONFIGS
      const entries = [...new Map([...configs, ...Object.entries(settings)])]
      const next = new Map(entries.filter((one): one is [string, string] => one[1] !== null))
      if (!acceptsLock && isLockedTopic(next)) {
        // A missing right and an invalid value come before the cost.
        await alter(true)
        refuseNewLock(call.broker.settings, configs, next)
      }
      await alter(dryRun)
    },
  },
}
