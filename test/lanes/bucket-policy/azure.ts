// Azure Blob Storage with a user-assigned managed identity. Azurite checks tokens and user
// delegation signatures, but no roles. A proxy therefore maps each request to its documented
// action, and denies requests that it does not know.
// https://learn.microsoft.com/rest/api/storageservices/authorize-with-azure-active-directory
import { readFileSync } from 'node:fs'
import { UnsecuredJWT } from 'jose'
import { must } from '../../../src/base/assert.ts'
import { startAzurite } from '../../stores/azurite.ts'
import { Middlebox, type Rule } from '../tier-clouds/middlebox.ts'
import { endpointOf } from '../tier-clouds/refusals.ts'
import { Rights, output, respond, startStub, type Cloud } from './cloud.ts'

const CLIENT = '00000000-0000-0000-0000-000000000001'
const SERVICE = 'Microsoft.Storage/storageAccounts/blobServices'
const BLOBS = `${SERVICE}/containers/blobs`
/** Actions by method, resource type and `comp` parameter. */
const ACTIONS: Readonly<Record<string, string>> = {
  'GET container list': `${BLOBS}/read`,
  'GET blob': `${BLOBS}/read`,
  'HEAD blob': `${BLOBS}/read`,
  'PUT blob': `${BLOBS}/write`,
  'PUT blob block': `${BLOBS}/write`,
  'PUT blob blocklist': `${BLOBS}/write`,
  'DELETE blob': `${BLOBS}/delete`,
  'POST service userdelegationkey': `${SERVICE}/generateUserDelegationKey/action`,
}
/** Parameters and headers that need further actions. */
const EXTRAS = /^(versionid|deletetype|include|x-ms-(tags|if-tags|copy-source|legal-hold))$/
const CODE = 'AuthorizationPermissionMismatch'

const metadataService: Rule = ({ url, headers }) => {
  const query = new URL(url, 'http://localhost').searchParams
  if (headers['metadata'] !== 'true' || query.get('client_id') !== CLIENT) return respond(400, {})
  const iat = Math.floor(Date.now() / 1000) - 60
  const times = { iat, nbf: iat, exp: iat + 86_400 }
  const issuer = { iss: `https://sts.windows.net/${CLIENT}/`, tid: CLIENT, oid: CLIENT }
  const token = new UnsecuredJWT({ ...times, ...issuer, aud: query.get('resource') ?? '' })
  return respond(200, { access_token: token.encode(), expires_on: String(times.exp) })
}

function enforce(rights: Rights): Rule {
  const intake = /StringStartsWith '(.+?)'/.exec(output('azure_intake_condition'))?.[1]
  return (request) => {
    const { pathname, searchParams: query } = new URL(request.url, 'http://localhost')
    const type = query.get('restype') ?? 'blob'
    const extras = [...query.keys(), ...Object.keys(request.headers)].filter((n) => EXTRAS.test(n))
    const call = [request.method, type, ...query.getAll('comp'), ...extras].join(' ')
    const key = decodeURIComponent(pathname).split('/').slice(3).join('/')
    const scopes = [type === 'service' ? 'signing' : 'objects']
    if (key.startsWith(must(intake, 'The condition has a prefix'))) scopes.push('intake')
    if (rights.allow(ACTIONS[call] ?? call, scopes)) return request
    const text = `<Error><Code>${CODE}</Code></Error>`
    return { status: 403, type: 'application/xml', text, headers: { 'x-ms-error-code': CODE } }
  }
}

/** Starts the container and the metadata service. */
export async function startAzure(): Promise<Cloud> {
  const pem = must(process.env['NODE_EXTRA_CA_CERTS'], 'run.sh has made a certificate')
  const server = await startAzurite(pem)
  const metadata = await startStub(metadataService)
  const { port } = endpointOf(server)
  const box = new Middlebox(Number(port), { cert: readFileSync(pem), key: readFileSync(pem) })
  const rights = new Rights()
  box.rule = enforce(rights)
  return {
    url: server.url.replace('?', '/data?').replace(`:${port}`, `:${await box.up()}`),
    environment: {
      AZURE_POD_IDENTITY_AUTHORITY_HOST: `http://${metadata.host}`,
      AZURE_CLIENT_ID: CLIENT,
      // Leaves the developer's own logins out of the chain.
      AZURE_TOKEN_CREDENTIALS: 'prod',
    },
    grant: (role, without) => rights.grant(output('azure')[role], without),
    denied: rights.denied,
    stop: async () => void (await Promise.all([box.down(), metadata.stop(), server.stop()])),
  }
}
