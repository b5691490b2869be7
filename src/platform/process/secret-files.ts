// Reads the files with which brokers authenticate each other. Errors name the setting and never
// quote the content.
import { readFileSync, statSync } from 'node:fs'
import { UsageError } from '../../base/errors.ts'
import { MiB } from '../../base/units.ts'
import { errnoOf } from '../disk-error.ts'

const KEY_BYTES_MIN = 16

/** Returns a file's content with one character for each byte. Throws UsageError. */
export function readSecretFile(setting: string, path: string): string {
  let reason = 'it must be a regular file of at most 1 MiB'
  try {
    const stats = statSync(path)
    if (stats.isFile() && stats.size <= MiB) return readFileSync(path, 'latin1')
  } catch (error) {
    reason = errnoOf(error) === 'ENOENT' ? 'there is no such file' : errnoOf(error)
  }
  throw new UsageError(`Cannot read ${setting} ${path}: ${reason}`)
}

/** Reads the cluster key without the white space around it. Throws UsageError. */
export function readClusterKey(path: string): Uint8Array {
  const key = readSecretFile('cluster.key.file', path).trim()
  if (key.length >= KEY_BYTES_MIN) return new Uint8Array(Buffer.from(key, 'latin1'))
  throw new UsageError(
    `The cluster key in ${path} is shorter than ${KEY_BYTES_MIN} bytes: create one with ` +
      '"openssl rand -hex 32" and copy it to every broker',
  )
}
