// Finds conflicts between individually valid topic settings. The rules are those of Kafka's
// LogConfig plus Stratalog's own. A conflict counts only if it involves a topic override.
import { booleanOf, listItems, numberOf } from './setting.ts'

/** A leader stamps the writes of a table a moment before it validates them. */
const TABLE_AGE_MS_MIN = 1000

/** The input of the conflict checks. All values are canonical. */
export interface ConflictContext {
  /** The topic's overrides by name. */
  readonly configs: ReadonlyMap<string, string>
  /** Returns the effective value, overridden or inherited. */
  readonly text: (name: string) => string
  /** Names of the object stores of this broker. */
  readonly stores: readonly string[]
  /** Whether the broker uses an object store at all. */
  readonly usesStore: boolean
  /** Whether the broker encrypts the objects that it writes. */
  readonly encrypts: boolean
  /** Whether a store, by default the main one, takes no plaintext whatever the settings say. */
  readonly isClosed: (store?: string) => boolean
}

/** Yields a message for each conflict. */
export function* topicConflicts(context: ConflictContext): Generator<string> {
  const { configs, text } = context
  const overridesAny = (...names: readonly string[]): boolean =>
    names.some((name) => configs.has(name))
  if (overridesAny('min.compaction.lag.ms', 'max.compaction.lag.ms')) {
    const [min, max] = [text('min.compaction.lag.ms'), text('max.compaction.lag.ms')]
    if (numberOf(min) > numberOf(max)) {
      yield `min.compaction.lag.ms (${min}) is larger than max.compaction.lag.ms (${max})`
    }
  }
  const ackAfter = configs.get('ack.after')
  const caching = configs.get('write.caching')
  if (ackAfter !== undefined && caching !== undefined) {
    if ((ackAfter === 'memory') !== booleanOf(caching)) {
      yield `write.caching=${caching} contradicts ack.after=${ackAfter}: set one of them`
    }
  }
  if (booleanOf(configs.get('remote.storage.enable') ?? 'false')) yield* tierConflicts(context)
  if (booleanOf(configs.get('table.enable') ?? 'false')) yield* tableConflicts(context)
  if (booleanOf(configs.get('iceberg.enable') ?? 'false')) yield* icebergConflicts(context)
  const unknown = listItems(configs.get('tier.stores') ?? '').find(
    (name) => !context.stores.includes(name),
  )
  if (unknown !== undefined) {
    yield (
      `Invalid value ${unknown} for setting tier.stores: this broker has no such store; it has ` +
      `${context.stores.join(', ')}; add others with --mirror NAME=URL`
    )
  }
}

/** Yields the conflicts of a table. It sets its own policy, because a default may change. */
function* tableConflicts({ configs, text }: ConflictContext): Generator<string> {
  if (configs.get('cleanup.policy') !== 'compact') {
    yield 'table.enable=true needs cleanup.policy=compact: use table.ttl.ms to expire keys'
  }
  if (text('replication.mode') === 'available') {
    yield 'table.enable=true contradicts replication.mode=available, which can lose records'
  }
  if (booleanOf(text('errors.deadletterqueue.group.enable'))) {
    yield 'A table cannot take dead letters, which ignore the partitions of their keys'
  }
  if (numberOf(text('message.timestamp.before.max.ms')) < TABLE_AGE_MS_MIN) {
    yield (
      `A table needs message.timestamp.before.max.ms of ${TABLE_AGE_MS_MIN} or more, or it would ` +
      'refuse its own writes'
    )
  }
}

/** Yields the conflicts of a topic with an Iceberg table. */
function* icebergConflicts(context: ConflictContext): Generator<string> {
  const { text, usesStore, encrypts, isClosed } = context
  if (!usesStore) yield 'iceberg.enable=true needs an object store: start the brokers with --store'
  if (isClosed(listItems(text('tier.stores'))[0])) {
    yield (
      'iceberg.enable=true would write plaintext to an encrypted bucket, which is closed to it ' +
      'for good: set encryption.bucket.enable=false, add a new store with --mirror, and name ' +
      'it first in tier.stores'
    )
  } else if (encrypts) {
    yield (
      'iceberg.enable=true would write plaintext to an encrypted bucket, because engines read ' +
      "the files directly: use the provider's encryption and encryption.bucket.enable=false"
    )
  }
  if (!listItems(text('cleanup.policy')).includes('delete')) {
    yield (
      'iceberg.enable=true needs delete in cleanup.policy: compaction removes no rows, so ' +
      'deleted values would stay in the table for ever'
    )
  }
}

/** Yields the conflicts of a topic that sets `remote.storage.enable=true`. */
function* tierConflicts({ text, usesStore }: ConflictContext): Generator<string> {
  if (!usesStore) {
    yield (
      'remote.storage.enable=true needs an object store, and this broker was started with ' +
      'remote.log.storage.system.enable=false'
    )
  }
  const isCopyDisabled = booleanOf(text('remote.log.copy.disable'))
  for (const name of ['retention.ms', 'retention.bytes']) {
    const [local, total] = [numberOf(text(`local.${name}`)), numberOf(text(name))]
    // An unlimited total conflicts with no local limit. Unlike Kafka, this holds while uploads are
    // paused too: local retention deletes only archived segments.
    if (local === -2 || total < 0) continue
    if (local === -1 || local > total) {
      yield `local.${name}=${local} keeps more than ${name}=${total}, which limits all copies`
    } else if (isCopyDisabled && local !== total) {
      yield (
        `remote.log.copy.disable=true needs local.${name} to be ${name} or -2: segments that ` +
        'are not uploaded exist only on local disk'
      )
    }
  }
}
