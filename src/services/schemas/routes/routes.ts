// The routes of Confluent's schema registry API and their OpenAPI description. The registry itself
// runs in the brokers.
import type { Context } from 'hono'
import type { GatewayDeps } from '../../../../edge/deps.ts'
import { REGISTRY_TYPE } from '../../../../edge/media-types.ts'
import type { Problem } from '../../../../edge/problems.ts'
import type { Parameter, Route, Schema } from '../../../../edge/route.ts'
import { lazy } from '../../../flow/lazy.ts'
import { SCHEMA_TYPES } from '../ports/schemas.ts'

const SUBJECT = '/subjects/{subject}'
const VERSION = `${SUBJECT}/versions/{version}`
const LIST = 'deleted offset limit'

const PARAMETERS: Readonly<Record<string, string>> = {
  deleted: 'Whether to include soft-deleted versions',
  deletedOnly: 'Whether to list only those',
  subject: 'A subject or a context, which selects the context of the id',
  topic: "A topic, whose context applies. Confluent's API lacks it",
  departures: 'Whether to count its earlier deletions',
  subjectPrefix: 'The start of the subjects. `:*:` stands for all contexts',
  subjectContains: "A part of the subjects, in any case. Confluent's API lacks it",
  latestOnly: 'Whether to list only latest versions',
  offset: 'Items to skip',
  limit: 'Maximum number of items',
  format: '`serialized` returns Protobuf as a descriptor',
  normalize: 'Whether to normalize the schema',
  permanent: 'Whether to remove what is soft-deleted',
  verbose: 'Whether to give the reasons',
  defaultToGlobal: 'Whether to return the global value if there is none',
  force: 'Whether to import beside other schemas',
  key: 'A metadata property',
  value: 'Its value',
}

/** The method and the path, the summary, and the query parameters. */
const OPERATIONS: readonly (readonly [string, string, string?])[] = [
  ['GET /subjects', 'List subjects', `${LIST} deletedOnly subjectPrefix subjectContains`],
  [`POST ${SUBJECT}`, 'Look up a schema', 'normalize deleted format'],
  [`DELETE ${SUBJECT}`, 'Delete a subject', 'permanent'],
  [`GET ${SUBJECT}/metadata`, 'Read the latest version with this metadata', 'key value deleted'],
  [`GET ${SUBJECT}/versions`, 'List versions', `${LIST} deletedOnly`],
  [`POST ${SUBJECT}/versions`, 'Register a schema', 'normalize format'],
  [`GET ${VERSION}`, 'Read a version', 'deleted format topic departures'],
  [`DELETE ${VERSION}`, 'Delete a version', 'permanent'],
  [`GET ${VERSION}/schema`, 'Read the text of a version', 'deleted format'],
  [`GET ${VERSION}/referencedby`, 'List the ids that refer to a version', LIST],
  [`POST /compatibility${SUBJECT}/versions`, 'Test a schema against a subject', 'verbose'],
  [`POST /compatibility${VERSION}`, 'Test a schema against a version', 'verbose'],
  ['GET /schemas', 'List schemas', `${LIST} subjectPrefix subjectContains latestOnly`],
  ['GET /schemas/types', 'List the schema types'],
  ['GET /schemas/origins', "List the clusters that wrote a topic's records", 'topic'],
  ['GET /schemas/ids/{id}', 'Read a schema', 'subject topic format'],
  ['GET /schemas/ids/{id}/schema', 'Read the text of a schema', 'subject format'],
  ['GET /schemas/ids/{id}/subjects', 'List the subjects of a schema', `subject ${LIST}`],
  ['GET /schemas/ids/{id}/versions', 'List the versions of a schema', `subject ${LIST}`],
  ['GET /schemas/guids/{guid}', 'Read a schema', 'format'],
  ['GET /schemas/guids/{guid}/ids', 'List the ids of a schema'],
  ['GET /contexts', 'List contexts'],
  ...['config', 'mode'].flatMap((kind): [string, string, string?][] => [
    [`GET /${kind}`, `Read the global ${kind}`],
    [`PUT /${kind}`, `Set the global ${kind}`, kind === 'mode' ? 'force' : ''],
    [`GET /${kind}/{subject}`, `Read the ${kind} of a subject`, 'defaultToGlobal'],
    [`PUT /${kind}/{subject}`, `Set the ${kind} of a subject`, kind === 'mode' ? 'force' : ''],
    [`DELETE /${kind}`, `Reset the global ${kind}`],
    [`DELETE /${kind}/{subject}`, `Reset the ${kind} of a subject`],
  ]),
]

const TEXT = { type: 'string' }
const objectOf = (properties: Schema, ...required: string[]): Schema => {
  return { type: 'object', properties, required }
}
const REFERENCE = objectOf({ name: TEXT, subject: TEXT, version: { type: 'integer' } })

function bodyOf(route: string): Schema {
  if (route.startsWith('PUT /mode')) {
    return objectOf({ mode: { enum: ['READWRITE', 'READONLY', 'IMPORT'] } }, 'mode')
  }
  if (route.startsWith('PUT'))
    return objectOf({ compatibility: TEXT, normalize: { type: 'boolean' } })
  const references = { type: 'array', items: REFERENCE }
  return objectOf({ schema: TEXT, schemaType: { enum: SCHEMA_TYPES }, references }, 'schema')
}

const parameterOf = (name: string): Parameter => {
  return { name, in: 'query', description: PARAMETERS[name] ?? '' }
}

const PATHS = /^\/(subjects|schemas|compatibility|config|mode|contexts|associations)\b/

/** Adds Confluent's members to a problem of the registry's paths. */
export function forRegistry({ req }: Context, problem: Problem): Problem {
  if (!PATHS.test(req.path)) return problem
  const { status, detail: message, extensions } = problem
  const code = status === 404 ? status : status * 100 + 1
  return { ...problem, extensions: { error_code: code, message, ...extensions } }
}

const code = lazy(() => import('./handler.ts'))

/** Returns the routes of the schema registry. */
export const schemaRoutes = (deps: GatewayDeps): Route[] =>
  OPERATIONS.map(([route, summary, parameters = '']) => {
    const [method, path] = route.split(' ') as [Route['method'], string]
    return {
      method,
      path,
      aliases: [`${path}/`, `/contexts/{context}${path}`, `/contexts/{context}${path}/`],
      // The broker checks the rights, because only it knows the subjects of an id.
      needs: 'login',
      summary: `${summary} (schema registry)`,
      parameters: (parameters.match(/\w+/g) ?? []).map(parameterOf),
      ...(method.startsWith('P') && { body: { [REGISTRY_TYPE]: bodyOf(route) } }),
      responses: {
        200: { description: "As in Confluent's API", content: { [REGISTRY_TYPE]: {} } },
      },
      handle: async (context) => (await code()).handleRegistry(deps, context, route),
    }
  })
