// The source of a query's records, and its form for the archive alone. The other form is in
// broker-logs.ts. Both hide open and aborted transactions.
import { ArchiveUpstream } from '../../../../../edge/bucket/archive-upstream.ts'
import { skipping } from '../../../../../edge/archive/range.ts'
import { MiB } from '../../../../base/units.ts'
import type { OpenTools } from '../../../../cli/commands/tier/archives.ts'
import { icebergMark } from '../../../../cluster/iceberg-rules.ts'
import { originsOf } from '../../../../cluster/links/writers.ts'
import { decodeSnapshot } from '../../../../cluster/snapshot.ts'
import { SCHEMAS_TOPIC } from '../../../../cluster/topic-name.ts'
import { schemaContextOf } from '../../../../config/resources/schema-rules.ts'
import type { Times } from '../../../../ports/upstream.ts'
import { batchLength, isControl } from '../../../../record/header.ts'
import { readBatch, type BatchRecord } from '../../../../record/reader.ts'
import { newestSnapshot } from '../../../../tier/bucket/snapshot.ts'
import type { SchemaKey } from '../../../schemas/core/codec/framing.ts'
import { descentOf, lineageOf } from '../../../schemas/core/registry/lineage.ts'
import { resolveId, type IdReader } from '../../../schemas/core/registry/resolve.ts'
import type { State, Stored } from '../../../schemas/core/registry/state.ts'
import { qualified, subjectsOf, topicOf, topicPrefix } from '../../../schemas/ports/contexts.ts'
import type { Origins } from '../../../schemas/ports/origins.ts'
import { validates } from '../../../schemas/ports/payloads.ts'
import { NO_SOURCE, type SchemaSource } from '../../../schemas/ports/schemas.ts'
import type { Version } from '../../core/rows/versions.ts'

/** A topic that a query names. */
export interface Topic {
  readonly id: string
  readonly name: string
  readonly partitions: number
}

/** The offsets `[from, to)` of a partition. */
export interface Range {
  readonly partition: number
  readonly from: number
  readonly to: number
}

/** Consecutive records. They are valid until the next piece is requested. */
export interface Piece {
  readonly partition: number
  readonly records: Iterable<BatchRecord>
}

/** A source of records. */
export interface Logs {
  /** Whether a topic can have records that this source lacks. */
  readonly isArchive?: true
  /** Returns null if there is no such topic. */
  topic(name: string): Promise<Topic | null>
  /** Whether the topic is known to have an Iceberg table in some store. */
  hasTable(topic: Topic): Promise<boolean>
  /** Returns why the brokers cannot keep the topic's bucket up to date, or null. */
  storeError?(topic: Topic): Promise<string | null>
  /** Returns a partition's offsets. With `times`, it may start at their first record. */
  range(topic: Topic, partition: number, times?: Times | null): Promise<Range>
  /** With `times`, it may leave out the records of other times. */
  read(topic: Topic, ranges: readonly Range[], times: Times | null): AsyncIterable<Piece>
}

/** A source of schemas. It returns null for an unknown one. */
export interface Registry {
  source(key: SchemaKey, topic: string): Promise<SchemaSource | null>
  origins(topic: string): Promise<Origins | null>
  /** The default is the latest. `deleted` also finds soft-deleted ones. */
  version(subject: string, version?: number, deleted?: boolean): Promise<Version | null>
}

const READ_BYTES = 4 * MiB
const DECOMPRESSED_BYTES_MAX = 512 * MiB
/** A command can wait longer for a store than a gateway's client. */
const CALL_MS = 60_000

/** Reads the archive in a bucket. */
export function archiveLogs(tools: OpenTools, signal: AbortSignal): Logs {
  const archive = new ArchiveUpstream({ ...tools, cache: null })
  const image = imageOf(tools)
  const call = () => ({ signal, deadlineMs: tools.clock.monotonicMs() + CALL_MS })
  const source = { ...tools, decompressedMax: DECOMPRESSED_BYTES_MAX }
  function* recordsOf(parts: readonly Uint8Array[], { from, to }: Omit<Range, 'partition'>) {
    for (const part of parts) {
      for (let at = 0; at < part.length; at += batchLength(part, at)) {
        for (const record of isControl(part, at) ? [] : readBatch(part, at, source)) {
          if (record.offset >= from && record.offset < to) yield record
        }
      }
    }
  }
  return {
    isArchive: true,
    topic: (name) => archive.topic(name, call()),
    hasTable: async ({ id }) => (await image())?.property(icebergMark(id)) !== undefined,
    async range({ name: topic }, partition, times = null) {
      const { start, end } = await archive.bounds({ topic, partition }, call())
      // Retention may delete the oldest records before the query reaches this partition.
      const skip = skipping(archive, { topic, partition }, times)
      let from = start
      for (let last = -1; last < from && from < end; from = await skip(from, call())) last = from
      return { partition, from: Math.min(from, end), to: end }
    },
    async *read({ name: topic }, ranges, times) {
      for (const { partition, from: first, to } of ranges) {
        const skip = skipping(archive, { topic, partition }, times)
        for (let from = first; from < to;) {
          const next = await skip(from, call())
          if (next > from) {
            from = next
            continue
          }
          const request = { from, bytesMax: READ_BYTES, waitMs: 0 }
          const batches = await archive.read({ topic, partition }, request, call())
          try {
            yield { partition, records: recordsOf(batches.parts, { from, to }) }
          } finally {
            batches.release()
          }
          // Compaction may have removed the rest.
          from = batches.nextOffset > from ? batches.nextOffset : to
        }
      }
    },
  }
}

function once<T>(load: () => Promise<T>): () => Promise<T> {
  let loading: Promise<T> | undefined
  return () => (loading ??= load())
}

const imageOf = ({ crypto, store }: Pick<OpenTools, 'crypto' | 'store'>) =>
  once(async () => {
    const snapshot = await newestSnapshot(store, crypto, () => undefined)
    return snapshot && decodeSnapshot(snapshot.metadata)
  })

/** Looks up schemas in the archived topic of the registry, with the settings of the snapshot. */
export function archivedSchemas(logs: Logs, { crypto, store }: OpenTools): Registry {
  const state = once(async (): Promise<State> => {
    const replayed = new (await import('../../../schemas/core/registry/state.ts')).State(crypto)
    const topic = await logs.topic(SCHEMAS_TOPIC)
    if (topic === null) return replayed
    for await (const { records } of logs.read(topic, [await logs.range(topic, 0)], null)) {
      for (const { key, value } of records) if (key !== null) replayed.apply({ key, value })
    }
    return replayed
  })
  const image = imageOf({ crypto, store })
  const readerOf = async (topic: string): Promise<IdReader> => {
    const configs = (await image())?.topicByName(topic)?.configs
    const { schemaContext } = schemaContextOf((name) => configs?.get(name) ?? 'default')
    const context = schemaContext === undefined ? null : qualified(topicPrefix(schemaContext), '')
    const prefersDefault = validates((name) => configs?.get(name))
    return { context, subjects: subjectsOf(topic), prefersDefault }
  }
  const sourceOf = async ({ id, content, context }: Stored) => ({
    ...(await state()).sourceOf(content, context),
    id,
  })
  return {
    origins: (topic) => image().then((found) => found && originsOf(found, topic)),
    async source(key, topic) {
      const reader = await readerOf(topic)
      const known = await state()
      const { stored, refusal, isContested } =
        typeof key === 'number' ? resolveId(known, reader, key) : {}
      if (refusal !== undefined) return { ...NO_SOURCE, refusal }
      const all =
        typeof key === 'number' ? [stored ?? []].flat() : known.byGuid(reader.context ?? '', key)
      if (all[0] === undefined) return null
      return { ...(await sourceOf(all[0])), isContested, ...descentOf(known, reader.subjects, all) }
    },
    async version(subject, version, deleted = false) {
      const { context } = await readerOf(topicOf(subject) ?? '')
      const all = (await state()).versions(qualified(context ?? '', subject), deleted)
      const live = all.findLast(({ isDeleted }) => !isDeleted) ?? all.at(-1)
      const found = version === undefined ? live : all.find((at) => at.version === version)
      if (found === undefined) return null
      return {
        ...(await sourceOf(found.stored)),
        version: found.version,
        isDeleted: found.isDeleted,
        lineage: version === undefined ? lineageOf(await state(), found.subject) : undefined,
      }
    },
  }
}
