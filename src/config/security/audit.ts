// The settings of the audit log. None is dynamic, so no client can turn the log off or shorten it.
import { MiB } from '../../base/units.ts'
import { rowsOf } from '../setting.ts'
import type { SettingTable } from './table.ts'
import { secretRows } from './table.ts'

const KEY_LENGTH_MIN = 32
const DAY_MS = 86_400_000

/** The settings of the audit log. */
export const AUDIT_TABLE: SettingTable = {
  conflict: (read) =>
    (read.text('audit.log.key')?.length ?? Infinity) < KEY_LENGTH_MIN
      ? `audit.log.key is shorter than ${KEY_LENGTH_MIN} characters: create one with ` +
        '"openssl rand -hex 32"'
      : null,
  settings: [
    rowsOf('boolean')('audit.log.enable', 'false', 'Whether the broker keeps an audit log.'),
    ...secretRows(
      'audit.log.key',
      'Key of the audit chain. Only its holders can write or verify entries.',
    ),
    rowsOf('long')(
      'audit.log.retention.bytes',
      1024 * MiB,
      'Size of the audit files above which the oldest is deleted.',
      { min: 8 * MiB },
    ),
    rowsOf('boolean')(
      'audit.topic.enable',
      'true',
      'Whether the audit log is copied to its topic.',
    ),
    rowsOf('long')(
      'audit.topic.retention.ms',
      90 * DAY_MS,
      'Retention of the audit topic; -1 keeps all entries.',
      { min: -1 },
    ),
  ],
}
