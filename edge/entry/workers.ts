// Entry point of the gateway as a Cloudflare Worker. The bucket is the R2 binding BUCKET or the URL
// in STORE. BROKERS lists broker URLs, separated by commas. Either the bucket or the brokers may be
// omitted. AUTH holds the access rules. See wrangler.toml in this directory.
import { waitUntil } from 'cloudflare:workers'
import type { Hono } from 'hono'
import { createScriptCompression } from '../../adapters/compression/script.ts'
import { openDataCentreBlocks } from '../../adapters/cache/web-blocks.ts'
import { openWebStore } from '../../adapters/object-store/open-web.ts'
import { openR2Store } from '../../adapters/object-store/r2.ts'
import { createWebCrypto } from '../../adapters/worker/crypto.ts'
import { upgradeInWorker } from '../../adapters/worker/socket.ts'
import { MiB } from '../../src/base/units.ts'
import type { Keyring } from '../../src/encryption/keyring.ts'
import { createWebClock } from '../../src/platform/web-clock.ts'
import { standaloneDeps } from '../standalone-gateway.ts'
import { parseAuthVariable } from '../auth/settings.ts'
import { parseMirrors } from '../bucket/stores.ts'
import { GATEWAY_LIMITS, createGateway, type GatewayDeps } from '../gateway.ts'
import { authorizationOf } from '../policy/remote-security.ts'
import { withServiceToken } from './service-token.ts'
import type { Environment } from './options.ts'
import { openWebKeyring } from './web-keyring.ts'

const LIMITS = { ...GATEWAY_LIMITS, readBytesMax: 4 * MiB, decompressedBytesMax: 16 * MiB }

function createDeps(environment: Environment, url: string, keyring: Keyring | null): GatewayDeps {
  const { BUCKET, STORE, MIRRORS = '', BROKERS = '', DISCOVERY, AUTH } = environment
  const { BROKER_USER: user, BROKER_PASSWORD: password, BROKER_API_KEY: apiKey } = environment
  const bucket = STORE === undefined ? null : openWebStore(STORE, environment)
  const mirrors = parseMirrors(MIRRORS.split(','), (BUCKET ?? STORE) !== undefined)
  return standaloneDeps({
    clock: createWebClock(),
    crypto: createWebCrypto(),
    fetch: fetch.bind(globalThis),
    compression: createScriptCompression(),
    limits: LIMITS,
    cacheBytes: 16 * MiB,
    store: BUCKET === undefined ? bucket : openR2Store(BUCKET, 'BUCKET'),
    mirrors: mirrors.map(([name, at]) => ({ name, store: openWebStore(at, environment) })),
    keyring,
    brokerFetch: withServiceToken(fetch.bind(globalThis), environment),
    sharedBlocks: openDataCentreBlocks(url, waitUntil),
    brokers: BROKERS.split(',').filter(Boolean),
    auth: parseAuthVariable(AUTH),
    ...(DISCOVERY !== 'off' && { discovery: { probesMax: 4, background: waitUntil } }),
    isolated: true,
    decodesHeaders: true,
    failed: console.error,
    background: waitUntil,
    authorization: authorizationOf({ user, password, apiKey }),
    allowsAnonymous: AUTH === 'open',
    log: (level, msg, fields) => console[level](JSON.stringify({ msg, ...fields })),
  })
}

let app: Hono | null = null
async function handle(request: Request, environment: Environment): Promise<Response> {
  const keyring = app === null ? await openWebKeyring(environment) : null
  app ??= createGateway(createDeps(environment, request.url, keyring))
  const remoteAddress = (): string => request.headers.get('cf-connecting-ip') ?? ''
  return app.fetch(request, { upgrade: upgradeInWorker, remoteAddress })
}
const worker = { fetch: handle }
export { worker as default }
