// Adds `decode=true` to the routes that read records. It selects a second set of the same routes,
// whose upstream returns JSON in place of the keys and values that name a schema. Every format
// therefore works as it does for stored JSON.
import { OperatingError } from '../../src/base/errors.ts'
import { replacing, type GatewayDeps } from '../deps.ts'
import { enumParameter } from '../query.ts'
import type { Parameter, Route } from '../route.ts'

const DECODE: Parameter = {
  name: 'decode',
  in: 'query',
  description: 'Return JSON for keys and values that name a schema of the registry',
  schema: { type: 'boolean' },
}

const noBroker = (): Promise<never> =>
  Promise.reject(
    new OperatingError('retry', 'Decoding needs a broker: start the gateway with --brokers'),
  )

/** Returns the routes that `routesOf` builds. Those that need the right to read can decode. */
export function withDecoding(deps: GatewayDeps, routesOf: (deps: GatewayDeps) => Route[]): Route[] {
  const { upstream, readDecoded: read = noBroker } = deps
  let decoding: Route[] | undefined
  return routesOf(deps).map((route, index) => {
    if (route.needs !== 'read') return route
    const handle: Route['handle'] = (context) => {
      const decodes = enumParameter(context, 'decode', ['false', 'true'], 'false') === 'true'
      if (decodes) decoding ??= routesOf({ ...deps, upstream: replacing(upstream, { read }) })
      return ((decodes && decoding?.[index]) || route).handle(context)
    }
    return { ...route, parameters: [...(route.parameters ?? []), DECODE], handle }
  })
}
