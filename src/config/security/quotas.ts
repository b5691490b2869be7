// The settings of client quotas. The quotas themselves are in the cluster metadata.
import { rowsOf } from '../setting.ts'
import type { SettingReader, SettingTable } from './table.ts'

/** Returns the period whose quota an idle client may use at once. */
export const quotaBurstMs = (read: SettingReader): number =>
  (read.number('quota.window.num') - 1) * read.number('quota.window.size.seconds') * 1000

/** The settings of client quotas. */
export const QUOTA_TABLE: SettingTable = {
  settings: [
    rowsOf('int')(
      'quota.window.num',
      11,
      'Number of quota windows. An idle client may use the quota of all but one at once.',
      { min: 1 },
    ),
    rowsOf('int')('quota.window.size.seconds', 1, 'Length of one quota window.', { min: 1 }),
  ],
}
