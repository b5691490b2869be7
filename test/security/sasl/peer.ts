// Logs clients in to simulated clusters.
import { must } from '../../../src/base/assert.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import type { Login } from '../../../src/security/sasl/client.ts'
import { saslClient } from '../../../src/security/sasl/client.ts'
import { saltPassword, scramMechanism } from '../../../src/security/sasl/scram.ts'
import type * as m51 from '../../../src/wire/messages/51-alter-user-scram-credentials.ts'
import type { Input } from '../../../src/wire/schema.ts'
import type { Pair } from '../../broker/fixture.ts'
import { Api } from '../../broker/requests.ts'
import { SIM_HASHING as hashing } from '../../sim/crypto.ts'
import { succeeded } from '../../simulator/client.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { KafkaConnection } from '../../simulator/kafka-connection.ts'

const crypto = createCrypto()

/** The ports of a client. */
export const PORTS = { hashing, crypto }

/** Decodes UTF-8. */
export const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)

/** Returns a user's login with the password that the tests give it by default. */
export const as = (user: string, password = `${user}-secret`) =>
  ({ mechanism: 'SCRAM-SHA-256', user, password }) as const

/** Builds an item of AlterUserScramCredentials. */
export async function upsertion(
  { user, password }: { user: string; password: string },
  { mechanism = 1, iterations = 4096, salt = crypto.randomBytes(32) } = {},
): Promise<m51.ScramCredentialUpsertion> {
  const scram = must(scramMechanism(mechanism), 'mechanism')
  const saltedPassword = await saltPassword(hashing, scram, password, { salt, iterations })
  return { name: user, mechanism, iterations, salt, saltedPassword }
}

/** One connection to a simulated broker. */
export class Peer {
  readonly connection: KafkaConnection

  constructor(cluster: SimCluster, broker = 1) {
    this.connection = new KafkaConnection(
      cluster.network.host('client'),
      cluster.clock,
      `b${broker}`,
    )
  }

  call<Q, R>(api: Pair<Q, R>, body: Input<Q>, version = api.request.max): Promise<R> {
    return this.connection.call(api, version, body, 60_000)
  }

  /** Runs an exchange and returns its last response. */
  async authenticate(login: Login, version = 2) {
    succeeded(await this.call(Api.saslHandshake, { mechanism: login.mechanism }))
    const client = saslClient(login, PORTS)
    for (let authBytes = client.first(); ;) {
      const response = await this.call(Api.saslAuthenticate, { authBytes }, version)
      const next = response.errorCode === 0 ? await client.next(response.authBytes) : null
      if (next === null) return response
      authBytes = next
    }
  }

  /** Whether the broker responds to an ordinary request. */
  async isServed(): Promise<boolean> {
    if (this.connection.isClosed) return false
    return this.call(Api.metadata, { topics: [] }).then(
      () => true,
      () => false,
    )
  }
}

/** Returns an authenticated connection. */
export async function logIn(cluster: SimCluster, login: Login, broker = 1): Promise<Peer> {
  const peer = new Peer(cluster, broker)
  succeeded(await peer.authenticate(login))
  return peer
}

/** Whether a login succeeds. */
export const admits = async (cluster: SimCluster, login: Login, broker = 1): Promise<boolean> =>
  (await new Peer(cluster, broker).authenticate(login)).errorCode === 0
