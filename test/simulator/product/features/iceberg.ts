// Iceberg tables of the other features' topics. A table has each committed record once and no dead
// letter, also after a rebuild or a restore, and a stream that follows it gets every row.
import { parquetMetadata, parquetSchema } from 'hyparquet'
import { must } from '../../../../src/base/assert.ts'
import { readTable } from '../../../../src/services/iceberg/core/reader.ts'
import { Follower, checkHistory } from '../../../services/iceberg/history.ts'
import { peeking, rowsOfFile, rowsOfTable, type Row } from '../../../services/iceberg/support.ts'
import type { SimBucket } from '../../../sim/object-store.ts'
import { alter } from '../../directed/support.ts'
import { pick, sample } from '../../plan.ts'
import { report, untilSound } from '../../restore/drill.ts'
import type { Feature, Topic, Fixture } from '../fixture.ts'

/** Reads a table as an engine does, which finds a file's columns by their ids. */
async function rowsOf(bucket: SimBucket, topicId: string): Promise<Row[]> {
  const table = await readTable(peeking(bucket), topicId)
  const rows: Row[] = []
  for (const { key } of table?.files ?? []) {
    const bytes = must(bucket.peek(key), 'A listed file exists')
    const { children } = parquetSchema(parquetMetadata(new Uint8Array(bytes).buffer))
    const stored = new Map(children.map(({ element }) => [element.field_id, element.name]))
    for (const row of await rowsOfFile(bytes)) {
      const cells = table?.schema.fields.map(({ id, name }) => [name, row[stored.get(id) ?? '']])
      rows.push(Object.fromEntries(cells ?? []) as Row)
    }
  }
  return rows
}

/** Starts the feature. */
export async function iceberg(world: Fixture): Promise<Feature> {
  const { cluster, prng, site } = world
  const store = peeking(cluster.bucket)
  const topics = sample(prng, world.topics, 2)
  for (const { name } of topics) {
    await alter(cluster, name, {
      'iceberg.enable': 'true',
      'iceberg.commit.interval.ms': pick(prng, ['1000', '3000']),
      'iceberg.snapshot.retention.ms': pick(prng, ['5000', '60000']),
    })
  }
  const streams = new Map<string, Follower>()
  const streamOf = (topicId: string): Follower => {
    const known = streams.get(topicId)
    if (known !== undefined) return known
    const stream = new Follower(store, topicId)
    streams.set(topicId, stream)
    const follow = async (): Promise<void> => {
      for (;;) {
        await stream.poll()
        await cluster.sleep(1000)
      }
    }
    follow().catch(world.fail)
    return stream
  }
  for (const { name } of topics) streamOf(world.ref(name).topicId)
  let rebuilds = 0
  const rebuild = async (): Promise<void> => {
    await cluster.sleep(prng.below(3000))
    if (prng.chance(0.8)) return
    await alter(cluster, pick(prng, topics).name, { 'iceberg.rebuild.id': String(++rebuilds) })
  }

  const checkTopic = async (topic: Topic): Promise<void> => {
    const { topicId } = world.ref(topic.name)
    const stream = streamOf(topicId)
    const places = (await world.read(topic.name)).map((one) => `${one.partition}/${one.offset}`)
    let rows: Row[] = []
    await untilSound(site, async () => {
      const [letter] = await rowsOfTable(store, topicId, 'dead_letters')
      if (letter !== undefined) report([`Dead letter: ${String(letter['reason'])}`], topic.name)
      rows = await rowsOf(cluster.bucket, topicId)
      const found = rows.map(
        (row) => `${Number(row['kafka_partition'])}/${Number(row['kafka_offset'])}`,
      )
      const missing = places.filter((place) => !found.includes(place))
      const extra = found.filter((one, at) => !places.includes(one) || found.indexOf(one) < at)
      report(
        extra.map((one) => `Extra row: ${one}`),
        `Found in the table of ${topic.name}.`,
      )
      const isBehind = stream.restarts === 0 && stream.values.length < rows.length
      return [
        ...missing.map((place) => `The table of ${topic.name} lacks ${place}`),
        ...(isBehind ? [`The stream of ${topic.name} lacks rows`] : []),
      ]
    })
    report([...(topic.rowProblems?.(rows) ?? [])], `Found in the table of ${topic.name}.`)
    await checkHistory(store, topicId)
    world.count('checked rows', rows.length)
    world.count('rebuilt table', stream.restarts)
  }
  const check = async (): Promise<void> => {
    for (const topic of topics) await checkTopic(topic)
  }
  return {
    steps: world.plan.features.includes('settings') ? [rebuild] : [],
    check,
    restored: check,
  }
}
