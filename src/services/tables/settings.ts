// The settings of tables.
import { listItems, ROWS, type Setting } from '../../config/setting.ts'
import { indexesFault } from './core/indexes.ts'

const { boolean, string, long, list } = ROWS

/** A hundred years. A time plus this much is still an exact number. */
const TABLE_MS_MAX = 876_000 * 3_600_000

/** The topic settings. */
export const TABLE_SETTINGS: readonly Setting[] = [
  boolean('table.enable', 'false', 'Whether a compacted topic can be read and written by key.'),
  string(
    'table.conflicts',
    'ordered',
    'How a table treats concurrent writers. It cannot change while the topic is a table.',
    { oneOf: ['ordered', 'siblings', 'last-write-wins'] },
  ),
  long('table.ttl.ms', 0, 'Time to live of the keys that have none of their own; 0 is unlimited.', {
    min: 0,
    max: TABLE_MS_MAX,
  }),
  long('table.history.ms', 0, 'How long a replaced value of a table stays readable.', {
    min: 0,
    max: TABLE_MS_MAX,
  }),
  list('table.indexes', '', 'Secondary indexes of a table, each as name:$.json.path.', {
    check: (value) => indexesFault(listItems(value)),
  }),
]
