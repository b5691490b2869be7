// Store-specific failures: denied deletes, missing buckets and ignored write conditions. Azure uses
// a real SAS token. For other stores, the middlebox imitates their error responses.
import {
  ContainerClient,
  ContainerSASPermissions,
  StorageSharedKeyCredential,
} from '@azure/storage-blob'
import { AwsClient } from 'aws4fetch'
import type { StoreServer, StoreServerName } from '../../stores/server.ts'
import type { StubResponse, ProxiedRequest, Rule } from './middlebox.ts'
import type { Environment } from './fixture.ts'

/** Credentials and a proxy rule that restrict or degrade a store. */
export interface Refusal {
  readonly environment: Environment
  readonly rule: Rule
}

const pass: Rule = (request) => request

/** The endpoint of a server, which a store's URL has as a parameter. */
export const endpointOf = ({ url }: StoreServer): URL =>
  new URL(new URL(url).searchParams.get('endpoint') ?? '')

/** Rewrites a store URL to name a missing bucket. */
export const absentBucket = (url: string): string =>
  url.replace(/^az:\/\/(\w+)\/\w+/, 'az://$1/absent').replace(/^(s3|gs):\/\/\w+/, '$1://absent')

/** Creates an Azure SAS token with all permissions except `without`. */
async function sasWithout(server: StoreServer, without: string): Promise<Environment> {
  const signer = new StorageSharedKeyCredential(
    new URL(server.url).host,
    server.environment['AZURE_STORAGE_KEY'] ?? '',
  )
  const permissions = ContainerSASPermissions.parse('racwdl'.replaceAll(without, ''))
  const container = `${endpointOf(server).href.replace(/\/$/, '')}/container`
  const sas = await new ContainerClient(container, signer).generateSasUrl({
    permissions,
    expiresOn: new Date(Date.now() + 3_600_000),
  })
  return { AZURE_STORAGE_SAS_TOKEN: new URL(sas).search.replace('?', '') }
}

/** S3 denies a bulk delete with status 200 and an error for each key. */
function s3WithoutDelete({ method, url, body }: ProxiedRequest): StubResponse | null {
  const type = 'application/xml'
  if (method === 'DELETE') {
    return { status: 403, type, text: '<Error><Code>AccessDenied</Code></Error>' }
  }
  if (method !== 'POST' || !/[?&]delete\b/.test(url)) return null
  const keys = new TextDecoder().decode(body).matchAll(/<Key>[^<]*<\/Key>/g)
  const errors = Array.from(keys, ([key]) => `<Error>${key}<Code>AccessDenied</Code></Error>`)
  return { status: 200, type, text: `<DeleteResult>${errors.join('')}</DeleteResult>` }
}

function gcsWithoutDelete({ method }: ProxiedRequest): StubResponse | null {
  if (method !== 'DELETE') return null
  const error = { code: 403, message: 'denied', errors: [{ reason: 'forbidden' }] }
  return { status: 403, type: 'application/json', text: JSON.stringify({ error }) }
}

/** A store whose credentials may do all but delete. */
export async function withoutDelete(name: StoreServerName, server: StoreServer): Promise<Refusal> {
  const { environment } = server
  if (name === 'azurite') return { environment: await sasWithout(server, 'd'), rule: pass }
  const refuse = name === 'fake-gcs-server' ? gcsWithoutDelete : s3WithoutDelete
  return { environment, rule: (request) => refuse(request) ?? request }
}

/** A store that ignores write conditions. */
export async function withoutConditions(
  name: StoreServerName,
  server: StoreServer,
): Promise<Refusal> {
  if (name === 'azurite') {
    // A SAS signs no headers.
    const environment = await sasWithout(server, '')
    return { environment, rule: (request) => ({ ...request, ...unconditional(request) }) }
  }
  const { environment } = server
  if (name === 'fake-gcs-server') {
    const strip = (url: string): string => url.replace(/([?&])ifGenerationMatch=\d+&?/, '$1')
    return { environment, rule: (request) => ({ ...request, url: strip(request.url) }) }
  }
  const client = new AwsClient({
    accessKeyId: environment['AWS_ACCESS_KEY_ID'] ?? '',
    secretAccessKey: environment['AWS_SECRET_ACCESS_KEY'] ?? '',
    service: 's3',
    region: new URL(server.url).searchParams.get('region') ?? '',
  })
  return { environment, rule: (request) => signAgain(client, server, request) }
}

function unconditional({ headers }: ProxiedRequest): Pick<ProxiedRequest, 'headers'> {
  const { 'if-match': _, 'if-none-match': __, ...others } = headers
  return { headers: others }
}

/** Removes the conditions and signs the request again, because S3 signatures cover them. */
async function signAgain(
  client: AwsClient,
  server: StoreServer,
  request: ProxiedRequest,
): Promise<ProxiedRequest> {
  const { method, url, body, headers: sent } = request
  if (sent['if-match'] === undefined && sent['if-none-match'] === undefined) return request
  const place = new URL(url, endpointOf(server))
  const signed = await client.sign(place.href, { method, body: Uint8Array.from(body) })
  const headers = Object.fromEntries(signed.headers)
  return {
    ...request,
    headers: { ...headers, host: place.host, 'content-length': String(body.length) },
  }
}
