// Tells the operator of `tier restore` which records may lack their schemas. It only reads, so a
// dry run can use it too. The registry's topic is never truncated, so a schema that was deleted
// permanently after the restored moment stays deleted.
import { MiB, offset } from '../../../base/units.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import { SCHEMAS_TOPIC, isHiddenTopic } from '../../../cluster/topic-name.ts'
import { Semaphore } from '../../../flow/semaphore.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { isControl } from '../../../record/header.ts'
import { readBatch, type BatchRecord } from '../../../record/reader.ts'
import type { RecordTools } from '../../../record/section.ts'
import { ArchiveCopy } from '../../../tier/compacted/archive-copy.ts'
import { headKey } from '../../../tier/keys.ts'
import { readHead } from '../../../tier/manifest/head.ts'
import { archiveSize, type Manifest } from '../../../tier/manifest/manifest.ts'
import { BlockReader } from '../../../tier/read/block-reader.ts'
import { PageCache } from '../../../tier/read/page-cache.ts'
import { UNPOOLED_MEMORY } from '../../../tier/read/read-memory.ts'
import { decodeRecord } from '../core/registry/records.ts'
import { contextName, contextOf } from '../ports/contexts.ts'

/** Dependencies of `schemaAdvice`. */
export interface SchemaAdvicePorts extends Pick<RecordTools, 'compression'> {
  readonly store: ObjectStore
  readonly crypto: Crypto
}

/** What a restore brings back. */
export interface RestoredRecords {
  hasRecords(topicId: string, partition: number): boolean
  /** The restored moment in Unix milliseconds. Absent for the latest one. */
  readonly atMs?: number | undefined
}

const MEMORY_BYTES = 64 * MiB

/** Returns the warnings. Throws the errors of the store. */
export async function schemaAdvice(
  ports: SchemaAdvicePorts,
  image: ClusterImage,
  restored: RestoredRecords,
): Promise<string[]> {
  const registry = image.topicByName(SCHEMAS_TOPIC)
  if (registry === undefined) return []
  const names = [...image.allTopics()]
    .filter(({ id, partitions }) => [...partitions.keys()].some((i) => restored.hasRecords(id, i)))
    .map(({ name }) => name)
    .filter((name) => name !== SCHEMAS_TOPIC && !isHiddenTopic(name))
  if (names.length === 0) return []
  const identity = { topicId: registry.id, partition: 0 }
  const found = await ports.store.get(headKey(identity))
  const manifest = found && readHead(ports.crypto, headKey(identity), identity, found.bytes)
  const isOff = registry.configs.get('remote.storage.enable')?.trim().toLowerCase() === 'false'
  const advice: string[] = []
  if (manifest === null || archiveSize(manifest).records === 0 || isOff) {
    advice.push(
      `${SCHEMAS_TOPIC} was not archived to this store. Records of these topics may lack their ` +
        `schemas until you import them under their ids: ${names.sort().join(', ')}`,
    )
  }
  const { atMs } = restored
  const deleted = manifest && atMs !== undefined ? await deletedAfter(ports, manifest, atMs) : []
  if (deleted.length > 0) {
    advice.push(
      'These schemas were deleted permanently after the restored moment. Their records cannot be ' +
        `decoded until you import them under their ids: ${deleted.join(', ')}`,
    )
  }
  return advice
}

/** Lists the ids that were retired after `atMs`, with their last version if the log has it. */
async function deletedAfter(
  ports: SchemaAdvicePorts,
  manifest: Manifest,
  atMs: number,
): Promise<string[]> {
  const deleted = new Map<string, string>()
  let retired: string | null = null
  for await (const { key, value, timestampMs } of recordsOf(ports, manifest)) {
    const record = key && decodeRecord({ key, value })
    if (record === null) continue
    const { keytype, subject, version } = record.key
    // The tombstone of a schema's last version directly follows the record that retires its id.
    if (retired !== null && keytype === 'SCHEMA' && value === null) {
      deleted.set(retired, `${retired} (version ${version} of ${subject})`)
    }
    const context = contextOf(subject)
    const name = `id ${Number(record.value?.['id'])}${context && ` in ${contextName(context)}`}`
    const isRetirement = keytype === 'NOOP' && subject.startsWith(`${context}id:`)
    retired = isRetirement && timestampMs > atMs ? name : null
    if (retired !== null) deleted.set(name, name)
    else if (keytype === 'SCHEMA') deleted.delete(name)
  }
  return [...deleted.values()]
}

async function* recordsOf(
  { store, crypto, compression }: SchemaAdvicePorts,
  manifest: Manifest,
): AsyncGenerator<BatchRecord> {
  const inFlightBytes = new Semaphore({ unitsMax: MEMORY_BYTES, waitersMax: 64 })
  const reading = { crypto, memory: UNPOOLED_MEMORY, cache: null, inFlightBytes }
  const blocks = new BlockReader(reading, { aheadBytesMax: 0 })
  const pages = new PageCache(crypto, MEMORY_BYTES)
  const copy = new ArchiveCopy({ store, blocks, pages }, manifest)
  const source = { compression, decompressedMax: MEMORY_BYTES }
  for (const entry of await copy.entries()) {
    const from = offset(Math.max(entry.base, manifest.logStart))
    for await (const batches of copy.batches(entry, from)) {
      for (const batch of batches) if (!isControl(batch, 0)) yield* readBatch(batch, 0, source)
    }
  }
}
