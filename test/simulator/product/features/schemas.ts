// A producer changes its schema while it writes to a topic with validation, over HTTP and Kafka's
// protocol. Each record decodes to the values that it was given, and an id never has two schemas.
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import { buildBatch } from '../../../../src/record/builder.ts'
import { serializer, type Row } from '../../../services/iceberg/support.ts'
import { Violation } from '../../../support/violation.ts'
import { pick } from '../../plan.ts'
import { TOOLS } from '../../records.ts'
import { report } from '../../restore/drill.ts'
import { PARTITIONS } from '../../restore/layout.ts'
import { Unavailable, persist, type Http } from '../../restore/fixture.ts'
import { BROKER, safeMsOf, type Feature, type Fixture } from '../fixture.ts'
import {
  FORMATS,
  change,
  columnProblems,
  sourceOf,
  valuesOf,
  type Field,
  type Values,
} from './evolution.ts'

const NAME = 'clicks'
const HEADERS = { 'content-type': 'application/json' }

/** JSON names the branch of a union if the branches look alike. */
const parse = (text: string): unknown =>
  JSON.parse(
    text,
    (_, value: { double?: number; float?: number } | null) =>
      value?.double ?? value?.float ?? value,
  )

/** Starts the feature. */
export async function schemas(world: Fixture): Promise<Feature> {
  const { cluster, prng, site } = world
  const format = pick(prng, FORMATS)
  const isTiered = await world.create(`topics/${NAME}`, {
    'confluent.value.schema.validation': 'true',
  })
  const book = world.book(NAME)
  const http = world.http(BROKER)
  const sent = new Map<string, Values>()
  const texts = new Map<number, string>()
  let versions: { readonly id: number; readonly fields: readonly Field[] }[] = []
  /** A change whose outcome is unknown. The producer repeats it before anything else. */
  let wanted: readonly Field[] | null = change(prng, format, [], 1)
  let changes = 1

  const register = async (fields: readonly Field[]): Promise<void> => {
    const { text: schema } = sourceOf(format, fields)
    const body = JSON.stringify({ schemaType: format, schema })
    const init = { method: 'POST', headers: HEADERS, body }
    const { status, text } = await site.http(`/subjects/${NAME}-value/versions`, init)
    if (status !== 200 && status !== 409) {
      throw status === 0 || status >= 500 ? new Unavailable(text) : new Violation(text)
    }
    wanted = null
    if (status === 409) return
    const { id } = JSON.parse(text) as { id: number }
    assert.equal(texts.get(id) ?? schema, schema, `Repeated id: ${id} has two schemas`)
    texts.set(id, schema)
    if (versions.every((known) => known.id !== id)) versions.push({ id, fields })
    world.note('schema', { id, schema })
  }
  const produce = async (): Promise<void> => {
    const version = pick(prng, prng.chance(0.7) ? versions.slice(-1) : versions)
    const write = book.begin()
    const [key, partition] = [write.ids.join(), pick(prng, PARTITIONS)]
    const value = valuesOf(prng, version.fields)
    sent.set(key, value)
    if (prng.chance(0.5)) {
      const schema = version === versions.at(-1) ? 'latest' : version.id
      const init = {
        method: 'POST',
        headers: HEADERS,
        body: JSON.stringify({ key, partition, value }),
      }
      const { status, text } = await http(`/v1/topics/${NAME}/records?schema=${schema}`, init)
      assert(status !== 400 && status !== 422, `Refused record: ${init.body} got ${text}`)
      if (status === 200) book.promise(write)
      // A stalled request may meet a later schema.
      else if (schema === 'latest') sent.delete(key)
      return
    }
    const whole = serializer(version.id, sourceOf(format, version.fields))(value)
    const isBroken = world.does('breaks limits', 0.1)
    if (isBroken) write.fate = 'refused'
    const bytes = isBroken ? whole.subarray(0, -1) : whole
    const record = { timestampMs: site.wallMs(), key: Buffer.from(key), value: bytes }
    const [topic, batch] = [world.ref(NAME), buildBatch([record], {}, TOOLS)]
    const leader = await cluster.client.leaderOf(topic, partition)
    const result = await cluster.client.produceTo(leader, topic, batch, { partition })
    const isRefused = result.errorCode === ErrorCode.INVALID_RECORD
    assert(isBroken || !isRefused, `Refused record: ${result.errorMessage}`)
    if (result.errorCode === 0 && !isBroken) book.promise(write)
  }
  const step = async (): Promise<void> => {
    if (wanted === null && prng.chance(0.25)) {
      wanted = change(prng, format, versions.at(-1)?.fields ?? [], ++changes)
    }
    if (wanted !== null) await register(wanted)
    await produce()
  }

  const decoding: Http = (path, init) => http(path.replace('?', '?decode=true&'), init)
  const check = async (): Promise<void> => {
    const records = await world.read(NAME, decoding)
    const problems = [...book.problems(records.map(({ key }) => key))]
    for (const { key, value } of records.filter((one) => sent.has(one.key))) {
      const text = JSON.stringify(sent.get(key))
      const isSame = value?.startsWith('{') && isDeepStrictEqual(parse(value), sent.get(key))
      if (isSame !== true) problems.push(`Wrong value: ${key} is ${value}, and was ${text}`)
    }
    report(problems, `Found in the records of ${format}.`)
    world.count(`checked ${format} records`, records.length)
  }
  const rowProblems = (rows: readonly Row[]): Iterable<string> => columnProblems(rows, sent)
  world.topics.push({ name: NAME, isTiered, rowProblems })
  await persist(site, step)
  return {
    steps: [step],
    check,
    async restored(disaster) {
      book.excuse(safeMsOf(isTiered, disaster), disaster.lostMs)
      await check()
      // The producer starts again, and registers the schemas that the restore may have lost.
      const [all, last] = [versions, wanted]
      versions = []
      for (const { fields } of all) await persist(site, () => register(fields))
      wanted = last
    },
  }
}
