// The table of group settings (KIP-848, KIP-932, KIP-1071), under Kafka's names and defaults. Most
// rows inherit from the broker setting `group.NAME`, and further broker settings bound the value
// that a group may choose. Those broker rows are derived from this table.
import type { Setting } from '../setting.ts'
import { rowsOf } from '../setting.ts'

/** A group setting with the broker settings that hold its inclusive bounds. */
export interface GroupSetting extends Setting {
  readonly bounds?: { readonly min?: Setting; readonly max?: Setting }
}

const int = rowsOf('int')
const string = rowsOf('string')

/** Makes `row` inherit from the broker. The bounds are `group.TYPE.min.REST` and `max.REST`. */
function inheriting(row: Setting, min: number | null, max: number | null): GroupSetting {
  const bound = (side: string, value: number): Setting => ({
    ...row,
    name: `group.${row.name.replace(/\.(num\.)?/, `.${side}.`)}`,
    default: String(value),
    doc: `${side === 'min' ? 'Smallest' : 'Largest'} ${row.name} that a group may set.`,
  })
  return {
    ...row,
    synonyms: [{ name: `group.${row.name}` }],
    bounds: {
      ...(min !== null && { min: bound('min', min) }),
      ...(max !== null && { max: bound('max', max) }),
    },
  }
}

/** The settings that every type of group has. */
function membership(type: string): GroupSetting[] {
  const row = (name: string, value: number, min: number, doc: string): Setting =>
    int(`${type}.${name}`, value, doc, { min })
  return [
    inheriting(
      row('session.timeout.ms', 45_000, 1, 'Silence after which a member is removed.'),
      45_000,
      60_000,
    ),
    inheriting(
      row('heartbeat.interval.ms', 5000, 1, 'Time between two heartbeats of a member.'),
      5000,
      15_000,
    ),
    inheriting(
      row('assignment.interval.ms', 1000, 0, 'Minimum time between two assignments.'),
      0,
      15_000,
    ),
    rowsOf('boolean')(`${type}.assignor.offload.enable`, 'true', 'Whether a thread assigns.', {
      noEffect: 'The coordinator computes assignments itself.',
    }),
  ]
}

const DURATION = /^P(?!$)(?:(\d+)D)?(?:T(?!$)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d*)?)S)?)?$/i

/** Parses `share.auto.offset.reset`. A number is the age in milliseconds. Null means invalid. */
export function offsetResetOf(value: string): 'earliest' | 'latest' | number | null {
  if (value === 'earliest' || value === 'latest') return value
  const found = value.startsWith('by_duration:') && DURATION.exec(value.replace(/^.*?:/, ''))
  if (!found) return null
  const unitsMs = [86_400_000, 3_600_000, 60_000, 1000]
  return Math.floor(unitsMs.reduce((sum, ms, at) => sum + ms * Number(found[at + 1] ?? 0), 0))
}

const share: readonly GroupSetting[] = [
  inheriting(
    int('share.record.lock.duration.ms', 30_000, 'How long a consumer holds a record.', {
      min: 1000,
    }),
    15_000,
    60_000,
  ),
  inheriting(
    int('share.delivery.count.limit', 5, 'Maximum deliveries of a record.', { min: 2, max: 25 }),
    2,
    10,
  ),
  inheriting(
    int('share.partition.max.record.locks', 2000, 'Maximum records in flight per partition.', {
      min: 100,
      max: 10_000,
    }),
    100,
    4000,
  ),
  string('share.auto.offset.reset', 'latest', 'Where the group starts in a new partition.', {
    check: (value) =>
      offsetResetOf(value) === null
        ? 'it must be earliest, latest, or a duration such as by_duration:P1DT12H'
        : null,
  }),
  string('share.isolation.level', 'read_uncommitted', 'Whether aborted records are delivered.', {
    oneOf: ['read_committed', 'read_uncommitted'],
  }),
  rowsOf('boolean')('share.renew.acknowledge.enable', 'true', 'Whether locks can be renewed.'),
  string('errors.deadletterqueue.topic.name', '', 'The topic for rejected and exhausted records.', {
    check: (value) =>
      /^(?!__)[A-Za-z0-9._-]{0,249}$/.test(value)
        ? null
        : 'it must be empty, or a topic name that does not start with __',
  }),
  rowsOf('boolean')(
    'errors.deadletterqueue.copy.record.enable',
    'false',
    'Whether a dead letter has the key, value and headers of its record.',
  ),
]

const NO_WARM_UP = { min: 0, noEffect: 'The assignor plans no warm-up tasks.' }

const streams: readonly GroupSetting[] = [
  string('streams.assignor.name', 'sticky', 'The task assignor.', {
    oneOf: ['sticky'],
    noEffect: 'It is the only assignor.',
  }),
  rowsOf('list')('streams.rack.aware.assignment.tags', '', 'Client tags that spread standbys.', {
    noEffect: 'The assignor ignores client tags.',
  }),
  int('streams.num.warmup.replicas', 2, 'Maximum warm-up tasks.', NO_WARM_UP),
  int('streams.task.offset.interval.ms', 60_000, 'How often tasks report offsets.', NO_WARM_UP),
  rowsOf('long')('streams.acceptable.recovery.lag', 10_000, 'Lag of a warm task.', NO_WARM_UP),
  inheriting(
    int('streams.num.standby.replicas', 0, 'Standby replicas of each stateful task.', { min: 0 }),
    null,
    2,
  ),
  inheriting(
    int('streams.initial.rebalance.delay.ms', 3000, 'How long a new group waits for members.', {
      min: 0,
    }),
    null,
    null,
  ),
]

/** All group settings, sorted by name. */
export const GROUP_SETTINGS: readonly GroupSetting[] = [
  ...membership('consumer'),
  ...membership('share'),
  ...membership('streams'),
  ...share,
  ...streams,
].sort((a, b) => (a.name < b.name ? -1 : 1))

/** The broker settings that hold the defaults and the bounds of group settings. */
export const GROUP_DEFAULTS: readonly Setting[] = GROUP_SETTINGS.flatMap(
  ({ synonyms = [], bounds = {}, ...row }) => [
    ...synonyms.map(({ name }) => ({ ...row, name, doc: `Default ${row.name} of groups.` })),
    ...Object.values(bounds),
  ],
)

const byName = new Map(GROUP_SETTINGS.map((setting) => [setting.name, setting]))

/** Looks up a group setting by name. */
export const groupSetting = (name: string): GroupSetting | undefined => byName.get(name)
