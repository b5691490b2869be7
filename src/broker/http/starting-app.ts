// The HTTP app of a broker that has not started yet. A broker can wait for its cluster for a long
// time, and a failed liveness probe would restart it meanwhile.
import type { HttpApp, HttpDeps } from './app.ts'
import { createHttpApp } from './app.ts'
import { jsonError } from './json-error.ts'

/** Creates an app that is healthy but not ready, and responds to the gateway's routes with 503. */
export function createStartingApp(deps: Omit<HttpDeps, 'health'>): HttpApp {
  const app = createHttpApp({
    ...deps,
    health: () => ({ failure: null, notReady: 'starting', diskFull: false }),
  })
  app.notFound((context) => {
    context.header('retry-after', '1')
    return jsonError(context, 503, 'unavailable', 'The broker is starting; try again.')
  })
  return app
}
