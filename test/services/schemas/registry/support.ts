// A client of the registry's port with all rights, and a registry on a log in memory.
import { createCrypto } from '../../../../src/platform/crypto.ts'
import { serveClient } from '../../../../src/services/schemas/broker/access.ts'
import { analyse } from '../../../../src/services/schemas/core/registry/analysis.ts'
import type { Encoded } from '../../../../src/services/schemas/core/registry/records.ts'
import { Registry } from '../../../../src/services/schemas/core/registry/registry.ts'
import type { SchemaRegistry } from '../../../../src/services/schemas/ports/schemas.ts'

const ANYONE = { may: () => true, check: () => undefined, changed: () => Promise.resolve() }
const crypto = createCrypto()

/** The members of responses. A refusal has `code` and `message`. */
export interface Json {
  readonly id: number
  readonly version: number
  readonly guid: string
  readonly schema: string
  readonly code?: number
  readonly message?: string
}

export type Api = (request: string, body?: object) => Promise<Json>

/** Sends requests such as `GET /subjects/a/versions/1?deleted=true`. */
export const apiOf =
  (registry: SchemaRegistry): Api =>
  async (request, body) => {
    const context = /\/contexts\/([^/]+)/.exec(request)?.[1]
    const [path = '', search = ''] = request.replace(`/contexts/${context}`, '').split('?')
    const names = { subject: '', item: '' }
    const route = path.replace(
      /\/(subjects|config|mode|versions|ids|guids)\/([^/]+)/g,
      (_, kind: string, name: string) => {
        const parameter = { versions: 'version', ids: 'id', guids: 'guid' }[kind] ?? 'subject'
        names[parameter === 'subject' ? parameter : 'item'] = name
        return `/${kind}/{${parameter}}`
      },
    )
    const query = Object.fromEntries([...new URLSearchParams(search)].map(([k, v]) => [k, [v]]))
    const { code, text } = await registry.serve(
      { route, context, ...names, query, body: body ? JSON.stringify(body) : '' },
      ANYONE,
    )
    return (code === 0 ? JSON.parse(text) : { code, message: text }) as Json
  }

/** Replays `log` and returns a client. New records are added to `log`. */
export function openRegistry(log: Encoded[] = [], endOffset = 0): Api {
  const append = (record: Encoded): void => void log.push(record)
  const registry = new Registry({
    crypto,
    append,
    pause: () => Promise.resolve(),
    analyse: (job) => Promise.resolve(analyse(job)),
  })
  for (const record of log) registry.state.apply(record)
  registry.open(endOffset)
  return apiOf({ serve: (...request) => serveClient(...request, (at) => registry.run(at)) })
}

/** Keeps the last record of each key, and drops tombstones. */
export function compacted(log: readonly Encoded[]): Encoded[] {
  const last = new Map(log.map((record) => [record.key.join(), record]))
  return log.filter((record) => record.value !== null && last.get(record.key.join()) === record)
}

/** The body of a request with an Avro record. */
export const avro = (fields: readonly object[] = [], name = 'R') => ({
  schema: JSON.stringify({ type: 'record', name, fields }),
})

/** Deletes a subject permanently. */
export async function purge(api: Api, subject: string): Promise<void> {
  await api(`DELETE /subjects/${subject}`)
  await api(`DELETE /subjects/${subject}?permanent=true`)
}
