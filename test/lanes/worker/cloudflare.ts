// Applies terraform/worker and runs its result: the script and its bindings in workerd, and a model
// of DNS, Access and cloudflared that follows the module's resources.
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import * as http from 'node:http'
import * as https from 'node:https'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { Response, type Request } from 'miniflare'
import { must } from '../../../src/base/assert.ts'
import { openMiniflare, type RunningWorker } from '../../edge/worker.ts'

/** The lane's scratch directory. */
export const WORK: string = must(process.env['WORK'], 'run.sh has prepared the module')
const MODULE = join(WORK, 'terraform/worker')
const REQUIRED = {
  ...{ name: 'events', account_id: 'account', zone_id: 'zone', zone_name: 'example.test' },
  bundle: join(WORK, 'stratalog-0.0.0-worker.js'),
}

interface Resources {
  workers_script_gateway: {
    content_file: string
    compatibility_date: string
    observability: object
    bindings: { type: string; name: string; text: string }[]
  }
  dns_record_broker: { name: string; content: string }
  zero_trust_tunnel_cloudflared_config_brokers: {
    tunnel_id: string
    config: {
      ingress: { hostname?: string; service: string; origin_request: { ca_pool: string } }[]
    }
  }
  zero_trust_access_application_broker: { domain: string; policies: { id: string }[] }
  zero_trust_access_policy_gateway: {
    id: string
    include: { service_token: { token_id: string } }[]
  }
  zero_trust_access_service_token_gateway: { id: string; client_id: string; client_secret: string }
}

/** Returns the arguments of a resource's instances. */
export type State = <Name extends keyof Resources>(name: Name) => Resources[Name][]

/** Runs Terraform on the module and returns its output. */
export async function terraform(variables: object, ...args: string[]): Promise<string> {
  fs.writeFileSync(
    join(MODULE, 'terraform.tfvars.json'),
    JSON.stringify({ ...REQUIRED, ...variables }),
  )
  return (await promisify(execFile)('terraform', [...args, '-no-color'], { cwd: MODULE })).stdout
}

/** Applies the module to an empty account. */
export async function apply(variables: object): Promise<State> {
  const file = join(MODULE, 'terraform.tfstate')
  fs.rmSync(file, { force: true })
  await terraform(variables, 'apply', '-auto-approve')
  const { resources } = JSON.parse(fs.readFileSync(file, 'utf8')) as {
    resources: { name: string; instances: { attributes: { input: { value: never } } }[] }[]
  }
  return (name) =>
    resources
      .filter((resource) => resource.name === `cloudflare_${name}`)
      .flatMap(({ instances }) => instances.map(({ attributes }) => attributes.input.value))
}

async function forward(request: Request, origin: string, ca?: Buffer): Promise<Response> {
  const { pathname, search, host } = new URL(request.url)
  const headers = { ...Object.fromEntries(request.headers), host }
  const options = { method: request.method, headers, ca, servername: 'localhost', agent: false }
  const body = new Uint8Array(await request.arrayBuffer())
  const sent = (ca ? https : http).request(origin + pathname + search, options).end(body)
  const [response] = (await once(sent, 'response')) as [http.IncomingMessage]
  const bytes = await buffer(response)
  return new Response(bytes.length === 0 ? null : bytes, {
    status: response.statusCode ?? 502,
    headers: response.headers as Record<string, string>,
  })
}

function passesAccess(state: State, { url, headers }: Request): boolean {
  const application = state('zero_trust_access_application_broker').find(
    ({ domain }) => domain === new URL(url).host,
  )
  if (application === undefined) return true
  const token = state('zero_trust_access_service_token_gateway').find(
    ({ client_id, client_secret }) =>
      headers.get('cf-access-client-id') === client_id &&
      headers.get('cf-access-client-secret') === client_secret,
  )
  return state('zero_trust_access_policy_gateway')
    .filter((policy) => application.policies.some(({ id }) => id === policy.id))
    .some(({ include }) => include.some((rule) => rule.service_token.token_id === token?.id))
}

/** Routes a request as Cloudflare would. Plain HTTP on loopback stands for the public buckets. */
export async function route(state: State, request: Request): Promise<Response> {
  const { origin, host } = new URL(request.url)
  if (origin.startsWith('http://127.0.0.1:')) return forward(request, origin)
  const record = state('dns_record_broker').find(({ name }) => name === host)
  const rule = state('zero_trust_tunnel_cloudflared_config_brokers')
    .find(({ tunnel_id }) => record?.content === `${tunnel_id}.cfargotunnel.com`)
    ?.config.ingress.find(({ hostname }) => hostname === host)
  if (rule === undefined) return new Response('No such host', { status: 530 })
  if (!passesAccess(state, request)) return new Response('Access denied', { status: 401 })
  const response = await forward(
    request,
    rule.service,
    fs.readFileSync(rule.origin_request.ca_pool),
  ).catch(() => new Response('Bad gateway', { status: 502 }))
  response.headers.set('set-cookie', 'CF_Authorization=session')
  return response
}

/** Starts the module's Worker. All its requests go through `route`. */
export async function deploy(state: State): Promise<RunningWorker> {
  const script = must(state('workers_script_gateway')[0], 'The module has a script')
  const texts = script.bindings.filter(({ type }) => /^(plain|secret)_text$/.test(type))
  const opened = openMiniflare({
    ...{ modules: true, cf: false, compatibilityFlags: [] },
    script: fs.readFileSync(script.content_file, 'utf8'),
    compatibilityDate: script.compatibility_date,
    bindings: Object.fromEntries(texts.map(({ name, text }) => [name, text])),
    r2Buckets: script.bindings.filter(({ type }) => type === 'r2_bucket').map(({ name }) => name),
    outboundService: (request: Request) => route(state, request),
  })
  return { url: (await opened.miniflare.ready).origin, ...opened }
}
