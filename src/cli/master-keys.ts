// Finds the master keys for commands other than `start`. They read the same variables as a broker.
import { openKms } from '../../adapters/kms/open.ts'
import { UsageError } from '../base/errors.ts'
import { loadKeyring, type KeyList } from '../encryption/key-list.ts'
import type { Keyring } from '../encryption/keyring.ts'
import { createCipher } from '../platform/cipher.ts'
import { createCrypto } from '../platform/crypto.ts'
import { readSecretFile } from '../platform/process/secret-files.ts'

const VARIABLE = 'STRATALOG_ENCRYPTION_KEY'

/** Reads a key file. Throws UsageError. */
export const readKeyFile = (path: string): KeyList => ({
  text: readSecretFile('the key file', path),
  source: path,
})

function keysOfEnvironment(): KeyList | null {
  const { [VARIABLE]: text, [`${VARIABLE}_FILE`]: path } = process.env
  if (text === undefined) return path === undefined ? null : readKeyFile(path)
  if (path === undefined) return { text, source: VARIABLE }
  throw new UsageError(`Set either ${VARIABLE} or ${VARIABLE}_FILE, not both`)
}

/** Loads the keys of `--key-file`, or else of the environment. Returns null if there are none. */
export async function openKeyring(keyFile: string | undefined): Promise<Keyring | null> {
  const keys = keyFile === undefined ? keysOfEnvironment() : readKeyFile(keyFile)
  const ports = { cipher: createCipher(), crypto: createCrypto() }
  return keys && loadKeyring(keys, ports, openKms(process.env))
}
