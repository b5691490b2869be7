// Azure Blob Storage for Workers, using fetch and WebCrypto. Prefer a read-write SAS for a single
// container, although an account key also works. Uploads carry an MD5 if the runtime's WebCrypto
// supports it, as Workers do. Elsewhere they are unverified.
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { restApi, type AzureLocation } from './azure/rest.ts'
import { azureStore, type AzureStoreOptions } from './azure/store.ts'
import { fetchHttp } from './http/fetch-http.ts'

/** Opens a container without sending a request. */
export function openFetchAzureStore(options: AzureLocation & AzureStoreOptions): ObjectStore {
  let hasMd5 = true
  const md5 = async (bytes: Uint8Array): Promise<Uint8Array | null> => {
    if (!hasMd5) return null
    try {
      return new Uint8Array(await crypto.subtle.digest('MD5', bytes as Uint8Array<ArrayBuffer>))
    } catch {
      hasMd5 = false // MD5 is not part of the WebCrypto standard
      return null
    }
  }
  return azureStore(restApi({ http: fetchHttp(), md5 }, options), options, options)
}
