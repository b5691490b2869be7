// Fixtures that run the store contract against servers. Each opens its bucket by URL, with either a
// broker adapter or a Workers adapter.
import { openObjectStore } from '../../adapters/object-store/open.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import type { StoreFixture } from '../contract/object-store.ts'
import { startTamperer, type Tamperer } from './tamper.ts'
import { startStoreServer, type StoreServer, type StoreServerName } from './server.ts'

const VERSITY: Omit<StoreFixture, 'open' | 'close'> = {
  joinsConditionally: true,
  tokensAlwaysChange: false,
  signed: 'checked',
  foldersAreFiles: true,
}

/** The expected behaviour of each server. */
const KNOWN: Readonly<Record<StoreServerName, Omit<StoreFixture, 'open' | 'close'>>> = {
  azurite: { joinsConditionally: true, tokensAlwaysChange: true, signed: 'checked' },
  'fake-s3': { joinsConditionally: true, tokensAlwaysChange: false, signed: 'checked' },
  'fake-gcs-server': {
    joinsConditionally: true,
    tokensAlwaysChange: true,
    signed: 'unchecked',
    tellsBucketWhenRead: false,
  },
  rgw: {
    joinsConditionally: false,
    tokensAlwaysChange: false,
    signed: 'checked',
    swapsMayBeBusy: true,
  },
  versitygw: VERSITY,
  'versitygw-iam': { ...VERSITY, conditionsIgnoreDeletes: true },
}

/** Opens a store at a URL with an environment. */
export type OpenStore = (
  url: string,
  environment: Readonly<Record<string, string>>,
) => Promise<ObjectStore>

/** Starts a server and returns a fixture with a unique key prefix. */
export async function serverFixture(
  name: StoreServerName,
  open: OpenStore = openObjectStore,
): Promise<StoreFixture> {
  return rigOn(name, await startStoreServer(name), open)
}

/** Returns a fixture for a running server. Closing the fixture stops the server. */
export function rigOn(
  name: StoreServerName,
  server: StoreServer,
  open: OpenStore = openObjectStore,
): StoreFixture {
  const { url, environment, wrongEnvironment } = server
  const below = url.replace('?', `/in/${crypto.randomUUID()}?`)
  let tamperer: Tamperer | null = null
  const absent = url.replace(/(bucket|container)(?=[/?])/, 'absent-$1')
  return {
    ...KNOWN[name],
    open: () => open(below, environment),
    openAbsent: () => open(absent, environment),
    openTampered: async () => {
      const port = Number(/endpoint=http:\/\/[^:/]+:(\d+)/.exec(url)?.[1])
      tamperer ??= await startTamperer(port)
      const through = below.replace(`:${String(port)}`, `:${String(tamperer.port)}`)
      return { store: await open(through, environment), altered: tamperer.altered }
    },
    ...(wrongEnvironment && { openWrong: () => open(below, wrongEnvironment) }),
    close: async () => {
      await tamperer?.stop()
      await server.stop()
    },
  }
}
