// KMS credentials on Node, Deno and Bun. They come from the same variables and the same default
// chains as those of the object stores. An SDK is loaded only to run its chain.
import type { Environment } from '../object-store/azure/tokens.ts'
import { awsCredentials, checkGoogleCredentials } from '../object-store/open.ts'
import { ResponseError } from '../object-store/shared/failure.ts'
import { fetchHttp } from '../object-store/http/fetch-http.ts'
import { guardDenoTls } from '../tls/deno-guard.ts'
import type { KmsCredentials } from './services.ts'
import { webCredentials } from './web-credentials.ts'

/** Replaces an SDK's error, which may quote credentials. */
function noCredentials(): never {
  throw new ResponseError({ status: 401, code: 'CannotAuthenticate' })
}

/** Resolves credentials from `environment`, then from each provider's default chain. */
export function serverCredentials(environment: Environment): KmsCredentials {
  guardDenoTls()
  return {
    aws: async (region) => {
      const given = awsCredentials(environment)
      if (given !== null) return given
      const { S3Client } = await import('@aws-sdk/client-s3')
      return new S3Client({ region }).config.credentials().catch(noCredentials)
    },
    google: async (signal) => {
      const { GOOGLE_CREDENTIALS } = environment
      if (GOOGLE_CREDENTIALS !== undefined)
        return webCredentials({ GOOGLE_CREDENTIALS }).google(signal)
      checkGoogleCredentials(environment)
      // The storage client's scopes include cloud-platform, which covers Cloud KMS.
      const { Storage } = await import('@google-cloud/storage')
      const { authClient } = new Storage({ projectId: 'unused' }).storageTransport
      return (await authClient.getAccessToken().catch(noCredentials)) ?? noCredentials()
    },
    azure: async (resource, signal) => {
      const { identityTokenSource } = await import('../object-store/azure/identity.ts')
      return (await identityTokenSource(environment, fetchHttp(), resource)(signal)).token
    },
  }
}
