// Starts object store servers by name, each on a free loopback port with an empty bucket. Returns
// the URL and environment for `openObjectStore()`. `azurite` comes from npm and `fake-s3` from this
// repository. test/lanes/stores installs the others.
import { startAzurite } from './azurite.ts'
import type { StoreServer } from './child.ts'
import { startFakeGcs } from './fake-gcs.ts'
import { startFakeS3Server } from './fake-s3.ts'
import { startRgw } from './rgw.ts'
import { startVersityIam } from './versitygw-iam.ts'
import { startVersityGw } from './versitygw.ts'

export type { StoreServer }

const SERVERS = {
  azurite: startAzurite,
  'fake-s3': startFakeS3Server,
  'fake-gcs-server': startFakeGcs,
  rgw: startRgw,
  versitygw: startVersityGw,
  'versitygw-iam': () => startVersityIam(process.env['STORE_POLICY']),
}

/** The stores that can be started. */
export type StoreServerName = keyof typeof SERVERS

/** Starts a store. A startup error includes the server's last output. */
export const startStoreServer = (name: StoreServerName): Promise<StoreServer> => SERVERS[name]()
