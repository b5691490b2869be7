// Reads the history of a table by the rules of Iceberg's specification and its Java readers. It
// decodes manifests with avsc, so it shares no code with the writer.
import assert from 'node:assert/strict'
import avsc from 'avsc'
import { must } from '../../../src/base/assert.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import type { Metadata, Snapshot } from '../../../src/services/iceberg/core/format/metadata.ts'
import { readCommitted, type TableName } from '../../../src/services/iceberg/core/head.ts'
import { keyOfPath } from '../../../src/services/iceberg/core/reader.ts'
import { rowsOfFile } from './support.ts'

type Store = Pick<ObjectStore, 'get'>
type Counts = Record<`${'added' | 'existing' | 'deleted'}_${'files' | 'rows'}_count`, number>
type Listed = Counts & { manifest_path: string; added_snapshot_id: number }

interface Entry {
  readonly status: number
  readonly snapshot_id: number
  readonly sequence_number: number
  readonly data_file: { readonly file_path: string; readonly record_count: number }
}

/** A snapshot, and the URLs of the files that it has and that it has added. */
export interface Step {
  readonly snapshot: Snapshot
  readonly live: readonly string[]
  readonly added: readonly string[]
}

const STATUSES = ['existing', 'added', 'deleted'] as const
const types = new Map<string, avsc.Type>()
const HEADER = avsc.Type.forSchema({ type: 'map', values: 'string' })
const LONG = avsc.Type.forSchema('long')
const pathsOf = (entries: Entry[]): string[] => entries.map((one) => one.data_file.file_path).sort()
const rowsIn = (entries: Entry[]): number =>
  entries.reduce((sum, one) => sum + one.data_file.record_count, 0)

async function bytesOf(store: Store, topicId: string, path: string): Promise<Buffer> {
  const found = await store.get(keyOfPath(topicId, path))
  return Buffer.from(must(found, 'A snapshot has all its objects').bytes)
}

/** Decodes a container file of one block. */
function decode<Row>(bytes: Buffer): Row[] {
  let at = 4
  const next = (type: avsc.Type): unknown => {
    const decoded = type.decode(bytes, at)
    at = decoded.offset
    return decoded.value
  }
  const schema = (next(HEADER) as Record<string, string>)['avro.schema'] ?? ''
  const type = types.get(schema) ?? avsc.Type.forSchema(JSON.parse(schema) as avsc.Schema)
  types.set(schema, type)
  at += 16
  if (at === bytes.length) return []
  const [length] = [next(LONG) as number, next(LONG)]
  return Array.from({ length }, () => next(type) as Row)
}

async function entriesOf(store: Store, topicId: string, snapshot: Snapshot): Promise<Entry[]> {
  const entries: Entry[] = []
  let position = 0
  for (const listed of decode<Listed>(await bytesOf(store, topicId, snapshot['manifest-list']))) {
    const own = decode<Entry>(await bytesOf(store, topicId, listed.manifest_path))
    for (const [status, name] of STATUSES.entries()) {
      const some = own.filter((entry) => entry.status === status)
      const counts = [listed[`${name}_files_count`], listed[`${name}_rows_count`]]
      assert.deepEqual(counts, [some.length, rowsIn(some)], 'A list counts its entries')
    }
    entries.push(...own)
    if (listed.added_snapshot_id !== snapshot['snapshot-id']) continue
    // Spark numbers the added and existing entries, and reads as many as the summary says.
    const end = position + listed.added_files_count
    const isReached = end === position || end <= Number(snapshot.summary['added-data-files'])
    assert(isReached, 'A stream reaches all added files')
    position = end + listed.existing_files_count
  }
  return entries
}

async function metadataOf(store: Store, topicId: string, name: TableName) {
  const text = (await readCommitted(store, topicId, [name]))?.texts[0]
  return text === undefined ? null : (JSON.parse(text) as Metadata)
}

async function stepsOf(store: Store, topicId: string, metadata: Metadata): Promise<Step[]> {
  const steps: Step[] = []
  for (const snapshot of metadata.snapshots) {
    const { summary, 'snapshot-id': id, 'sequence-number': sequence } = snapshot
    const entries = await entriesOf(store, topicId, snapshot)
    const live = entries.filter(({ status }) => status !== 2)
    const deleted = entries.filter(({ status }) => status === 2)
    const added = entries.filter((entry) => entry.status === 1 && entry.snapshot_id === id)
    assert.equal(new Set(pathsOf(entries)).size, entries.length, 'A file is listed once')
    assert(
      deleted.every((entry) => entry.snapshot_id === id),
      'A deletion names its snapshot',
    )
    assert(
      added.every((entry) => entry.sequence_number === sequence),
      'An addition is in order',
    )
    for (const [name, some] of Object.entries({ added, deleted, total: live })) {
      const counts = [summary[`${name}-data-files`], summary[`${name}-records`]].map(Number)
      assert.deepEqual(counts, [some.length, rowsIn(some)], 'A summary counts its entries')
    }
    const operation = summary['operation']
    if (operation === 'append') assert.equal(deleted.length, 0, 'An append deletes nothing')
    if (operation === 'delete') assert.equal(added.length, 0, 'A delete adds nothing')
    if (operation === 'replace') assert.equal(rowsIn(added), rowsIn(deleted), 'A merge keeps rows')
    const hasSchema = metadata.schemas.some((one) => one['schema-id'] === snapshot['schema-id'])
    assert(hasSchema, 'A snapshot has its schema')
    const parent = steps.at(-1)
    if (parent !== undefined) {
      const before = parent.snapshot
      assert.equal(snapshot['parent-snapshot-id'], before['snapshot-id'], 'The line is unbroken')
      assert(sequence > before['sequence-number'], 'Sequence numbers rise')
      assert(snapshot['timestamp-ms'] > before['timestamp-ms'], 'Times rise')
      const [had, has] = [[...parent.live, ...pathsOf(added)], pathsOf([...live, ...deleted])]
      assert.deepEqual(had.sort(), has, 'The entries explain the change')
    }
    steps.push({ snapshot, live: pathsOf(live), added: pathsOf(added) })
  }
  const last = metadata.snapshots.at(-1)?.summary['operation'] ?? 'append'
  assert.equal(last, 'append', 'Streams and older releases end at an append')
  return steps
}

/** Checks the line of a table's snapshots, and returns it. */
export async function checkHistory(
  store: Store,
  topicId: string,
  name: TableName = 'topics',
): Promise<Step[]> {
  const metadata = await metadataOf(store, topicId, name)
  return metadata === null ? [] : stepsOf(store, topicId, metadata)
}

/** A stream that skips all but appends, as Spark's does. It starts anew for another table. */
export class Follower {
  /** How often a rebuild has ended the stream. */
  restarts = 0
  readonly #store: Store
  readonly #topicId: string
  /** The values by partition and offset. */
  readonly #rows = new Map<string, string>()
  #at: { uuid: string; id: number; rows: number } | null = null

  constructor(store: Store, topicId: string) {
    this.#store = store
    this.#topicId = topicId
  }

  /** The sorted values since the last start. */
  get values(): string[] {
    return [...this.#rows.values()].sort()
  }

  /** Reads the new appends. */
  async poll(): Promise<void> {
    const [store, topicId, at] = [this.#store, this.#topicId, this.#at]
    const metadata = await metadataOf(store, topicId, 'topics')
    const last = metadata?.snapshots.at(-1)
    if (!metadata || last === undefined || last['snapshot-id'] === at?.id) return
    const [uuid, rows] = [metadata['table-uuid'], Number(last.summary['total-records'])]
    const from = metadata.snapshots.findIndex((one) => one['snapshot-id'] === at?.id)
    if (at !== null) assert.equal(from >= 0, uuid === at.uuid, 'Only a rebuild ends a stream')
    if (at !== null && from < 0) {
      assert(rows >= at.rows, 'A rebuilt table has caught up')
      this.#rows.clear()
      this.restarts++
    }
    const snapshots = metadata.snapshots.slice(Math.max(from, 0))
    const steps = await stepsOf(store, topicId, { ...metadata, snapshots })
    for (const { snapshot, added } of steps.slice(from < 0 ? 0 : 1)) {
      for (const path of snapshot.summary['operation'] === 'append' ? added : []) {
        for (const row of await rowsOfFile(await bytesOf(store, topicId, path))) {
          const place = `${String(row['kafka_partition'])} ${String(row['kafka_offset'])}`
          assert(!this.#rows.has(place), 'A stream gets each row once')
          this.#rows.set(place, String(row['value']))
        }
      }
    }
    this.#at = { uuid, id: last['snapshot-id'], rows }
  }

  /** Polls until the returned function is called, which throws what the stream has met. */
  keepUp(time: { sleep(ms: number): Promise<unknown> }): () => Promise<void> {
    let isStopped = false
    const running = (async () => {
      for (; !isStopped; await time.sleep(250)) await this.poll()
      await this.poll()
    })()
    running.catch(() => undefined)
    return () => ((isStopped = true), running)
  }
}
