// Runs simulated clusters with a SASL listener and three users.
import {
  initialCredentialLines,
  parseInitialCredentials,
} from '../../../src/security/sasl/initial-credentials.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { PORTS, as } from './peer.ts'

export { PORTS, Peer, admits, as, logIn, text, upsertion } from './peer.ts'

const { hashing, crypto } = PORTS

/** Returns the lines of an initial credentials file for one user. */
export const linesOf = async (user: string, password = as(user).password): Promise<string> =>
  `${(await initialCredentialLines(hashing, crypto, user, password)).join('\n')}\n`

/** An initial credentials file for admin, alice and bob. */
export const USERS_FILE =
  (await linesOf('admin')) + (await linesOf('alice')) + (await linesOf('bob'))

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
