// Applies a client's rights to a request of the registry, on the broker that the client asked. It
// checks the subjects that the request names, filters lists, selects pages and audits changes.
import { MiB } from '../../../base/units.ts'
import { RegistryError, refuse } from '../core/registry/errors.ts'
import { contentOf, isPositive } from '../core/registry/records.ts'
import type { Reply } from '../core/registry/registry.ts'
import { bodyOf, scopeOf, subjectOf } from '../core/registry/request.ts'
import { contextOf, prefixOf } from '../ports/contexts.ts'
import type { RegistryClient, RegistryRequest, SubjectNeed } from '../ports/schemas.ts'

/** Escapes can double the length of a schema. */
const BODY_LENGTH_MAX = 2 * MiB
/** Limits of a page of whole schemas. */
const SCHEMAS_MAX = 1000
const PAGE_LENGTH_MAX = 32 * MiB

const REGISTER = 'POST /subjects/{subject}/versions'
const LISTS = /^GET .*\/(subjects|versions|schemas|referencedby|contexts)$/
/** These select by what this registry does not store. To ignore them would give a wrong reply. */
const UNSUPPORTED = ['findTags', 'resourceType', 'associationType', 'lifecycle']

type Call = (request: RegistryRequest) => Promise<Reply>

function needOf(route: string): SubjectNeed {
  if (route === REGISTER) return 'writeSubject'
  if (route.startsWith('DELETE /subjects')) return 'deleteSubject'
  return /^(PUT|DELETE)/.test(route) ? 'alterSubject' : 'readSubject'
}

/** Moves the context of the path into the subject and the parameters, and checks the subject. */
function placed({ context: name, ...request }: RegistryRequest): RegistryRequest {
  const { route, query } = request
  const prefix = name === undefined ? '' : prefixOf(name)
  if (prefix.slice(1, -1).includes(':')) refuse('BAD_REQUEST', 'A context cannot contain a colon.')
  const unsupported = UNSUPPORTED.find((parameter) => query[parameter]?.some(Boolean))
  if (unsupported) refuse('NOT_PERMITTED', `The parameter ${unsupported} is not supported.`)
  if (/^\w+ \/(config|mode)/.test(route)) {
    return { ...request, subject: scopeOf(request.subject, prefix) }
  }
  if (route.includes('{subject}'))
    return { ...request, subject: subjectOf(request.subject, prefix) }
  if (prefix === '') return request
  const parameter = route.includes('{') ? 'subject' : 'subjectPrefix'
  const values = (query[parameter] ?? ['']).map((at) => (/^:[.*]/.test(at) ? at : prefix + at))
  return { ...request, query: { ...query, [parameter]: values } }
}

function referencesOf(request: RegistryRequest): Set<string> {
  const content = request.route.startsWith('POST') ? contentOf(bodyOf(request)) : ''
  const references = typeof content === 'string' ? [] : content.references
  return new Set(references.map(({ subject }) => subjectOf(subject, contextOf(request.subject))))
}

/** Whether a checked request concerns a context other than the default one. */
export function namesContext(request: RegistryRequest): boolean {
  const { subject = [], subjectPrefix = [] } = request.query
  const names = [request.subject, ...subject, ...subjectPrefix, ...referencesOf(request)]
  return names.some((name) => /^:\.[^:]/.test(name))
}

function checkRights(request: RegistryRequest, client: RegistryClient): void {
  const { route, subject, body } = request
  const need = needOf(route)
  const context = contextOf(subject)
  if (subject !== context || need !== 'readSubject') client.check(need, subject)
  if (body.length > BODY_LENGTH_MAX)
    refuse('TOO_LARGE', `The request is too large: the limit is ${BODY_LENGTH_MAX} characters.`)
  // The subjects of a context share its ids, so choosing one concerns them all.
  if (route === REGISTER && isPositive(bodyOf(request)['id'])) client.check('alterSubject', context)
  for (const name of referencesOf(request)) client.check('readSubject', name)
}

/** Returns the page of a list that the client may see. */
async function pageOf(
  request: RegistryRequest,
  text: string,
  client: RegistryClient,
  call: Call,
): Promise<string> {
  const { route, query } = request
  const visible = (
    JSON.parse(text) as (number | string | { subject: string; version: number })[]
  ).filter(
    (item) =>
      typeof item === 'number' ||
      route === 'GET /contexts' ||
      client.may('readSubject', typeof item === 'string' ? item : item.subject),
  )
  const [offset = 0, limit = 0] = ['offset', 'limit'].map((name) =>
    Math.max(0, Number(query[name]?.[0]) || 0),
  )
  const page = visible.slice(offset, limit === 0 ? undefined : offset + limit)
  if (route !== 'GET /schemas') return JSON.stringify(page)
  const texts = []
  let length = 0
  for (const { subject, version } of page
    .slice(0, SCHEMAS_MAX)
    .filter((item) => typeof item === 'object')) {
    const reply = await call({
      ...request,
      route: 'GET /subjects/{subject}/versions/{version}',
      subject,
      item: String(version),
    })
    if (reply.code === 0) texts.push(reply.text)
    length += reply.text.length
    if (length > PAGE_LENGTH_MAX) refuse('TOO_LARGE', 'The page is too large: set a lower limit.')
  }
  return `[${texts.join()}]`
}

function detailOf({ route, item, query }: RegistryRequest, text: string): string {
  if (route === REGISTER) return /"version":\d+,"id":\d+/.exec(text)?.[0].replaceAll('"', '') ?? ''
  const isPermanent = query['permanent']?.[0]?.toLowerCase() === 'true'
  return `${isPermanent ? 'permanent ' : ''}${item === '' ? '' : 'version '}${text.slice(0, 300)}`
}

/** See the SchemaRegistry port. `call` runs a request on the leader. */
export async function serveClient(
  given: RegistryRequest,
  client: RegistryClient,
  call: Call,
): Promise<Pick<Reply, 'code' | 'text'>> {
  try {
    const { route } = given
    const request = placed(given)
    checkRights(request, client)
    const reply = await call(request)
    const { code, text, owners } = reply
    const [owner] = owners
    if (owner !== undefined && !owners.some((name) => client.may('readSubject', name)))
      client.check('readSubject', owner)
    if (reply.isChange) await client.changed(request.subject, detailOf(request, text))
    if (code !== 0) return reply
    if (LISTS.test(route)) return { code, text: await pageOf(request, text, client, call) }
    return route.endsWith('/schema') ? { code, text: JSON.parse(text) as string } : reply
  } catch (error) {
    if (!(error instanceof RegistryError)) throw error
    return { code: error.code, text: error.message }
  }
}
