// The routes of the Iceberg REST catalog, which is read-only. The first request loads the handlers.
import type { GatewayDeps } from '../deps.ts'
import { JSON_TYPE } from '../media-types.ts'
import type { Route } from '../route.ts'
import type * as Handlers from './catalog.ts'

const ROUTES: readonly (readonly [keyof typeof Handlers, path: string, summary: string])[] = [
  ['config', 'config', 'Get the configuration of the Iceberg catalog'],
  ['namespaces', 'namespaces', 'List the Iceberg namespaces'],
  ['namespace', 'namespaces/{namespace}', 'Describe an Iceberg namespace'],
  ['tables', 'namespaces/{namespace}/tables', 'List the Iceberg tables that you may read'],
  ['table', 'namespaces/{namespace}/tables/{topic}', 'Get the metadata of an Iceberg table'],
]

const content = { [JSON_TYPE]: { type: 'object' } }

/** Returns the catalog's routes. */
export const icebergRoutes = (deps: GatewayDeps): Route[] =>
  ROUTES.map(([name, path, summary]) => ({
    method: 'GET',
    path: `/iceberg/v1/${path}`,
    needs: name === 'table' ? 'read' : 'login',
    summary,
    responses: { 200: { description: "As in Iceberg's REST specification", content } },
    handle: async (context) => (await import('./catalog.ts'))[name](context, deps),
  }))
