// Broker settings for logs: the defaults that topics inherit, and the retention and compaction
// tasks. Inherited rows are derived from the synonyms in topic-settings.ts and are all dynamic. If
// Kafka offers a setting in several units, only the variant in hours has a default.
import type { Setting, SettingExtras } from './setting.ts'
import { ROWS, rowsOf } from './setting.ts'
import { TOPIC_SETTINGS } from './topic-settings.ts'

const { boolean, int, long } = ROWS
const double = rowsOf('double')

/** As in Kafka, any negative value means unlimited and 0 is invalid. */
const retention: SettingExtras = {
  floor: -1,
  check: (value) => (Number(value) === 0 ? 'it must be -1 for no limit, or at least 1' : null),
  legacyValues: { '0': '1' },
  dynamic: true,
}

/** Rows that cannot be derived from a topic setting. */
const explicitRows: readonly Setting[] = [
  int(
    'log.retention.hours',
    168,
    'Default retention in hours. log.retention.minutes and log.retention.ms override it.',
    retention,
  ),
  int(
    'log.retention.minutes',
    null,
    'Default retention in minutes. log.retention.ms overrides it.',
    retention,
  ),
  long('log.retention.ms', null, 'Default retention.ms for topics that do not set it.', retention),
  int('log.roll.hours', 168, 'Default segment.ms in hours. log.roll.ms overrides it.', {
    min: 1,
    dynamic: true,
  }),
  int('log.roll.jitter.hours', 0, 'Default segment.jitter.ms in hours.', {
    min: 0,
    dynamic: true,
    noEffect: 'Sealing a segment is cheap and needs no jitter. Remove the setting.',
  }),
  long('log.retention.check.interval.ms', 300_000, 'How often to check for expired segments.', {
    min: 1,
  }),
  boolean('log.cleaner.enable', 'true', 'Whether log compaction runs.'),
  long(
    'log.cleaner.dedupe.buffer.size',
    67_108_864,
    'Maximum size of the compaction key map in bytes. A key takes 16, and 24 in Kafka.',
    {
      min: 1024,
      dynamic: true,
    },
  ),
  double(
    'log.cleaner.io.buffer.load.factor',
    0.9,
    'Maximum load factor of the compaction key map.',
    {
      min: 0.01,
      max: 1,
      dynamic: true,
    },
  ),
  double(
    'log.cleaner.io.max.bytes.per.second',
    Number.MAX_VALUE,
    'Maximum combined read and write rate of compaction.',
    { floor: 1, dynamic: true },
  ),
  int('log.cleaner.io.buffer.size', 524_288, 'Size of the compaction I/O buffers.', {
    min: 0,
    dynamic: true,
    noEffect:
      'Compaction reads 64 KiB, or one larger batch, at a time. ' +
      'Use log.cleaner.dedupe.buffer.size to limit its memory.',
  }),
  int('log.cleaner.threads', 1, 'Number of compaction threads.', {
    min: 1,
    dynamic: true,
    noEffect: 'Compaction shares the main thread. Use log.cleaner.io.max.bytes.per.second instead.',
  }),
  long('log.cleaner.backoff.ms', 15_000, 'How long compaction sleeps when no log needs it.', {
    min: 0,
    dynamic: true,
  }),
]

/** These settings are unset by default because the variant in hours holds the default. */
const WITHOUT_DEFAULT = new Set(['log.roll.ms', 'log.roll.jitter.ms'])

const inheritedRows = (): Setting[] => {
  const defined = new Set(explicitRows.map(({ name }) => name))
  const rows: Setting[] = []
  for (const topic of TOPIC_SETTINGS) {
    for (const { name } of topic.synonyms ?? []) {
      if (defined.has(name)) continue
      defined.add(name)
      const { synonyms: _, ...rest } = topic
      const fallback = WITHOUT_DEFAULT.has(name) ? null : topic.default
      const doc = `Default ${topic.name} for topics that do not set it.`
      rows.push({ ...rest, name, default: fallback, doc, dynamic: true })
    }
  }
  return rows
}

/** All broker settings for logs, including the defaults that topics inherit. */
export const LOG_SETTINGS: readonly Setting[] = [...explicitRows, ...inheritedRows()]
