// Keeps one login to a cluster, as the administrator of its Secret. A new connection for each pass
// would fill the audit log.
import { parse } from 'yaml'
import type { Cluster } from '../../../src/manage/apply/model.ts'
import { Client } from '../../../src/manage/client/client.ts'
import { Transport } from '../../../src/client/transport.ts'
import { trustingFetch } from '../../../src/platform/http/trusting-fetch.ts'
import { callsOf } from '../../../src/manage/client/admin/registry.ts'
import { secretText } from '../kube.ts'
import { needSecret } from './keys.ts'
import { hostOf, secretsOf, type Context, type Stratalog } from './spec.ts'

/** Users' passwords are tested again after this long. */
const SESSION_MS_MAX = 3_600_000

/** An open connection, with the administrator's name and the CA of the brokers. */
export type Connection = Cluster & { readonly user: string; readonly ca: string }

async function connect(context: Context, cluster: Stratalog, ca: string): Promise<Connection> {
  const { name } = cluster.metadata
  const admin = await needSecret(context.kube, secretsOf(cluster).admin)
  const profile = parse(secretText(admin, 'profile.yaml')) as { user?: string } | null
  const user = profile?.user ?? 'admin'
  const password = secretText(admin, 'password').replace(/[\r\n]+$/, '')
  const login = { mechanism: 'SCRAM-SHA-256', user, password } as const
  const target = {
    bootstrap: [1, 2, 3].map((id) => ({
      host: hostOf(context, `${name}-${id}.${name}`),
      port: 9092,
    })),
    security: { tls: { ca }, login: () => Promise.resolve(login) },
  }
  const stopped = new AbortController().signal
  const client = await Client.connect(target.bootstrap, stopped, target.security)
  const http: Cluster['http'] = async (work) => {
    const trusting = trustingFetch(ca)
    const url = `https://${hostOf(context, name)}:9392`
    try {
      return await work(callsOf(new Transport({ url, login, fetch: trusting.fetch }), { stopped }))
    } finally {
      trusting.close()
    }
  }
  return { client, target, http, user, ca, confirmed: new Map() }
}

/** Connects on demand, and again after a failure or a change of the resource or its CA. */
export class Session {
  #open: { connection: Connection; version: string; endMs: number } | null = null

  async use<Result>(
    context: Context,
    cluster: Stratalog,
    work: (connection: Connection) => Promise<Result>,
  ): Promise<Result> {
    const trusted = cluster.spec.brokers?.tlsSecret || secretsOf(cluster)['broker-1']
    const ca = secretText(await needSecret(context.kube, trusted), 'ca.crt')
    const version = `${cluster.metadata.uid} ${cluster.metadata.generation} ${ca}`
    if (this.#open?.version !== version || Date.now() > this.#open.endMs) this.close()
    const endMs = Date.now() + SESSION_MS_MAX
    this.#open ??= { connection: await connect(context, cluster, ca), version, endMs }
    try {
      await this.#open.connection.client.metadata([])
      return await work(this.#open.connection)
    } catch (error) {
      this.close()
      throw error
    }
  }

  close(): void {
    this.#open?.connection.client.close()
    this.#open = null
  }
}
