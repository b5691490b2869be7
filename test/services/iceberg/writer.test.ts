// The commit protocol, the stored formats and the plans of upkeep, without a broker.
import avsc from 'avsc'
import { expect, test } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { must } from '../../../src/base/assert.ts'
import { MiB } from '../../../src/base/units.ts'
import { FIRST_COLUMNS } from '../../../src/services/iceberg/core/format/columns.ts'
import { decodeManifest } from '../../../src/services/iceberg/core/format/manifest.ts'
import {
  emptyMetadata,
  readableOf,
  withSnapshot,
} from '../../../src/services/iceberg/core/format/metadata.ts'
import {
  withoutExpired,
  type Metadata,
} from '../../../src/services/iceberg/core/format/metadata.ts'
import { icebergHeadKey } from '../../../src/services/iceberg/core/head.ts'
import { keyOfPath, readTable } from '../../../src/services/iceberg/core/reader.ts'
import { convert } from '../../../src/services/iceberg/core/rows/convert.ts'
import { planUpkeep, type KnownFile } from '../../../src/services/iceberg/core/upkeep.ts'
import {
  TableWriter,
  engineUrl,
  type Side,
  type WriterDeps,
} from '../../../src/services/iceberg/core/writer.ts'
import { listAll } from '../../../src/tier/bucket/bulk-operations.ts'
import { JOB_TOOLS } from '../../sim/iceberg-jobs.ts'
import { TOOLS, encodeBatch } from '../../simulator/records.ts'
import { checkHistory } from './history.ts'
import { rowsOfTable } from './support.ts'

const topicId = '01234567-89ab-4def-8123-456789abcdef'

function depsOf(): WriterDeps {
  let nowMs = 0
  const clock = { wallMs: () => (nowMs += 1000) }
  return { ...TOOLS, store: openMemoryStore(), topicId, clock, confirm: () => Promise.resolve() }
}

function append(writer: TableWriter, from: number, value: string, side?: Side): Promise<void> {
  const batch = encodeBatch([{ key: '', value }], 0, { baseOffset: from })
  const job = { slices: [{ partition: 0, from }], schemas: new Map(), hasSubject: false }
  const converted = convert({ kind: 'convert', columns: FIRST_COLUMNS, ...job }, [batch], JOB_TOOLS)
  const { files: added, columns } = converted
  const topics = { operation: 'append', added, columns, nextOffsets: [from + 1] } as const
  return writer.commit({ topics }, side)
}

async function keysOf({ store }: WriterDeps, end: string): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of listAll(store, '')) if (key.endsWith(end)) keys.push(key)
  return keys
}

test('Of two writers at one version, one commits and the other leaves orphans', async () => {
  const deps = depsOf()
  const [first, second] = [await TableWriter.open(deps), await TableWriter.open(deps)]
  await append(first, 0, 'first')
  await expect(append(second, 0, 'second')).rejects.toMatchObject({ kind: 'fenced' })
  await expect(second.sweep()).rejects.toMatchObject({ kind: 'fenced' })
  expect(await keysOf(deps, '.parquet')).toHaveLength(2)
  await first.sweep()
  expect(await keysOf(deps, '.parquet')).toHaveLength(1)
  expect(await rowsOfTable(deps.store, topicId)).toMatchObject([{ value: 'first' }])
})

test.each([0, 40])('A second rebuild spares the files of the first: %i commits', async (count) => {
  const deps = depsOf()
  const writer = await TableWriter.open(deps)
  await writer.stage(1)
  await append(writer, 0, 'staged', 'staged')
  for (let at = 0; at <= count; at++) await append(writer, at, 'old')
  await writer.promote()
  const inUse = writer.tables.topics.files.map(({ path }) => keyOfPath(topicId, path))
  for (let at = 1; at <= count; at++) await append(writer, at, 'rebuilt')
  await writer.stage(2)
  await append(writer, 0, 'again', 'staged')
  await writer.promote()
  await writer.sweep()
  expect(await keysOf(deps, '.parquet')).toContain(inUse[0])
})

test('TableWriter.sweep() spares the files of a commit in flight', async () => {
  const deps = depsOf()
  const sweeper = await TableWriter.open(deps)
  await append(await TableWriter.open({ ...deps, confirm: () => sweeper.sweep() }), 0, 'kept')
  expect(await rowsOfTable(deps.store, topicId)).toHaveLength(1)
})

test.each([true, false])(
  'A former writer cannot turn a version hint back (%s)',
  async (hasHinted) => {
    const deps = depsOf()
    const former = await TableWriter.open(deps)
    if (hasHinted) await former.hint()
    await append(former, 0, 'first')
    const successor = await TableWriter.open(deps)
    await append(successor, 1, 'second')
    await successor.hint()
    await successor.expire(0, successor.version)
    await successor.hint()
    await successor.sweep()
    await expect(former.hint()).rejects.toMatchObject({ kind: 'fenced' })
    for (const key of await keysOf(deps, 'version-hint.text')) {
      const stem = Buffer.from(must(await deps.store.get(key), 'It is listed').bytes).toString()
      expect(await keysOf(deps, `${stem}.metadata.json`)).toHaveLength(1)
    }
  },
)

test('Manifests and metadata files stay bounded, and the line of snapshots unbroken', async () => {
  const deps = depsOf()
  const writer = await TableWriter.open(deps)
  for (let offset = 0; offset < 140; offset++) await append(writer, offset, 'v')
  expect(await checkHistory(deps.store, topicId)).toHaveLength(140)
  await writer.sweep()
  expect((await keysOf(deps, '.metadata.json')).length).toBeLessThan(103)
  await writer.expire(0, writer.version)
  await writer.sweep()
  expect((await keysOf(deps, '.avro')).length).toBeLessThan(12)
  expect((await readTable(deps.store, topicId))?.files).toHaveLength(140)
})

test('A snapshot ages from the end of the slow commit that replaces it, for any writer', async () => {
  let [nowMs, stallMs] = [0, 0]
  const confirm = (): Promise<void> => ((nowMs += stallMs), Promise.resolve())
  const deps = { ...depsOf(), clock: { wallMs: () => nowMs }, confirm }
  let writer = await TableWriter.open(deps)
  await append(writer, 0, 'first')
  stallMs = 60_000
  await append(writer, 1, 'second')
  stallMs = 0
  writer = await TableWriter.open(deps)
  for (const from of [2, 3]) await append(writer, from, 'later')
  await writer.expire(nowMs - 5000)
  expect(writer.tables.topics.metadata.snapshots).toHaveLength(4)
  await writer.expire(nowMs + 5000)
  expect(writer.tables.topics.metadata.snapshots).toHaveLength(3)
})

function lineOf(ids: readonly number[], summary = {}): Metadata {
  const snapshots = ids.map((id) => ({
    ...{ 'snapshot-id': id, 'parent-snapshot-id': id - 1, 'sequence-number': id },
    ...{ 'timestamp-ms': id, 'schema-id': 0, 'manifest-list': `${id}.avro`, summary },
  }))
  const empty = emptyMetadata('', '', FIRST_COLUMNS)
  return snapshots.reduce((all, one) => withSnapshot(all, one, FIRST_COLUMNS), empty)
}

test.each([
  [1000, {}],
  [100, { offsets: '0,'.repeat(10_000) }],
])('withSnapshot() keeps the last %i snapshots, and holds the oldest', (count, summary) => {
  const ids = Array.from({ length: 1200 }, (_, at) => at + 1)
  const metadata = lineOf(ids, summary)
  expect(metadata.snapshots.map((one) => one['snapshot-id'])).toEqual(ids.slice(-count))
  expect(readableOf(metadata)).toHaveLength(count + 16)
  const oldestAfter = (id: number) => readableOf(withoutExpired(metadata, id - 1))[0]
  expect(oldestAfter(0)).toMatchObject({ 'sequence-number': 1 })
  expect(oldestAfter(150)?.['sequence-number']).toBeLessThan(150)
  expect(oldestAfter(1150)).toMatchObject({ 'sequence-number': 1149 })
})

test('The line of an older release starts after its last hole', () => {
  const whole = lineOf([1, 2, 3, 4, 5])
  const metadata = withoutExpired({ ...whole, snapshots: whole.snapshots.toSpliced(2, 1) }, 0)
  expect(metadata.snapshots.map((one) => one['snapshot-id'])).toEqual([4, 5])
  expect(readableOf(metadata)).toHaveLength(4)
})

test.each([
  ['', 'shop.dfs.core.windows.net'],
  ['?endpoint=https://shop.blob.core.cloud.example', 'shop.dfs.core.cloud.example'],
  ['?endpoint=https://shop.privatelink.blob.core.cloud.example', 'shop.dfs.core.cloud.example'],
  ['?endpoint=http://127.0.0.1:10000/shop', '127.0.0.1:10000'],
])('engineUrl() of az://shop/data/p%s', async (query, host) => {
  const store = await openObjectStore(`az://shop/data/p${query}`, { AZURE_STORAGE_KEY: 'a2V5' })
  expect(engineUrl(store)).toBe(`abfss://data@${host}/p`)
  await store.close()
})

test('A table that names the public cloud keeps its rows, until a rebuild moves it', async () => {
  const deps = depsOf()
  Object.assign(deps.store.traits, { url: 'az://shop/data' })
  await append(await TableWriter.open(deps), 0, 'v')
  Object.assign(deps.store.traits, { host: 'shop.blob.example' })
  const writer = await TableWriter.open(deps)
  expect(writer.tables.topics.files).toHaveLength(1)
  await writer.stage(1)
  await writer.promote()
  expect(writer.tables.topics.metadata.location).toContain('@shop.dfs.example/')
})

test('A manifest is Avro, and any damage to it is noticed', async () => {
  const deps = depsOf()
  await append(await TableWriter.open(deps), 0, 'v')
  const objects = await Promise.all((await keysOf(deps, '.avro')).map((key) => deps.store.get(key)))
  const files = objects.map((object) => Buffer.from(must(object, 'It is listed').bytes))
  const manifest = must(
    files.find((bytes) => bytes.includes('.parquet')),
    'There is a manifest',
  )
  const entries: unknown[] = []
  const decoder = new avsc.streams.BlockDecoder().on('data', (entry) => entries.push(entry))
  await new Promise((resolve) => decoder.on('end', resolve).end(manifest))
  expect(entries).toMatchObject([{ status: 1, data_file: { record_count: 1 } }])
  for (let at = 0; at < manifest.length - 16; at += 37) {
    const flipped = manifest.map((byte, index) => (index === at ? byte ^ 4 : byte))
    expect(() => decodeManifest(flipped)).toThrow(expect.objectContaining({ name: 'FormatError' }))
  }
})

test.each([
  ['{"format":2}', 'a newer release'],
  ['{"format":1,', 'missing or damaged'],
])('TableWriter.open() does not overwrite the head %s', async (head, message) => {
  const deps = depsOf()
  await deps.store.put(icebergHeadKey(topicId), Buffer.from(head))
  await expect(TableWriter.open(deps)).rejects.toThrow(message)
})

test('planUpkeep() merges by size, day and schema, and never beyond a full file', () => {
  const file = (rawBytes: number, day = 9, schemaId = 0): KnownFile => {
    const origin = { schemaId, rawBytes, crc32c: 0, offsets: [[0, 0, 0] as const] }
    return { path: '', day, rows: 1, bytes: 1, snapshotId: 1, sequence: 1, origin }
  }
  const many = (count: number, one: KnownFile): KnownFile[] => Array<KnownFile>(count).fill(one)
  const merged = (...files: KnownFile[]): number[] => {
    const state = { starts: [], today: 9, quietSequence: 1, unreadable: new Set<string>() }
    return planUpkeep(files, state).rewrites.map(({ length }) => length)
  }
  expect(merged(...many(7, file(100)), file(MiB), file(100, 9, 1))).toEqual([])
  expect(merged(...many(8, file(100)), file(MiB))).toEqual([8])
  expect(merged(file(100, 8), file(MiB, 8), file(100, 7), file(64 * MiB, 7))).toEqual([2])
  expect(merged(...many(5, file(40 * MiB)))).toEqual([3])
})
