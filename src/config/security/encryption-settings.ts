// The settings of encryption at rest. src/encryption/key-list.ts defines the format of the keys.
import type { KeyList } from '../../encryption/key-list.ts'
import { rowsOf } from '../setting.ts'
import { secretRows, type SettingReader, type SettingTable } from './table.ts'

/** Returns the configured master keys, or null if there are none. */
export function configuredKeys(read: SettingReader): KeyList | null {
  const text = read.text('encryption.key')
  const file = read.text('encryption.key.file')
  if (text === null && file === null) return null
  return { text: text ?? '', source: file ?? 'encryption.key' }
}

/** Whether a broker with master keys encrypts the objects that it writes. */
export const encryptsBucket = (read: SettingReader): boolean =>
  read.text('encryption.bucket.enable') !== 'false'

/** Whether a broker with master keys encrypts its data directory. */
export const encryptsDisk = (read: SettingReader): boolean =>
  read.text('encryption.disk.enable') !== 'false'

const SWITCHES = ['encryption.bucket.enable', 'encryption.disk.enable']

/** The settings of encryption at rest. */
export const ENCRYPTION_TABLE: SettingTable = {
  conflict: (read) => {
    const enabled = SWITCHES.find((name) => read.boolean(name))
    return enabled !== undefined && configuredKeys(read) === null
      ? `${enabled} needs a master key: run "stratalog key generate FILE" and set ` +
          'encryption.key.file'
      : null
  },
  settings: [
    ...secretRows(
      'encryption.key',
      'Master keys for encryption at rest, separated by commas or line breaks. The first one ' +
        'protects new data.',
    ),
    rowsOf('boolean')(
      'encryption.bucket.enable',
      null,
      'Whether new objects in the bucket are encrypted. In a closed bucket they always are. ' +
        'Defaults to true if there is a master key.',
    ),
    rowsOf('boolean')(
      'encryption.disk.enable',
      null,
      'Whether the data directory is encrypted. This includes existing files and cannot be ' +
        'undone. Defaults to true if there is a master key.',
    ),
  ],
}
