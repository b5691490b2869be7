// The tables of an index's database, and its state. Changing either needs a new FORMAT. An index
// of another format counts as damaged, so it is built again and needs no migration.
import type { Sql } from '../../ports/sql.ts'
import type { Applied, IndexSettings } from '../../ports/table-index.ts'
import type { IndexSpec } from '../../ports/tables.ts'
import { damaged, type Checksum } from './body.ts'

const FORMAT = 1

/** SQLite reads a whole row to compare its key, so larger bodies go to the table `large`. */
export const INLINE_BYTES_MAX = 768

/** The body of a row of `rows`, as an SQL expression. */
export const BODY = 'coalesce(rows.body, (SELECT body FROM large WHERE revision = rows.revision))'

/**
 * `rows` has the newest row of each key. `due_ms` is its expiry under the current settings, and
 * `deleted_ms` is the time of a deletion. `history` has the replaced rows, and `pending` those of
 * open transactions. `terms` has the entries of the secondary indexes.
 */
const TABLES = `
  CREATE TABLE state (id INTEGER PRIMARY KEY, json TEXT, checksum INTEGER);
  CREATE TABLE rows (
    key BLOB PRIMARY KEY, revision INTEGER, due_ms INTEGER, deleted_ms INTEGER, body BLOB
  ) WITHOUT ROWID;
  CREATE INDEX rows_due ON rows (due_ms) WHERE due_ms IS NOT NULL;
  CREATE INDEX rows_deleted ON rows (deleted_ms) WHERE deleted_ms IS NOT NULL;
  CREATE TABLE large (revision INTEGER PRIMARY KEY, body BLOB);
  CREATE TABLE history (revision INTEGER PRIMARY KEY, key BLOB, replaced_ms INTEGER, body BLOB);
  CREATE INDEX history_key ON history (key);
  CREATE INDEX history_replaced ON history (replaced_ms);
  CREATE TABLE pending (revision INTEGER PRIMARY KEY, key BLOB, producer INTEGER, body BLOB);
  CREATE INDEX pending_key ON pending (key);
  CREATE INDEX pending_producer ON pending (producer);
  CREATE TABLE terms (key BLOB, id INTEGER, term BLOB, PRIMARY KEY (key, id, term)) WITHOUT ROWID;
  CREATE INDEX terms_by_term ON terms (id, term, key);
`

/** The state of a secondary index. */
export interface SecondaryState extends IndexSpec {
  readonly id: number
  /** The first key that the build has yet to visit, or null after the build. */
  buildFrom: number[] | null
  keysBuilt: number
  /** Whether a key has ever had several terms. */
  hasLists: boolean
  /** Absent if an earlier release has built the index, which truncated long lists of terms. */
  isUncut?: true
}

/** The state of an index. It is stored with each commit. */
export interface State {
  applied: Applied
  /** The number of rows that have a value. */
  keys: number
  /** See `IndexStatus`. */
  historyFrom: number
  /** The number of pending rows of each producer id. */
  pending: Record<number, number>
  settings: IndexSettings
  /** After a change of the time to live, the first key whose `due_ms` may be outdated. */
  retimeFrom: number[] | null
  secondary: SecondaryState[]
  /** The ids of the secondary indexes whose entries are being deleted. */
  dropped: number[]
  nextSecondaryId: number
}

/** The settings before the first `configure`. */
const UNCONFIGURED: IndexSettings = {
  ttlMs: 0,
  historyMs: 0,
  deletionsMs: Number.MAX_SAFE_INTEGER,
  indexes: [],
}

const encoder = new TextEncoder()

/** Returns the stored state, or creates the tables of an empty database. */
export function loadState(sql: Sql, checksum: Checksum): State {
  if (sql.get('SELECT 1 FROM sqlite_schema') === undefined) {
    sql.exec(TABLES)
    const applied = { offset: 0, epoch: -1 }
    const none = { secondary: [], dropped: [], nextSecondaryId: 0 }
    return {
      applied,
      keys: 0,
      historyFrom: 0,
      pending: {},
      settings: UNCONFIGURED,
      retimeFrom: null,
      ...none,
    }
  }
  const [json, stored] = sql.get('SELECT json, checksum FROM state') ?? []
  if (typeof json !== 'string' || checksum(encoder.encode(json), FORMAT) !== stored) {
    throw damaged('its state has a wrong checksum or another format')
  }
  return JSON.parse(json) as State
}

/** Stores the state in the open transaction. An idle index writes nothing. */
export function saveState(sql: Sql, state: State, checksum: Checksum): void {
  const json = JSON.stringify(state)
  if (sql.get('SELECT json FROM state')?.[0] === json) return
  sql.run('REPLACE INTO state VALUES (1, ?, ?)', json, checksum(encoder.encode(json), FORMAT))
}
