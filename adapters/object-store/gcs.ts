// Google Cloud Storage for brokers. Google's SDK resolves credentials from a key file, the
// machine's service account or another cloud's identity. The requests are those of gcs/rest.ts,
// for the reasons in ../README.md.
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { Storage } from '@google-cloud/storage'
import type { GcsApi } from './gcs/api.ts'
import { restApi, type GcsLocation } from './gcs/rest.ts'
import { signedSeconds, signedUrl } from './gcs/sign.ts'
import { gcsStore, type GcsStoreOptions } from './gcs/store.ts'
import { ResponseError, redactedCause } from './shared/failure.ts'
import { pathOf, unbase64, type Http } from './http/http.ts'
import { nativeCrc32c } from './shared/native-crc32c.ts'
import { nodeHttp } from './http/node-http.ts'

/** Location and options of a bucket. */
export interface GcsOptions extends GcsLocation, GcsStoreOptions {
  /**
   * Sends no credentials, as emulators expect. By default the SDK uses the process's
   * GOOGLE_APPLICATION_CREDENTIALS, then the machine's service account.
   */
  readonly isAnonymous?: boolean
  /** URL of the IAM Credentials API, which signs for an identity without a key. */
  readonly iamEndpoint?: string
}

type Auth = Storage['storageTransport']['authClient']

/** Runs a credentials operation and classifies a failure. The `kept` statuses pass through. */
type WithAuth = <T>(task: (auth: Auth) => Promise<T>, kept?: readonly number[]) => Promise<T>

const AUTH_TIMEOUT_MS = 30_000

/** Opens a bucket without sending a request. */
export async function openGcsStore(options: GcsOptions): Promise<ObjectStore> {
  const { bucket, iamEndpoint, isAnonymous = false } = options
  const settings = {
    // No request names a project. Without one, the SDK would ask gcloud and the metadata service.
    projectId: 'unused',
    ...(options.endpoint !== undefined && { apiEndpoint: options.endpoint.replace(/\/$/, '') }),
  }
  const { apiEndpoint: endpoint } = new Storage(settings)
  const withAuth = timedAuth(() => new Storage(settings).storageTransport.authClient)
  const http = isAnonymous ? nodeHttp() : authorized(nodeHttp(), withAuth)
  const deps = { http, token: async () => null, crc32c: await nativeCrc32c() }
  const rest = restApi(deps, { bucket, endpoint })
  const api: GcsApi = {
    ...rest,
    keeper: async () => (await import('./keeping/gcs.ts')).gcsKeeper(endpoint, bucket, rest.send),
    ...(!isAnonymous && {
      sign: (key, seconds) =>
        signUrl(withAuth, `${endpoint}/${bucket}/${pathOf(key)}`, seconds, iamEndpoint),
    }),
  }
  return gcsStore(api, bucket, options)
}

/**
 * The SDK's token requests have no timeout, and all later calls wait for the one in flight. So a
 * client that hangs is replaced.
 */
function timedAuth(create: () => Auth): WithAuth {
  let current = create()
  return (task, kept) =>
    new Promise((resolve, reject) => {
      const auth = current
      const timer = setTimeout(() => {
        if (current === auth) current = create()
        reject(new ResponseError({ status: 503, code: 'NoTokenNow' }))
      }, AUTH_TIMEOUT_MS)
      mapAuthErrors(() => task(auth), kept)
        .finally(() => clearTimeout(timer))
        .then(resolve, reject)
    })
}

/** Adds the SDK's headers, which name the quota project besides the token. */
const authorized = (http: Http, withAuth: WithAuth): Http => ({
  send: async (request, signal) => {
    const headers = { ...request.headers }
    const added = await withAuth((auth) => auth.getRequestHeaders(request.url))
    added.forEach((value, name) => (headers[name] = value))
    return http.send({ ...request, headers }, signal)
  },
  close: () => http.close(),
})

/** The SDK's own URL signer would hide the status with which signBlob has failed. */
async function signUrl(
  withAuth: WithAuth,
  url: string,
  seconds: number,
  iamEndpoint: string | undefined,
): Promise<string> {
  const { client_email: account } = await withAuth((auth) => auth.getCredentials())
  if (account === undefined) throw new ResponseError({ status: 401, code: 'CannotAuthenticate' })
  const accounts = iamEndpoint?.replace(/\/?$/, '/v1/projects/-/serviceAccounts/')
  const sign = async (text: string): Promise<Uint8Array> =>
    unbase64(await withAuth((auth) => auth.sign(text, accounts), [403]))
  const client = await withAuth((auth) => auth.getClient())
  return signedUrl({ account, sign }, url, signedSeconds(client, seconds))
}

async function mapAuthErrors<T>(task: () => Promise<T>, kept: readonly number[] = []): Promise<T> {
  try {
    return await task()
  } catch (error) {
    const { code, status = 0 } = (error ?? {}) as {
      readonly code?: unknown
      readonly status?: number
    }
    if (status === 429 || status >= 500) {
      throw new ResponseError({ status, code: 'NoTokenNow' }, redactedCause(error))
    }
    if (kept.includes(status)) throw new ResponseError({ status, code: '' }, redactedCause(error))
    const isSystem = typeof code === 'string' && /^E[A-Z]+$/.test(code)
    if (isSystem && code !== 'ENOENT' && code !== 'EACCES') {
      throw new ResponseError({ status: 0, code }, redactedCause(error))
    }
    throw new ResponseError({ status: 401, code: 'CannotAuthenticate' }, redactedCause(error))
  }
}
