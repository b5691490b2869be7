// Adds Iceberg tables and the intake to a drill. A table has exactly the records of the line that
// goes on (INV-113). Only the line that has the bucket changes tables, intake objects and receipts
// (INV-114). A request in the intake is committed, and no log has it twice (INV-115).
//
// A receipt counts as an acknowledgement by the line that writes it, so the drill's checkers apply.
import { must } from '../../../src/base/assert.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { NAMED_PRODUCER_ID_MIN } from '../../../src/record/named-producers.ts'
import { decodeMark } from '../../../src/tier/bucket/history-mark.ts'
import { Inbox } from '../../../src/tier/intake/inbox.ts'
import {
  INTAKE_PREFIX,
  intakeKey,
  parseIntakeKey,
  parseReceipt,
} from '../../../src/tier/intake/intake-keys.ts'
import { decodeIntake } from '../../../src/tier/intake/intake-object.ts'
import { decodeReceipts } from '../../../src/tier/intake/receipt.ts'
import { HISTORY_KEY } from '../../../src/tier/keys.ts'
import { kindOf } from '../../../src/tier/kinds.ts'
import type { TopicRef } from '../../broker/requests.ts'
import { peeking, rowsOfTable } from '../../services/iceberg/support.ts'
import { simCrypto } from '../../sim/crypto.ts'
import type { SimBucket } from '../../sim/object-store.ts'
import { wrapped } from '../../support/stores.ts'
import { untilNone } from '../../support/wait.ts'
import { isRetriable } from '../client.ts'
import { alter } from '../directed/support.ts'
import { pick } from '../plan.ts'
import { TOOLS, decodeBatches, encodeBatch } from '../records.ts'
import type { Line } from './line.ts'

/** The time in which a table catches up, and drops the rows below the log's start. */
const SETTLED_MS = 120_000

/** Returns how the table of a topic differs from its partition 0. */
export async function tableProblems(
  { cluster }: Line,
  bucket: SimBucket,
  topic: TopicRef,
): Promise<string[]> {
  const records = (await cluster.client.readAll(topic)).map((one) => `${one.offset} ${one.value}`)
  const rows = (await rowsOfTable(peeking(bucket), topic.topicId)).map(
    (row) => `${String(row['kafka_offset'])} ${String(row['value'])}`,
  )
  const missing = new Set(records)
  const extra = rows.filter((row) => !missing.delete(row))
  return [...extra.map((row) => `has ${row}`), ...Array.from(missing, (one) => `lacks ${one}`)]
}

/** The tables and the intake of a family. */
export class Services {
  readonly #bucket: SimBucket
  readonly #inbox: Inbox
  /** A topic without an archive. It takes records while the bucket is ahead. */
  readonly #plain: TopicRef
  /** The line that has written each mark, by its token. */
  readonly #holders = new Map<string, Line>()
  /** The keys of the requests that got a 202, and of those with a committed receipt. */
  readonly #accepted = new Set<string>()
  readonly #committed = new Set<string>()

  private constructor({ cluster }: Line, plain: TopicRef) {
    const { bucket, clock, prng } = cluster
    const crypto = simCrypto(prng.fork(), TOOLS.crypto)
    this.#bucket = bucket
    this.#inbox = new Inbox({ store: bucket.connect(), clock, crypto, isolated: true })
    this.#plain = plain
  }

  /** Gives the topics of a running line their tables, and restarts it under watch. */
  static async start(line: Line): Promise<Services> {
    const { cluster } = line
    const services = new Services(line, await cluster.client.createTopic('plain'))
    for (const { name } of services.#topicsOf(line)) {
      await alter(cluster, name, {
        'retention.ms': '-1',
        'iceberg.enable': 'true',
        'iceberg.commit.interval.ms': pick(cluster.prng, ['1000', '1000', '5000']),
        'iceberg.snapshot.retention.ms': '5000',
      })
    }
    await line.stop()
    services.watch(line)
    await line.start()
    return services
  }

  #topicsOf({ family }: Line): TopicRef[] {
    return [...family.topics.filter(({ name }) => name !== 'compacted'), this.#plain]
  }

  /** Observes the writes of a line from its next start on. */
  watch(line: Line): void {
    for (const machine of line.cluster.machines) {
      const note = (key: string, bytes?: Uint8Array): void => {
        if (machine.bucket === this.#bucket) this.#note(line, key, bytes)
      }
      machine.wrapStore = (store): ObjectStore => ({
        ...wrapped(store),
        put(key, body, options) {
          note(key, body instanceof Uint8Array ? body : undefined)
          return store.put(key, body, options)
        },
        delete(keys, call) {
          for (const key of keys) note(key)
          return store.delete(keys, call)
        },
      })
    }
  }

  #note(line: Line, key: string, bytes?: Uint8Array): void {
    const markIn = (object: Uint8Array) => decodeMark(TOOLS.crypto, object)
    if (key === HISTORY_KEY && bytes && !markIn(bytes).isChallenged)
      this.#holders.set(markIn(bytes).token, line)
    const kind = kindOf(key) ?? ''
    if (!/^(iceberg|intake|receipt|rejected)/.test(kind)) return
    const mark = this.#bucket.peek(HISTORY_KEY)
    if (mark === null || this.#holders.get(markIn(mark).token) !== line) {
      line.cluster.scheduler.schedule(0, () => {
        throw new Error(`INV-114: a copy changes ${key}, although the bucket is ahead`)
      })
    }
    if (kind === 'receipt' && bytes) this.#acknowledge(line, key, bytes)
  }

  #acknowledge(line: Line, key: string, bytes: Uint8Array): void {
    const name = must(parseIntakeKey(key), 'A receipt has a name')
    const [receipt] = decodeReceipts(bytes)
    const topic = line.family.topics.find(({ topicId }) => topicId === name.topicId)
    const object = this.#bucket.peek(intakeKey(name))
    if (receipt?.state !== 'committed') return
    this.#committed.add(intakeKey(name))
    if (topic === undefined || object === null) return
    const batch = decodeIntake(TOOLS.crypto, object).requests[0]?.[0]?.bytes ?? null
    const { value } = must(decodeBatches(batch, 0).records[0], 'A request has a record')
    const offset = receipt.partitions[0]?.baseOffset ?? -1
    line.acked.push({ topic, offset, value, atMs: line.cluster.nowMs })
    line.family.kept.add(value)
  }

  /** Sends one record to the topic without an archive, and one to the intake as a gateway does. */
  async write(line: Line): Promise<void> {
    const { cluster, family } = line
    const { client, clock, prng } = cluster
    const id = family.count++
    const producer = { producerId: NAMED_PRODUCER_ID_MIN + id, producerEpoch: 0, baseSequence: 0 }
    const bytes = encodeBatch([{ key: 'k', value: `<${id}>` }], clock.wallMs(), producer)
    const { topicId } = pick(prng, this.#topicsOf(line))
    const receipt = await this.#inbox.put(topicId, [{ partition: 0, bytes }])
    this.#accepted.add(intakeKey(must(parseReceipt(receipt), 'A receipt is valid').name))
    try {
      const { leaderId } = await client.describe(this.#plain)
      await client.produceTo(leaderId, this.#plain, [`<${family.count++}>`])
    } catch (error) {
      if (!isRetriable(error)) throw error
    }
  }

  /** Throws unless the intake and the tables settle. */
  async check(line: Line): Promise<void> {
    const { cluster } = line
    const settle = (rule: string, problemsOf: () => Promise<string[]>): Promise<void> => {
      const failure = (problems: string): Error => new Error(`${rule} ${problems}`)
      return untilNone(rule, problemsOf, {
        time: cluster,
        limitMs: SETTLED_MS,
        everyMs: 3000,
        failure,
      })
    }
    await settle('INV-115: the intake keeps', () =>
      Promise.resolve(this.#bucket.keys(INTAKE_PREFIX)),
    )
    const lost = [...this.#accepted].find((key) => !this.#committed.has(key))
    if (lost !== undefined) throw new Error(`INV-115: ${lost} is gone, and was never committed`)
    const image = cluster.machine(1).broker.member.image()
    for (const topic of this.#topicsOf(line).filter(({ topicId }) => image.topicById(topicId))) {
      const values = (await cluster.client.readAll(topic)).map(({ value }) => value)
      const twice = values.find((value, at) => values.indexOf(value) < at)
      if (twice !== undefined) throw new Error(`INV-115: ${topic.name} has ${twice} twice`)
      if (image.topicById(topic.topicId)?.configs.has('iceberg.enable') === true)
        await settle(`INV-113: the table of ${topic.name}`, () =>
          tableProblems(line, this.#bucket, topic),
        )
    }
  }
}
