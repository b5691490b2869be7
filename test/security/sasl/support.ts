// Runs simulated clusters with a SASL listener, and logs clients in to them.
import { must } from '../../../src/base/assert.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import type { Login } from '../../../src/security/sasl/client.ts'
import { saslClient } from '../../../src/security/sasl/client.ts'
import {
  initialCredentialLines,
  parseInitialCredentials,
} from '../../../src/security/sasl/initial-credentials.ts'
import { saltPassword, scramMechanism } from '../../../src/security/sasl/scram.ts'
import type * as m51 from '../../../src/wire/messages/51-alter-user-scram-credentials.ts'
import type { Input } from '../../../src/wire/schema.ts'
import type { Pair } from '../../broker/harness.ts'
import { Api } from '../../broker/requests.ts'
import { SIM_HASHING as hashing } from '../../sim/crypto.ts'
import { succeeded } from '../../simulator/client.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { KafkaConnection } from '../../simulator/kafka-connection.ts'

const crypto = createCrypto()

/** The ports of a client. */
export const PORTS = { hashing, crypto }

/** Decodes UTF-8. */
export const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)

/** Returns a user's login with the password that the tests give it by default. */
export const as = (user: string, password = `${user}-secret`) =>
  ({ mechanism: 'SCRAM-SHA-256', user, password }) as const

/** Returns the lines of an initial credentials file for one user. */
export const linesOf = async (user: string, password = as(user).password): Promise<string> =>
  `${(await initialCredentialLines(hashing, crypto, user, password)).join('\n')}\n`

/** An initial credentials file for admin, alice and bob. */
export const USERS_FILE =
  (await linesOf('admin')) + (await linesOf('alice')) + (await linesOf('bob'))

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

/** Returns a test body that runs on a cluster with the users of USERS_FILE. */
export const secured =
  (
    {
      brokers = 1,

      settings = {},
    }: { brokers?: number; settings?: Record<string, string> },
    scenario: (cluster: SimCluster) => Promise<void>,
  ) =>
  (): Promise<void> => {
    const settingsOf = (id: number) => ({
      listeners: `SASL_PLAINTEXT://b${id}:9092`,
      'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
      'authorizer.class.name': 'StandardAuthorizer',
      'super.users': 'User:admin;User:root',
      ...settings,
    })
    return SimCluster.run({ brokers, start: false, settings: settingsOf }, async (cluster) => {
      const initialCredentials = parseInitialCredentials(hashing, USERS_FILE)
      for (const machine of cluster.machines) machine.brokerOptions = { initialCredentials }
      await cluster.startAll()
      await scenario(cluster)
    })
  }
