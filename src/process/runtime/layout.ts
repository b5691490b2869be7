// Finds and creates the topics of a processor. Its own topics and its group share one prefix:
//
//   NAME.processor           a table with the program, the workers and their leases; also the group
//   NAME.processor.shuffle   the messages between tasks, in one partition for each task
//   NAME.processor.skipped   the records that an operator has skipped, if there are any
//   NAME.processor.state-N   the changelog of task N. It has one partition, so it can be a table
import type { NewTopic, Topic } from '../../client/client.ts'
import { pathOf } from '../../client/transport.ts'
import { ProcessorError } from '../core/error.ts'
import { stepsOf, targetsOf, type Program, type Target } from '../core/graph.ts'
import { Alarm } from './alarm.ts'
import { Feed } from './feed.ts'
import { orMissing, passing, refusalOf, type Gateway } from './gateway.ts'

/** Ends the name of a processor's table and group. */
export const SUFFIX = '.processor'
/** The most tasks of a processor. */
export const TASKS_MAX = 64
const TASKS_MIN = 4
const INPUTS_MAX = 250
const BATCH_BYTES_DEFAULT = 1_048_588
const TIERED = 'remote.storage.enable'
const DAY_MS = 86_400_000
/** The least time between two requests for the end of a table's partition, on average. */
const PROBE_MS = 4

const OWN_SETTINGS = {
  'cleanup.policy': 'compact',
  'delete.retention.ms': `${DAY_MS}`,
  'segment.bytes': `${64 << 20}`,
  // A message's JSON can take six bytes for one of a value.
  'max.message.bytes': `${8 << 20}`,
}
/** Heartbeats fill the table, and only sealed segments are compacted. */
const CONTROL_SETTINGS = { 'segment.bytes': `${8 << 20}` }

/** Returns the name of a processor's shuffle topic. */
export const shuffleTopicOf = (name: string): string => `${name}${SUFFIX}.shuffle`
/** Returns the name of a task's changelog. */
export const stateTopicOf = (name: string, task: number): string => `${name}${SUFFIX}.state-${task}`

type Rewind = Readonly<Record<'partition' | 'end', number>>

/** The facts of a topic that a task needs. */
export interface TopicLayout extends Pick<Topic, 'id' | 'name' | 'partitions'> {
  /** Equal in all copies that links have made, which have the same offsets. */
  readonly originalId: string
  /** The ends to which links have truncated its partitions, the earliest first. */
  readonly rewinds: readonly Rewind[]
  /** Set for a mirror. */
  readonly readOnly?: string
  /** Set without the right DescribeConfigs. All settings then seem to be the defaults. */
  readonly hidesSettings?: true
  readonly batchBytesMax: number
  /** The age of the oldest record that it takes. */
  readonly ageMsMax: number
  readonly tombstoneMs: number
  readonly isCompacted: boolean
  /** Whether retention leaves each key's last value. */
  readonly keepsKeys: boolean
  readonly isTable: boolean
  readonly isValidated: boolean
  readonly isTiered: boolean
}

/** An input topic does not exist. */
export class MissingInput extends ProcessorError {}

/** Reads a gateway's description of a topic. */
export function layoutOf(topic: Topic): TopicLayout {
  const { id, settings } = topic
  const has = (setting: string, word = /true/i): boolean => word.test(settings[setting] ?? '')
  return {
    originalId: id,
    rewinds: [],
    ...topic,
    batchBytesMax: Number(settings['max.message.bytes'] ?? BATCH_BYTES_DEFAULT),
    ageMsMax: has('message.timestamp.type', /append/i)
      ? Infinity
      : Math.min(
          Number(settings['message.timestamp.before.max.ms'] ?? Infinity),
          // Governance and compliance refuse a record that is past the retention.
          has('tier.lock.mode', /ance/i) ? Number(settings['retention.ms']) : Infinity,
        ),
    tombstoneMs: Number(settings['delete.retention.ms'] ?? DAY_MS),
    isCompacted: has('cleanup.policy', /compact/),
    keepsKeys: settings['cleanup.policy'] === 'compact',
    isTable: has('table.enable'),
    isValidated: has('confluent.value.schema.validation'),
    isTiered: has(TIERED) || has('storage.mode', /bucket/),
  }
}

/** Returns the offset that a reset has chosen, or 0 in a partition that the topic has gained. */
export const startIn = (
  starts: Readonly<Record<string, number>>,
  { id, name, originalId }: TopicLayout,
  partition: number,
): number | undefined =>
  starts[`${id} ${partition}`] ??
  starts[`${originalId} ${partition}`] ??
  (partition >= Number(starts[name]) ? 0 : undefined)

const describe = (gateway: Gateway, name: string, step: string | undefined): Promise<Topic> =>
  gateway.json(pathOf(name), { purpose: `describe the topic '${name}'`, step })

interface Wanted extends NewTopic {
  readonly step?: string | undefined
  readonly isTable?: boolean | undefined
}

/** The topics of a processor at one moment. */
export class Layout {
  readonly name: string
  /** The default number of tasks, until `complete` has set it. */
  tasks: number = TASKS_MIN
  readonly #gateway: Gateway
  readonly #program: Program
  readonly #topics = new Map<string, TopicLayout>()
  /** The outputs that have a schema for their keys. */
  readonly keyed: Set<string> = new Set()
  readonly #probes = new Map<string, { next?: Promise<number[]> | undefined; atMs: number }>()
  #widest = 1
  #tiering = {}

  constructor(gateway: Gateway, name: string, program: Program) {
    this.name = name
    this.#gateway = gateway
    this.#program = program
  }

  topic(name: string): TopicLayout {
    return this.#topics.get(name) as TopicLayout
  }

  equals(other: Layout): boolean {
    const same = (topic: TopicLayout): boolean =>
      JSON.stringify(topic) === JSON.stringify(other.topic(topic.name))
    const topics = [...this.#topics.values()].filter(({ name }) => other.#topics.has(name))
    return topics.every(same) && this.keyed.size === other.keyed.size
  }

  /** Finds the inputs, and creates the processor's table. */
  async begin(): Promise<void> {
    const written = new Set(targetsOf(this.#program).map(({ topic }) => topic))
    const finds = stepsOf(this.#program, 'source').map(async ({ topic, label: step }) => {
      const found = await this.#find(topic, step)
      if (found === null && !written.has(topic)) {
        const remedy = `create it with 'stratalog topic create ${topic}'`
        throw new MissingInput(`Step ${step} finds no such topic: ${remedy}.`, { step, topic })
      }
      this.#widest = Math.max(this.#widest, found?.partitions ?? 1)
      // A restore must bring back state and results if it brings back their input.
      if (found?.isTiered) this.#tiering = { [TIERED]: 'true' }
    })
    await Promise.all(finds)
    this.tasks = Math.min(TASKS_MAX, Math.max(TASKS_MIN, this.#widest))
    const control = { partitions: 1, isTable: true, settings: CONTROL_SETTINGS }
    await this.#ensure(this.name + SUFFIX, control)
  }

  /** Creates all other topics. With `isRemote`, the changelogs become tables. */
  async complete(tasks: number, isRemote: boolean, encodesKeys = false): Promise<void> {
    this.tasks = tasks
    const wanted = new Map<string, Wanted>()
    for (const { topic, label: step, isTable } of targetsOf(this.#program))
      if (isTable || !wanted.has(topic))
        wanted.set(topic, { step, isTable, partitions: this.#widest })
    const settings = OWN_SETTINGS
    wanted.set(shuffleTopicOf(this.name), { partitions: tasks, settings })
    for (let task = 0; task < tasks; task++)
      wanted.set(stateTopicOf(this.name, task), { partitions: 1, isTable: isRemote, settings })
    await Promise.all([...wanted].map(([name, topic]) => this.#ensure(name, topic)))
    for (const { topic, label: step, registry } of targetsOf(this.#program)) {
      const call = { purpose: `look up the subject '${topic}-key'`, step }
      const path = `/subjects/${topic}-key/versions/latest`
      if (encodesKeys && registry && (await this.#gateway.send(path, call).catch(orMissing)))
        this.keyed.add(topic)
    }
    const inputs = new Set(stepsOf(this.#program, 'source').map(({ topic }) => this.topic(topic)))
    const share = [...inputs].reduce((sum, one) => sum + Math.ceil(one.partitions / tasks), 0)
    if (share > INPUTS_MAX)
      throw new ProcessorError(`A task can read ${INPUTS_MAX} partitions: set more 'tasks'.`)
  }

  /** Names a topic that hides its settings, or one of its own that can lose state. */
  get warning(): string | undefined {
    for (const { name, hidesSettings, keepsKeys, isTiered } of this.#topics.values()) {
      if (hidesSettings) return `It can miss a loss without DescribeConfigs on '${name}'.`
      if (!name.startsWith(this.name + SUFFIX)) continue
      if (!keepsKeys)
        return `Retention would delete state in '${name}': set cleanup.policy=compact.`
      if (!isTiered && TIERED in this.#tiering)
        return `A restore would lose '${name}': set ${TIERED}=true.`
    }
    return undefined
  }

  /** Throws a passing error if an input has been made anew, or has gained partitions. */
  async confirmInputs(gateway: Gateway): Promise<void> {
    const checks = stepsOf(this.#program, 'source').map(async ({ topic, label }) => {
      const { id, partitions } = await describe(gateway, topic, label)
      const known = this.topic(topic)
      if (id !== known.id || partitions !== known.partitions)
        throw passing(`The topic '${topic}' has changed`)
    })
    await Promise.all(checks)
  }

  /** Creates the topic for skipped records. */
  async skipped(): Promise<Target> {
    const topic = `${this.name}${SUFFIX}.skipped`
    const settings = {
      'retention.ms': '-1',
      'max.message.bytes': OWN_SETTINGS['max.message.bytes'],
    }
    await this.#ensure(topic, { partitions: 1, settings })
    return { label: 'skipped', topic }
  }

  /** Returns the ends of a topic from after this call. The tasks of a worker share the requests. */
  endsOf(topic: string): Promise<number[]> {
    const { partitions: length } = this.topic(topic)
    const probe = this.#probes.get(topic) ?? { atMs: 0 }
    this.#probes.set(topic, probe)
    const ask = async (): Promise<number[]> => {
      await new Alarm().sleep(Math.min(probe.atMs - Date.now(), 0) + PROBE_MS * length)
      probe.next = undefined
      probe.atMs = Date.now()
      const ends = Array.from({ length }, (_, partition) =>
        new Feed(this.#gateway, { topic, partition, position: 0, pageBytes: 0 }).probe(),
      )
      return Promise.all(ends).catch(async (error: unknown) => {
        const throttle = refusalOf(error, 429)
        if (throttle === undefined) throw error
        await new Alarm().sleep(throttle.retryAfterMs)
        return this.endsOf(topic)
      })
    }
    return (probe.next ??= ask())
  }

  async #find(name: string, step: string | undefined): Promise<TopicLayout | null> {
    const topic = await describe(this.#gateway, name, step).catch(orMissing)
    if (topic !== null) this.#topics.set(name, layoutOf(topic))
    return topic && this.topic(name)
  }

  async #ensure(name: string, { step, isTable, partitions, settings }: Wanted): Promise<void> {
    const found = await this.#find(name, step)
    if (found !== null && (!isTable || found.isTable)) return
    const json = found ? {} : { partitions, settings: { ...settings, ...this.#tiering } }
    const purpose = `create the ${isTable ? 'table' : 'topic'} '${name}'`
    const path = isTable ? `/v1/tables/${name}` : pathOf(name)
    try {
      await this.#gateway.json(path, { method: 'PUT', json, purpose, step })
    } catch (error) {
      // Another worker may have been faster.
      if (found !== null || refusalOf(error, 409) === undefined) throw error
    }
    if ((await this.#find(name, step)) === null) throw passing(`'${name}' is not ready`)
  }
}
