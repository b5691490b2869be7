// The Kms port on Node, Deno and Bun. Most processes use no KMS, so the client loads on first use.
import type { Kms } from '../../src/ports/kms.ts'
import type { Environment } from '../object-store/azure/tokens.ts'

/** Returns a client with the credentials of `environment`. */
export function openKms(environment: Environment): Kms {
  const load = async (): Promise<Kms> => {
    const { createKms } = await import('./kms.ts')
    const { serverCredentials } = await import('./server-credentials.ts')
    return createKms(serverCredentials(environment))
  }
  return {
    encrypt: async (uri, key) => (await load()).encrypt(uri, key),
    decrypt: async (ciphertext) => (await load()).decrypt(ciphertext),
  }
}
