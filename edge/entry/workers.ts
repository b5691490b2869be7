// The gateway as a Cloudflare Worker: over the R2 bucket bound as BUCKET or the store at the URL in
// STORE, and the brokers whose addresses are in BROKERS, separated by commas; either may be left
// out. AUTH says who may ask for what. All of it stands in wrangler.toml beside this file.
import { waitUntil } from 'cloudflare:workers'
import type { Hono } from 'hono'
import { createScriptCompression } from '../../adapters/compression/script.ts'
import { openDataCentreBlocks } from '../../adapters/cache/web-blocks.ts'
import { openWebStore } from '../../adapters/object-store/open-web.ts'
import { openR2Store } from '../../adapters/object-store/r2.ts'
import { createWebCrypto } from '../../adapters/worker/crypto.ts'
import { upgradeInWorker } from '../../adapters/worker/socket.ts'
import { MiB } from '../../src/base/units.ts'
import { createWebClock } from '../../src/platform/web-clock.ts'
import { standingApart } from '../standalone-gateway.ts'
import { parseAuthVariable } from '../auth/settings.ts'
import { GATEWAY_LIMITS, createGateway, type GatewayDeps } from '../gateway.ts'
import type { Environment } from './options.ts'

const LIMITS = { ...GATEWAY_LIMITS, readBytesMax: 4 * MiB, decompressedBytesMax: 16 * MiB }

function depsIn(environment: Environment, url: string): GatewayDeps {
  const { BUCKET, STORE, BROKERS = '', AUTH } = environment
  const bucket = STORE === undefined ? null : openWebStore(STORE, environment)
  return standingApart({
    ...{ clock: createWebClock(), crypto: createWebCrypto(), fetch: fetch.bind(globalThis) },
    ...{ compression: createScriptCompression(), limits: LIMITS, cacheBytes: 16 * MiB },
    store: BUCKET === undefined ? bucket : openR2Store(BUCKET, 'BUCKET'),
    sharedBlocks: openDataCentreBlocks(url, waitUntil),
    ...{ brokers: BROKERS.split(',').filter(Boolean), auth: parseAuthVariable(AUTH) },
    ...{ isolated: true, decodesHeaders: true, failed: console.error },
  })
}

let app: Hono | null = null
const fetchBy = (request: Request, environment: Environment): Response | Promise<Response> =>
  (app ??= createGateway(depsIn(environment, request.url))).fetch(request, {
    upgrade: upgradeInWorker,
  })
const worker = { fetch: fetchBy }
export { worker as default }
