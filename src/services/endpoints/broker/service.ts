// Sends events from a gateway or from the intake to the leaders of their partitions.
//
// After a topic has gained partitions, the first delivery of an event may lie in another one. A
// broker therefore asks all partitions once for their layouts, which are the numbers of partitions
// that their recent events were stored with. It then looks for each event where those put it. A
// leader that has answered for one number refuses all smaller ones, so no copy can slip in behind.
// A partition that stays offline is left out with a warning, or it would refuse all events.
import { must } from '../../../base/assert.ts'
import { Cache } from '../../../base/collections/cache.ts'
import { ErrorCode } from '../../../base/error-codes.ts'
import { FormatError, KafkaError, OperatingError } from '../../../base/errors.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import { hasCode, unknownTopic } from '../../../broker/cluster-log/partition-lookup.ts'
import { rejectInternal } from '../../../broker/upstream/broker-upstream.ts'
import { HELD_BACK_ADVICE, HISTORY_LEVEL, allowsHistory } from '../../../cluster/decide/features.ts'
import type { TopicImage } from '../../../cluster/image.ts'
import { writeGeneration } from '../../../cluster/links/retries.ts'
import { LogLimiter } from '../../../flow/log-limiter.ts'
import type { Appended } from '../../../ports/upstream.ts'
import { CRC_EXCLUDED_BYTES, HEADER_BYTES, crc } from '../../../record/header.ts'
import { readBatch } from '../../../record/reader.ts'
import { markOf, partitionOf, type Event, MAY_REPEAT } from '../core/record.ts'
import {
  EVENTS_BYTES_MAX,
  type EventPlace,
  type EventTarget,
  type Events,
} from '../ports/events.ts'
import { EventLeaders } from './leaders.ts'
import { OFFER_EVENTS, type Offer, type Verdicts } from './methods.ts'

/** Earlier layouts expire, so they are asked for again after this time. */
const LAYOUTS_MS = 3_600_000
/** Layouts that lack those of an offline partition are asked for again after this time. */
const OFFLINE_MS = 1_000
/** The errors of a partition that has had no working leader for the time of a failover. */
const OFFLINE = [ErrorCode.LEADER_NOT_AVAILABLE, ErrorCode.NOT_LEADER_OR_FOLLOWER] as const
/** Maximum number of topics whose layouts are cached. */
const TOPICS_MAX = 10_000

/** The part of an offer that all partitions share. */
type Terms = Pick<Offer, 'topicId' | 'partitions' | 'isFromIntake'>

/** The earlier layouts of a topic. */
interface Layouts {
  readonly earlier: Promise<readonly number[]>
  untilMs: number
}

/** The events of one broker. */
export class EventService implements Events {
  readonly leaders: EventLeaders
  readonly #broker: Shared
  readonly #layouts = new Cache<string, Layouts>({ entriesMax: TOPICS_MAX })
  readonly #warnings = new LogLimiter()
  /** Resolves once all events from the intake so far have been looked for. */
  #searched: Promise<unknown> = Promise.resolve()

  constructor(broker: Shared) {
    this.#broker = broker
    this.leaders = new EventLeaders(broker)
  }

  start(): void {
    this.leaders.loop.start()
  }

  close(): Promise<void> {
    return this.leaders.loop.close()
  }

  async store(to: EventTarget, batch: Uint8Array): Promise<readonly EventPlace[]> {
    const { member, log, tiering } = this.#broker
    rejectInternal(to.topic)
    if (!this.#isOffered) throw new KafkaError(ErrorCode.UNSUPPORTED_VERSION, this.#needsLevel)
    const events = this.#eventsOf(batch)
    const find = (): TopicImage | undefined => {
      const topic = member.image().topicByName(to.topic)
      return (to.expectedId ?? topic?.id) === topic?.id ? topic : undefined
    }
    const topic = find() ?? (await log.fresh.catchUp().then(find))
    if (topic === undefined) throw unknownTopic()
    const yields = to.yields === 'if-behind' ? tiering?.mayBeBehind : to.yields === 'always'
    if (yields === true && events.some(({ key }) => key !== null)) {
      const text = 'Earlier events may still be in the intake'
      throw new KafkaError(ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, text)
    }
    return this.#store(topic.id, events, false)
  }

  /** Stores an event from the intake. Beside older brokers it calls `append`, as they would. */
  async drain(
    topicId: string,
    batch: Uint8Array,
    append: () => Promise<Appended>,
  ): Promise<Appended> {
    if (!this.#isOffered) {
      const { clock, telemetry } = this.#broker.ports
      if (this.#warnings.admits(clock.monotonicMs()))
        telemetry.log('warn', MAY_REPEAT, { topicId, why: this.#needsLevel })
      return append()
    }
    const [place] = await this.#store(topicId, this.#eventsOf(batch), true)
    const { offset, ...rest } = must(place, 'An event has a place')
    return { ...rest, baseOffset: offset, endOffset: offset + 1 }
  }

  /** Whether every leader filters events, also after a rollback. */
  get #isOffered(): boolean {
    const { member, settings } = this.#broker
    return allowsHistory(member.image(), settings.broker.finalizesFeatures)
  }

  get #needsLevel(): string {
    const advice = this.#broker.member.image().isAlone ? HELD_BACK_ADVICE : 'upgrade all brokers'
    return `Endpoints need stratalog.version ${HISTORY_LEVEL}: ${advice}.`
  }

  #eventsOf(batch: Uint8Array): Event[] {
    const { compression, crypto } = this.#broker.ports
    try {
      const sum = crypto.crc32c(batch.subarray(CRC_EXCLUDED_BYTES))
      if (batch.length < HEADER_BYTES || sum !== crc(batch, 0))
        throw new FormatError('The checksum of the batch is wrong')
      const records = readBatch(batch, 0, { compression, decompressedMax: EVENTS_BYTES_MAX })
      return Array.from(records, ({ key, value, headers }) => {
        const mark = markOf(headers)
        if (mark === null) throw new FormatError('A record has no identity')
        return { identity: mark.identity, key, value, headers: headers.slice(0, -1) }
      })
    } catch (error) {
      if (!(error instanceof FormatError)) throw error
      throw new KafkaError(ErrorCode.CORRUPT_MESSAGE, `Cannot read the events: ${error.message}`)
    }
  }

  async #store(topicId: string, events: Event[], isFromIntake: boolean): Promise<EventPlace[]> {
    const { member, log } = this.#broker
    const topic = member.image().topicById(topicId)
    if (topic === undefined) throw unknownTopic()
    const terms = { topicId, partitions: topic.partitions.size, isFromIntake }
    const places = new Map<Event, EventPlace>()
    const offer = (layout: number, some: Event[], isSearch: boolean): Promise<unknown> => {
      const groups = Map.groupBy(some, (event) => partitionOf(event, layout))
      const calls = Array.from(groups, async ([partition, own]) => {
        const events = isSearch ? own.map((one) => ({ ...one, value: null })) : own
        const verdicts = await this.#ask({ ...terms, partition, isSearch, events })
        for (const [at, place] of verdicts.places.entries())
          if (place.offset >= 0) places.set(own[at] as Event, { partition, ...place })
      })
      return Promise.all(calls)
    }
    try {
      const earlier = await this.#earlierLayouts(topic, terms)
      if (earlier.length > 0) {
        const searching = Promise.all(earlier.map((layout) => offer(layout, events, true)))
        // The drain starts many events at once, and they must stay in order.
        if (isFromIntake)
          await (this.#searched = Promise.allSettled([this.#searched, searching]).then(() => null))
        await searching
      }
      const unknown = events.filter((event) => !places.has(event))
      await offer(terms.partitions, unknown, false)
    } catch (error) {
      if (!hasCode(error, ErrorCode.INVALID_PARTITIONS)) throw error
      await log.fresh.catchUp()
      if (member.image().topicById(topicId)?.partitions.size !== terms.partitions)
        return this.#store(topicId, events, isFromIntake)
      throw new OperatingError('retry', 'The topic is gaining partitions: retry', error)
    }
    return events.map((event) => must(places.get(event), 'A leader answers for each event'))
  }

  #earlierLayouts({ name }: TopicImage, terms: Terms): Promise<readonly number[]> | [] {
    const { member, ports } = this.#broker
    const { topicId, partitions, isFromIntake } = terms
    if (partitions === 1) return []
    const key = [topicId, partitions, isFromIntake, writeGeneration(member.image(), name)].join()
    const known = this.#layouts.get(key)
    if (known !== undefined && ports.clock.monotonicMs() < known.untilMs) return known.earlier
    const asking = this.#askLayouts(name, terms)
    const layouts = { earlier: asking.then(({ earlier }) => earlier), untilMs: Infinity }
    this.#layouts.set(key, layouts)
    asking.then(
      ({ lastingMs }) => (layouts.untilMs = ports.clock.monotonicMs() + lastingMs),
      () => (layouts.untilMs = -Infinity),
    )
    return layouts.earlier
  }

  /** The drain refuses no event by waiting, so it needs all partitions. */
  async #askLayouts(
    topic: string,
    terms: Terms,
  ): Promise<{ earlier: number[]; lastingMs: number }> {
    const { clock, telemetry } = this.#broker.ports
    const { partitions, isFromIntake } = terms
    const offline: number[] = []
    const asking = Array.from({ length: partitions }, (_, partition) =>
      this.#ask({ ...terms, partition, isSearch: true, events: [] }).catch((error: unknown) => {
        if (isFromIntake || !hasCode(error, ...OFFLINE)) throw error
        if (offline.push(partition) === partitions) throw error
        return { layouts: [] }
      }),
    )
    const all = (await Promise.all(asking)).flatMap(({ layouts }) => layouts)
    const earlier = [...new Set(all)].filter((one) => one < partitions)
    if (offline.length === 0)
      return { earlier, lastingMs: earlier.length === 0 ? Infinity : LAYOUTS_MS }
    const why = `if the topic has grown; these partitions are offline: ${offline.join(', ')}`
    if (this.#warnings.admits(clock.monotonicMs(), topic))
      telemetry.log('warn', MAY_REPEAT, { topic, why })
    return { earlier, lastingMs: OFFLINE_MS }
  }

  /** The drain repeats by itself, in order. */
  #ask(offer: Offer): Promise<Verdicts> {
    const { topicId, partition, isFromIntake } = offer
    return this.#broker.log.route(
      { topicId, partition },
      {},
      {
        kind: isFromIntake ? 'single attempt' : 'idempotent write',
        local: () => this.leaders.offer(offer),
        remote: (send) => send(OFFER_EVENTS, offer),
      },
    )
  }
}
