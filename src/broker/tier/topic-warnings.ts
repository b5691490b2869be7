// Warns of topics whose cold class costs more than it saves, or that have fewer copies than their
// settings name. `topic describe` asks for the warning, and the log gets it once for each version
// of a topic's settings, because Kafka's tools show none. The size of the segments is known only
// later, so a broker with such topics looks again each day.
//
// It also logs the changes that leave records in a store which no broker will erase. A property
// remembers the brokers' defaults, because they can also change in a file, between two starts.
import { OperatingError } from '../../base/errors.ts'
import { NO_CONFIGS, type ConfigMap, type TopicImage } from '../../cluster/image.ts'
import type { ImageDelta } from '../../cluster/image-delta.ts'
import type { Settings } from '../../config/settings.ts'
import { storeNamesOf } from '../../config/topic-locks.ts'
import type { TopicSettings } from '../../config/topic-values.ts'
import { AT_ONCE, Loop, type LoopDeps } from '../../flow/loop.ts'
import { ARCHIVE_RETRY } from '../../flow/retry-policies.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import { DAY_MS } from '../../tier/cost/classes.ts'
import { archivedOf, coldWarnings } from '../../tier/cost/warnings.ts'
import { topicPrefix } from '../../tier/keys.ts'
import { summaryOf } from '../../tier/manifest/summary.ts'
import { pricedStores, type CostSources } from './costs.ts'
import { updateProperty, type TierMember } from './membership.ts'

/** Dependencies of TopicWarnings. */
export interface TopicWarningsDeps extends LoopDeps, CostSources {
  readonly member: TierMember
  readonly settings: Settings
  readonly telemetry: Telemetry
}

/** Only a topic's own settings count. The brokers' defaults may be meant for other topics. */
const WATCHED = ['tier.cold.after.ms', 'tier.stores', 'tier.ack.stores']

const STOPPED =
  'its archive can keep expired and deleted records, until the topic is tiered again or deleted'
const FROZEN = 'without tier.stores, its secondary stores get no new records and keep the old ones'

const DEFAULTS_PROPERTY = 'tier.defaults'
const EACH_DEFAULT = '(each one with the default)'

/** What a topic's settings keep up to date in the stores. */
interface Upkeep {
  readonly isArchiving: boolean
  readonly stores: { readonly length: number }
}

/** The property's value: 0 or 1 for `isArchiving`, and the number of stores. */
const encodeUpkeep = ({ isArchiving, stores: { length } }: Upkeep): string | null =>
  isArchiving || length > 1 ? `${Number(isArchiving)},${length}` : null

function decodeUpkeep(value = ''): Upkeep {
  const [isArchiving, length = 0] = value.split(',').map(Number)
  return { isArchiving: isArchiving === 1, stores: { length } }
}

const isWatched = (topic?: TopicImage): topic is TopicImage =>
  WATCHED.some((name) => topic?.configs.has(name))

/** The warnings of one broker. */
export class TopicWarnings {
  readonly #deps: TopicWarningsDeps
  readonly #loop: Loop
  readonly #logged = new WeakSet<ConfigMap>()
  readonly #remembering: Loop
  #defaults: TopicSettings

  constructor(deps: TopicWarningsDeps) {
    this.#deps = deps
    this.#defaults = deps.settings.topic(NO_CONFIGS)
    const round = (): Promise<number> => Promise.resolve(this.#log())
    this.#loop = new Loop(deps, { name: 'check the cost of classes', pauseMs: DAY_MS, round })
    this.#remembering = new Loop(deps, {
      name: 'remember the defaults of tiering',
      pauseMs: Infinity,
      backoff: ARCHIVE_RETRY,
      round: () =>
        updateProperty(deps.member, DEFAULTS_PROPERTY, () => encodeUpkeep(this.#defaults)),
      onFailure: (error) => {
        if (!(error instanceof OperatingError)) throw error
      },
    })
  }

  start(): void {
    const former = decodeUpkeep(this.#deps.image().property(DEFAULTS_PROPERTY))
    this.#warnOfEnd(EACH_DEFAULT, former, this.#defaults)
    this.#loop.start(AT_ONCE)
    this.#remembering.start(AT_ONCE)
  }

  applied({ before, image, topicConfigs, brokerConfigs, removedTopics }: ImageDelta): void {
    const { settings, telemetry, stores } = this.#deps
    for (const { id, name: topic, configs } of removedTopics) {
      for (const store of settings.topic(configs).stores) {
        if (stores.some(({ name }) => name === store)) continue
        const fields = { topic, store, prefix: topicPrefix(id) }
        telemetry.log('warn', 'a deleted topic stays in a store', fields)
      }
    }
    for (const id of topicConfigs) {
      const [old, topic] = [before.topicById(id), image.topicById(id)]
      if (old === undefined || topic === undefined) continue
      const from = settings.topic(old.configs)
      if (from.isArchiving) this.#warnOfEnd(topic.name, from, settings.topic(topic.configs))
    }
    if (brokerConfigs) {
      const from = this.#defaults
      this.#defaults = settings.topic(NO_CONFIGS)
      this.#warnOfEnd(EACH_DEFAULT, from, this.#defaults)
      this.#remembering.wake()
    }
    if (topicConfigs.some((id) => isWatched(image.topicById(id)))) this.#loop.wake()
  }

  async close(): Promise<void> {
    await Promise.all([this.#loop.close(), this.#remembering.close()])
  }

  /** The warning of a topic, or null. */
  of(name: string): string | null {
    const topic = this.#deps.image().topicByName(name)
    if (topic === undefined) return null
    return [this.#ofCopies(topic), this.#ofCost(topic)].filter(Boolean).join('; ') || null
  }

  #warnOfEnd(topic: string, from: Upkeep, to: Upkeep): void {
    const { telemetry } = this.#deps
    // A leader opens no archive for such a topic while its disk has all records.
    if (from.isArchiving && !to.isArchiving)
      telemetry.log('warn', 'a topic is no longer tiered', { topic, reason: STOPPED })
    if (from.stores.length > 1 && to.stores.length === 0)
      telemetry.log('warn', 'a topic is no longer copied', { topic, reason: FROZEN })
  }

  #ofCopies({ configs }: TopicImage): string | null {
    const values = this.#deps.settings.topic(configs)
    if (!values.isArchiving) {
      if (!configs.get('tier.stores')) return null
      return (
        'tier.stores has no effect, because the topic is not tiered: set ' +
        'remote.storage.enable=true, and leave remote.log.copy.disable off'
      )
    }
    const { length } = storeNamesOf(values)
    if (values.ackStores <= length) return null
    return `tier.ack.stores=${values.ackStores} counts as ${length}, so list more in tier.stores`
  }

  /** The archives that this broker leads refine this warning. */
  #ofCost(topic: TopicImage): string | null {
    if (!topic.configs.has('tier.cold.after.ms')) return null
    const values = this.#deps.settings.topic(topic.configs)
    if (!values.isArchiving) return null
    const names = storeNamesOf(values)
    const stores = pricedStores(this.#deps).filter((one) => names.includes(one.name))
    let { retentionMs, segmentBytes } = archivedOf(values)
    for (const { manifest } of this.#deps.manifests()) {
      if (manifest.topicId !== topic.id) continue
      const { fromMs, toMs, segments, dataBytes } = summaryOf(manifest)
      const spanMs = (toMs ?? 0) - (fromMs ?? 0)
      if (spanMs < DAY_MS) continue
      segmentBytes = dataBytes / segments
      if (values.isDeleting && values.retentionBytes >= 0)
        retentionMs = Math.min(retentionMs, (spanMs * values.retentionBytes) / dataBytes)
      break
    }
    const archived = { ...archivedOf(values), retentionMs, segmentBytes }
    return coldWarnings(archived, stores).join('; ') || null
  }

  /** Returns the pause until the next look. */
  #log(): number {
    const image = this.#deps.image()
    const topics = image
      .topicNames()
      .map((name) => image.topicByName(name))
      .filter(isWatched)
    const { telemetry } = this.#deps
    for (const one of topics.filter(({ configs }) => !this.#logged.has(configs))) {
      const [topic, copies, reason] = [one.name, this.#ofCopies(one), this.#ofCost(one)]
      if (copies !== null)
        telemetry.log('warn', 'a topic has fewer copies than it names', { topic, reason: copies })
      if (reason !== null)
        telemetry.log('warn', 'a cold class costs more than it saves', { topic, reason })
      if ((copies ?? reason) !== null) this.#logged.add(one.configs)
    }
    return topics.length > 0 ? DAY_MS : Infinity
  }
}
