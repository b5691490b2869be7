// Loads a Worker's master keys from its secrets. An isolate does this before its first response.
import { createKms } from '../../adapters/kms/kms.ts'
import { webCredentials } from '../../adapters/kms/web-credentials.ts'
import { createWebCipher } from '../../adapters/worker/cipher.ts'
import { createWebCrypto } from '../../adapters/worker/crypto.ts'
import { loadKeyring } from '../../src/encryption/key-list.ts'
import type { Keyring } from '../../src/encryption/keyring.ts'
import type { Environment } from './options.ts'

/** Returns the keys in STRATALOG_ENCRYPTION_KEY, or null if that secret is not set. */
export async function openWebKeyring(environment: Environment): Promise<Keyring | null> {
  const source = 'STRATALOG_ENCRYPTION_KEY'
  const text = environment[source]
  if (text === undefined) return null
  const ports = { cipher: createWebCipher(), crypto: createWebCrypto() }
  return loadKeyring({ text, source }, ports, createKms(webCredentials(environment)))
}
