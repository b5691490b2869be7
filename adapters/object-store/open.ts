// Opens an object store by URL on brokers. Adapters are imported on demand, so unused SDKs do not
// slow startup. URLs are logged, so credentials come only from the environment.
//
//   file:///directory   memory:   s3://bucket/prefix?endpoint=URL&region=R&pathStyle=true
//   gs://bucket/prefix?endpoint=URL            az://account/container/prefix?endpoint=URL
import { redactUrls } from '../../src/base/redact.ts'
import { UsageError } from '../../src/base/errors.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import type { S3Options } from './s3.ts'
import { prefixed } from './shared/prefixed.ts'

type Environment = Readonly<Record<string, string | undefined>>

/** A parsed store URL. */
interface StoreUrl {
  readonly url: string
  readonly host: string
  /** The non-empty path segments. */
  readonly path: readonly string[]
  readonly parameters: ReadonlyMap<string, string>
}

const SCHEMES: Readonly<
  Record<
    string,
    {
      readonly parameters: readonly string[]
      readonly form: string
      readonly open: (parsed: StoreUrl, environment: Environment) => Promise<ObjectStore>
    }
  >
> = {
  'file:': { parameters: [], form: 'file:///directory', open: openFile },
  'memory:': { parameters: [], form: 'memory:', open: openMemory },
  's3:': {
    parameters: ['endpoint', 'region', 'pathStyle'],
    form: 's3://bucket/prefix',
    open: openS3,
  },
  'gs:': { parameters: ['endpoint', 'iamEndpoint'], form: 'gs://bucket/prefix', open: openGs },
  'az:': { parameters: ['endpoint'], form: 'az://account/container/prefix', open: openAz },
}

/**
 * Opens the store at `url`. Credentials come from `environment`, then from the provider's default
 * chain, and are not checked until the first request. Throws UsageError for an invalid URL and
 * OperatingError `refused` for an unusable directory.
 */
export async function openObjectStore(url: string, environment: Environment): Promise<ObjectStore> {
  const parsed = parseStoreUrl(url)
  const scheme = SCHEMES[schemeOf(url)]
  if (scheme === undefined) throw new UsageError(`${redact(url)} is not a store`)
  return scheme.open(parsed, environment)
}

const schemeOf = (url: string): string => /^[a-z0-9]+:/.exec(url)?.[0] ?? ''

/** Removes the user info and query, which may hold secrets, from a URL for messages. */
const redact = (url: string): string => redactUrls(url).replace(/[?#].*/s, '')

function parseStoreUrl(url: string): StoreUrl {
  const scheme = SCHEMES[schemeOf(url)]
  if (scheme === undefined || !URL.canParse(url)) {
    const forms = Object.values(SCHEMES).map(({ form }) => form)
    throw new UsageError(`Cannot use ${redact(url)} as a store: write ${forms.join(', ')}`)
  }
  const { username, password, hash, host, pathname, searchParams } = new URL(url)
  if (username !== '' || password !== '') {
    throw new UsageError(
      `Cannot use ${redact(url)} as a store: credentials do not belong in it; set the ` +
        `environment variables of the provider`,
    )
  }
  if (hash !== '')
    throw new UsageError(`Cannot use ${redact(url)} as a store: leave out # and the rest`)
  const parameters = new Map<string, string>()
  for (const [name, value] of searchParams) {
    if (!scheme.parameters.includes(name)) {
      const known = scheme.parameters.length === 0 ? 'none' : scheme.parameters.join(', ')
      throw new UsageError(
        `Cannot use ${redact(url)} as a store: it has no parameter ${name}; there are: ${known}`,
      )
    }
    parameters.set(name, value)
  }
  for (const name of ['endpoint', 'iamEndpoint']) {
    const endpoint = parameters.get(name)
    if (endpoint === undefined || /^https?:\/\/[^/?#@]+(\/[^?#]*)?$/.test(endpoint)) continue
    throw new UsageError(
      `Cannot use ${redact(url)} as a store: its ${name} must be like https://host:port`,
    )
  }
  const path = pathname.split('/').filter((segment) => segment !== '')
  return { url, host, path: path.map(decodeURIComponent), parameters }
}

async function openMemory({ url }: StoreUrl): Promise<ObjectStore> {
  if (url !== 'memory:') throw new UsageError(`Cannot use ${redact(url)} as a store: write memory:`)
  const { openMemoryStore } = await import('./memory.ts')
  return openMemoryStore()
}

async function openFile({ url, host }: StoreUrl): Promise<ObjectStore> {
  if (host !== '' || !url.startsWith('file:///')) {
    throw new UsageError(`Cannot use ${redact(url)} as a store: write file:///directory`)
  }
  const { fileURLToPath } = await import('node:url')
  const { openLocalStore } = await import('./local.ts')
  return openLocalStore(fileURLToPath(url))
}

async function openS3(parsed: StoreUrl, environment: Environment): Promise<ObjectStore> {
  const bucket = requireName(parsed, parsed.host, 'bucket')
  const { parameters } = parsed
  const pathStyle = parameters.get('pathStyle') ?? 'false'
  if (pathStyle !== 'true' && pathStyle !== 'false') {
    throw new UsageError(`Cannot use ${redact(parsed.url)} as a store: pathStyle is true or false`)
  }
  const endpoint = parameters.get('endpoint')
  const region =
    parameters.get('region') ??
    environment['AWS_REGION'] ??
    environment['AWS_DEFAULT_REGION'] ??
    (endpoint === undefined ? undefined : 'us-east-1')
  const credentials = awsCredentials(environment)
  const { openS3Store } = await import('./s3.ts')
  const store = await openS3Store({
    bucket,
    pathStyle: pathStyle === 'true',
    ...(endpoint === undefined ? {} : { endpoint }),
    ...(region === undefined ? {} : { region }),
    ...(credentials && { credentials }),
  })
  return prefixed(store, prefixOf(parsed, parsed.path))
}

/** Returns the AWS credentials in `environment`, or null if the default chain should be used. */
export function awsCredentials(
  environment: Environment,
): NonNullable<S3Options['credentials']> | null {
  const accessKeyId = environment['AWS_ACCESS_KEY_ID']
  const secretAccessKey = environment['AWS_SECRET_ACCESS_KEY']
  const sessionToken = environment['AWS_SESSION_TOKEN']
  const expiration = new Date(environment['AWS_CREDENTIAL_EXPIRATION'] ?? '')
  if ((accessKeyId === undefined) !== (secretAccessKey === undefined)) {
    throw new UsageError('AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY belong together; set both')
  }
  if (accessKeyId === undefined || secretAccessKey === undefined) return null
  return {
    accessKeyId,
    secretAccessKey,
    ...(sessionToken === undefined ? {} : { sessionToken }),
    ...(Number.isNaN(expiration.getTime()) ? {} : { expiration }),
  }
}

/** Whether `environment` names a Google credentials file. Throws if the SDK would not see it. */
export function checkGoogleCredentials(environment: Environment): boolean {
  const name = 'GOOGLE_APPLICATION_CREDENTIALS'
  if (environment[name] !== undefined && environment[name] !== process.env[name]) {
    throw new UsageError(`Set ${name} for the whole process: Google's SDK reads it there`)
  }
  return environment[name] !== undefined
}

async function openGs(parsed: StoreUrl, environment: Environment): Promise<ObjectStore> {
  const bucket = requireName(parsed, parsed.host, 'bucket')
  const endpoint = parsed.parameters.get('endpoint')
  const iamEndpoint = parsed.parameters.get('iamEndpoint')
  const hasCredentials = checkGoogleCredentials(environment) || iamEndpoint !== undefined
  // Regional and private endpoints are Google's too. Other servers get no token unless told.
  const isGoogle =
    endpoint === undefined || /^https:\/\/[\w.-]+\.googleapis\.com\/?$/.test(endpoint)
  const { openGcsStore } = await import('./gcs.ts')
  const store = await openGcsStore({
    bucket,
    ...(endpoint === undefined ? {} : { endpoint }),
    ...(iamEndpoint === undefined ? {} : { iamEndpoint }),
    isAnonymous: !isGoogle && !hasCredentials,
  })
  return prefixed(store, prefixOf(parsed, parsed.path))
}

async function openAz(parsed: StoreUrl, environment: Environment): Promise<ObjectStore> {
  const account = requireName(parsed, parsed.host, 'account')
  const container = requireName(parsed, parsed.path[0] ?? '', 'container')
  const { openAzureFromEnvironment } = await import('./azure.ts')
  const endpoint = parsed.parameters.get('endpoint')
  const store = openAzureFromEnvironment(
    { account, container, ...(endpoint === undefined ? {} : { endpoint }) },
    environment,
  )
  return prefixed(store, prefixOf(parsed, parsed.path.slice(1)))
}

function requireName(parsed: StoreUrl, value: string, what: string): string {
  if (/^[\w.-]+$/.test(value)) return value
  const { form } = SCHEMES[schemeOf(parsed.url)] ?? { form: '' }
  throw new UsageError(
    `Cannot use ${redact(parsed.url)} as a store: it names no ${what}; write ${form}`,
  )
}

function prefixOf(parsed: StoreUrl, segments: readonly string[]): string {
  for (const segment of segments) {
    if (/^[\x21-\x7e]+$/.test(segment) && segment !== '.' && segment !== '..') continue
    throw new UsageError(
      `Cannot use ${redact(parsed.url)} as a store: its prefix must be ASCII without blanks`,
    )
  }
  return segments.map((segment) => `${segment}/`).join('')
}
