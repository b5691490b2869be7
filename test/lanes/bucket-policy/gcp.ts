// Google Cloud Storage with a machine's service account. fake-gcs-server checks no credentials, so
// a proxy verifies tokens and signed URLs. It maps each request to its documented permissions, and
// denies requests that it does not know. It also serves signBlob.
// https://cloud.google.com/storage/docs/access-control/iam-json
import { generateKeyPairSync, hash, sign, verify } from 'node:crypto'
import { must } from '../../../src/base/assert.ts'
import { freePort } from '../../support/ports.ts'
import { startFakeGcs } from '../../stores/fake-gcs.ts'
import { Middlebox, type ProxiedRequest, type Rule } from '../tier-clouds/middlebox.ts'
import { endpointOf } from '../tier-clouds/refusals.ts'
import { Rights, output, respond, startStub, type Cloud } from './cloud.ts'

const ACCOUNT = 'machine@tests.invalid'
const OBJECTS = '/storage/v1/b/bucket/o'
const METADATA: Readonly<Record<string, string | object>> = {
  instance: '',
  'project/project-id': 'tests',
  'instance/service-accounts/default/email': ACCOUNT,
  'instance/service-accounts/default/token': { access_token: 'token', expires_in: 3_600 },
}
const DENIED = respond(403, {
  error: { code: 403, message: 'denied', errors: [{ reason: 'forbidden' }] },
})
const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })

const metadataService: Rule = ({ url }) => {
  const value = METADATA[url.replace(/^\/computeMetadata\/v1\/|\?.*/g, '')]
  const headers = { 'metadata-flavor': 'Google' }
  return { ...respond(value === undefined ? 404 : 200, value), headers }
}

function isSigned({ host, pathname, search, searchParams }: URL): boolean {
  const field = (name: string): string => searchParams.get(`X-Goog-${name}`) ?? ''
  const query = search.replace(/^\?|&X-Goog-Signature=.*/g, '')
  const request = `GET\n${pathname}\n${query}\nhost:${host}\n\nhost\nUNSIGNED-PAYLOAD`
  const scope = field('Credential').replace(`${ACCOUNT}/`, '')
  const text = ['GOOG4-RSA-SHA256', field('Date'), scope, hash('sha256', request)].join('\n')
  return verify('sha256', Buffer.from(text), publicKey, Buffer.from(field('Signature'), 'hex'))
}

/** Returns the `storage.objects` permissions that a request needs. */
function needsOf({ method }: ProxiedRequest, { pathname, searchParams: query }: URL): string[] {
  const call = `${method} ${pathname.replace(/\/o\/[^/]+$/, '/o/KEY')}`
  if (query.has('predefinedAcl')) return ['setIamPolicy']
  // The request that began a resumable upload authorizes all its parts.
  if (query.has('upload_id')) return []
  if (call === `GET ${OBJECTS}`) return ['list']
  if (call === `GET ${OBJECTS}/KEY` || call.startsWith('GET /bucket/')) return ['get']
  if (call === `DELETE ${OBJECTS}/KEY`) return ['delete']
  if (call !== `POST /upload${OBJECTS}`) return [call]
  return query.get('ifGenerationMatch') === '0' ? ['create'] : ['create', 'delete']
}

function enforce(rights: Rights): Rule {
  const intake = /\/bucket\/objects\/(.+?)"/.exec(output('gcp_intake_condition'))?.[1]
  return (request) => {
    const url = new URL(request.url, `http://${request.headers.host}`)
    if (request.headers.authorization !== 'Bearer token' && !isSigned(url)) return respond(401)
    const start = new TextDecoder().decode(request.body.subarray(0, 1_000))
    if (url.pathname === `/v1/projects/-/serviceAccounts/${ACCOUNT}:signBlob`) {
      if (!rights.allow('iam.serviceAccounts.signBlob', ['signing'])) return DENIED
      const payload = Buffer.from((JSON.parse(start) as { payload: string }).payload, 'base64')
      return respond(200, { signedBlob: sign('sha256', payload, privateKey).toString('base64') })
    }
    const key = url.searchParams.get('name') ?? /"name":"(.+?)"/.exec(start)?.[1] ?? ''
    const scopes = ['objects']
    if (key.startsWith(must(intake, 'The condition has a prefix'))) scopes.push('intake')
    const allow = (verb: string): boolean => rights.allow(`storage.objects.${verb}`, scopes)
    return needsOf(request, url).every(allow) ? request : DENIED
  }
}

/** Starts the bucket and the metadata service. */
export async function startGcp(): Promise<Cloud> {
  const port = await freePort()
  const server = await startFakeGcs(port)
  const box = new Middlebox(Number(endpointOf(server).port))
  const rights = new Rights()
  box.rule = enforce(rights)
  const endpoint = `http://127.0.0.1:${await box.up(port)}`
  const metadata = await startStub(metadataService)
  return {
    url: `gs://bucket/data?endpoint=${endpoint}&iamEndpoint=${endpoint}`,
    environment: { GCE_METADATA_HOST: metadata.host, GOOGLE_CLOUD_PROJECT: 'tests' },
    grant: (role, without) => rights.grant(output('gcp')[role], without),
    denied: rights.denied,
    stop: async () => void (await Promise.all([box.down(), metadata.stop(), server.stop()])),
  }
}
