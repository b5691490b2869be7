// The routes of the Iceberg REST catalog, which is read-only. The first request loads the handlers.
import type { Context } from 'hono'
import type { GatewayDeps } from '../../../../edge/deps.ts'
import { JSON_TYPE } from '../../../../edge/media-types.ts'
import type { Problem } from '../../../../edge/problems.ts'
import type { Route } from '../../../../edge/route.ts'
import { lazy } from '../../../flow/lazy.ts'
import type * as Handlers from './catalog.ts'

const ROUTES: readonly (readonly [keyof typeof Handlers, path: string, summary: string])[] = [
  ['config', 'config', 'Get the configuration of the Iceberg catalog'],
  ['namespaces', 'namespaces', 'List the Iceberg namespaces'],
  ['namespace', 'namespaces/{namespace}', 'Describe an Iceberg namespace'],
  ['tables', 'namespaces/{namespace}/tables', 'List the Iceberg tables that you may read'],
  ['table', 'namespaces/{namespace}/tables/{topic}', 'Get the metadata of an Iceberg table'],
]

const content = { [JSON_TYPE]: { type: 'object' } }

const READ_ONLY: Problem = {
  status: 405,
  type: 'read-only',
  title: 'Read-only catalog',
  detail: 'The catalog is read-only, and issues no OAuth tokens.',
  headers: { allow: 'GET, HEAD' },
}

/** Adds Iceberg's member `error` to a problem of the catalog's paths. */
export function forCatalog({ req }: Context, given: Problem): Problem {
  if (!req.path.startsWith('/iceberg/')) return given
  // An engine would take the 404 of an unknown route for a missing table.
  const problem = /^(GET|HEAD)$/.test(req.method) ? given : READ_ONLY
  const error = { message: problem.detail, type: problem.type, code: problem.status }
  return { ...problem, extensions: { ...problem.extensions, error } }
}

const code = lazy(() => import('./catalog.ts'))

/** Returns the catalog's routes. */
export const icebergRoutes = (deps: GatewayDeps): Route[] =>
  ROUTES.map(([name, path, summary]) => ({
    method: 'GET',
    path: `/iceberg/v1/${path}`,
    // The handler checks the right, because only a name in a known namespace is a topic.
    needs: 'login',
    ...(name === 'table' && { quota: 'fetch' }),
    summary,
    responses: { 200: { description: "As in Iceberg's REST specification", content } },
    handle: async (context) => (await code())[name](context, deps),
  }))
