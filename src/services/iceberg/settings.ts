// The settings of Iceberg tables.
import { ROWS, type Setting } from '../../config/setting.ts'

const { boolean, long } = ROWS

/** The topic settings. */
export const ICEBERG_SETTINGS: readonly Setting[] = [
  boolean('iceberg.enable', 'false', 'Whether the topic is also an Iceberg table in its bucket.'),
  long('iceberg.commit.interval.ms', 60_000, 'Time between two commits to the Iceberg table.', {
    min: 1_000,
    max: 24 * 3_600_000,
  }),
  long('iceberg.rebuild.id', 0, 'Raising it rebuilds the Iceberg table from the log.', {
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
  }),
  long('iceberg.rebuild.lossy.id', 0, 'The rebuild that may lose or change rows.', {
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
  }),
  long(
    'iceberg.snapshot.retention.ms',
    3_600_000,
    'How long a replaced snapshot of the Iceberg table stays readable.',
    { min: 1_000 },
  ),
]
