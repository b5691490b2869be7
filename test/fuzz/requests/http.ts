// Sends hostile requests to every HTTP route of real brokers in this process, on loopback. The
// routes, parameters and bodies come from the brokers' own index and OpenAPI document.
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import * as http from 'node:http'
import * as path from 'node:path'
import * as z from 'zod/mini'
import { EVENTS, LOGIN_REQUEST } from '../../../edge/policy/broker-guard.ts'
import { GATEWAY_PATHS } from '../../../edge/policy/messages.ts'
import { topicOfStream } from '../../../edge/streams/names.ts'
import { watchAssertions } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import { ROUTING } from '../../../src/cluster/gateway-routing.ts'
import { startBroker, type RunningBroker } from '../../../src/main.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import { Client } from '../../broker/fixture.ts'
import { Api, produce } from '../../broker/requests.ts'
import { newFolder, removeFolder } from '../../support/folders.ts'
import { mutate } from '../mutate.ts'
import { forgedNote } from './forged-notes.ts'
import type { Report } from './report.ts'
import { TOPICS, Values } from './values.ts'

const CLIENTS = 4
/** A client leaves a long poll or a tail after this time. */
const BODY_WAIT_MS = 150
const KEY = `key-${'k'.repeat(40)}`

interface JsonSchema {
  readonly type?: string | readonly string[]
  readonly enum?: readonly unknown[]
  readonly oneOf?: readonly JsonSchema[]
  readonly anyOf?: readonly JsonSchema[]
  readonly items?: JsonSchema
  readonly required?: readonly string[]
  readonly properties?: Readonly<Record<string, JsonSchema>>
}

interface Operation {
  readonly method: string
  readonly path: string
  readonly parameters?: readonly { name: string; in: string; schema?: JsonSchema }[]
  readonly requestBody?: { readonly content: Record<string, { readonly schema: JsonSchema }> }
}

interface Call {
  readonly method: string
  readonly path: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array | undefined
}

const position = (n: number): string => `${String(n).padStart(16, '0')}_${'0'.repeat(16)}`
const TIMES = ['0', '2024-01-01T00:00:00Z', '+275760-09-13T00:00:00Z', '0000-01-01T00:00:00Z']

/** Plausible texts by the name of a parameter or property. */
const PLAUSIBLE: Readonly<Record<string, readonly string[]>> = {
  path: ['s1', 's1', 's2', 'a/s3'],
  group: ['g1'],
  table: ['ordered', 'siblings'],
  key: ['a', 'b', 'a/b'],
  subject: ['s'],
  version: ['1', 'latest'],
  id: ['1'],
  schema: ['"int"', '{}', 'message M {}'],
  grants: ['read:plain'],
  partitions: ['0', '0,1', '0,0', '2147483648'],
  from: ['earliest', 'latest', '-5', ...TIMES],
  to: TIMES,
  time: TIMES,
  offset: ['-1', 'now', position(0), position(1), position(9_999_999_999_999_998)],
  'Last-Event-ID': ['0:1', '0:1,1:0', '0:9007199254740991', '4294967296:0'],
  lastEventId: ['0:1'],
  Upgrade: ['h2c'],
  'Stream-TTL': ['1', '60'],
  'Stream-Expires-At': TIMES,
  'Stream-Closed': ['false', 'true'],
  'Stream-Forked-From': ['/v1/stream/s1', '/v1/stream/s2'],
  'Stream-Fork-Offset': [position(0), position(1), position(9_007_199_254_740_991)],
}
const EXTRA_HEADERS = ['accept', 'range', 'if-none-match', 'if-range', 'content-type', 'origin']
  .concat(['content-encoding', 'authorization', 'cookie', 'x-forwarded-for'])
  .concat(['stratalog-on-behalf-of', 'stratalog-client-id'])
  .concat(Object.values(ROUTING))

/** The routes for trusted gateways, which the OpenAPI document omits. */
const GATEWAY_ROUTES: readonly Operation[] = [
  { method: 'GET', path: GATEWAY_PATHS.policy },
  ...Object.entries({ [GATEWAY_PATHS.logins]: LOGIN_REQUEST, [GATEWAY_PATHS.events]: EVENTS }).map(
    ([url, shape]) => {
      const content = { 'application/json': { schema: z.toJSONSchema(shape) as JsonSchema } }
      return { method: 'POST', path: url, requestBody: { content } }
    },
  ),
]

/** Runs one seed. It chooses a lone broker or two, with or without security. */
export async function fuzzHttp(seed: number, rounds: number): Promise<Report> {
  const folder = newFolder('data')
  const brokers: RunningBroker[] = []
  const run = new Run(brokers, new Values(new Prng(seed)))
  const failures: Error[] = []
  const unwatch = watchAssertions((error) => failures.push(new Error(run.recent, { cause: error })))
  try {
    const settings = settingsOf(folder, seed % 4 >= 2)
    for (let nodeId = 1; nodeId <= 1 + (seed % 2); nodeId++) {
      const any = { host: '127.0.0.1', port: 0 }
      const join = brokers.map(({ internal }) => internal)
      const addresses = { kafka: any, http: any, internal: any, join }
      const dataDir = path.join(folder, String(nodeId))
      brokers.push(
        await startBroker({ nodeId, dataDir, settings, logLevel: 'silent', ...addresses }),
      )
      void brokers.at(-1)?.failed.then((error) => failures.push(error))
    }
    await run.all(rounds, () => failures.length > 0).catch((error: Error) => failures.push(error))
  } finally {
    run.agent.destroy()
    await Promise.allSettled(brokers.map((broker) => broker.close()))
    unwatch()
    removeFolder(folder)
  }
  if (failures[0] !== undefined) throw failures[0]
  return run.report
}

function settingsOf(folder: string, isSecured: boolean): Record<string, string> {
  const write = (name: string, text: string): string => {
    fs.writeFileSync(path.join(folder, name), text, { mode: 0o600 })
    return path.join(folder, name)
  }
  const sha256 = createHash('sha256').update(KEY).digest('hex')
  const keys = [{ name: 'fuzz', grants: ['admin:*', 'read:*', 'write:*'], sha256 }]
  return {
    'journal.file.bytes': String(4 << 20),
    'cache.bytes': String(32 << 20),
    'disk.reserve.bytes': '0',
    'offsets.topic.num.partitions': '2',
    'store.url': `file://${folder}/store`,
    'cluster.key.file': write('cluster.key', 'c'.repeat(64)),
    ...(isSecured && {
      'http.trusted.gateways': 'User:fuzz',
      'audit.log.enable': 'true',
      'http.auth.file': write('auth.yaml', JSON.stringify({ streamSecret: 's'.repeat(32), keys })),
    }),
  }
}

class Run {
  readonly report = { sent: new Set<string>(), answered: new Set<string>(), bugs: [] as string[] }
  readonly agent = new http.Agent({ keepAlive: true })
  readonly #brokers: readonly RunningBroker[]
  readonly #values: Values
  readonly #running = new Set<Call>()

  constructor(brokers: readonly RunningBroker[], values: Values) {
    this.#brokers = brokers
    this.#values = values
  }

  /** The requests in flight. */
  get recent(): string {
    return [...this.#running].map(describe).join('\n')
  }

  async all(rounds: number, hasFailed: () => boolean): Promise<void> {
    const operations = await this.#operations()
    const writes = operations.filter(({ method }) => method === 'POST' || method === 'PUT')
    for (let round = 0; round < rounds && !hasFailed(); round++) {
      for (const [name, settings] of Object.entries(TOPICS)) {
        const body = JSON.stringify({ partitions: 2, replicas: 1, settings })
        const headers = { 'content-type': 'application/json' }
        await this.#send({ method: 'PUT', path: `/v1/topics/${name}`, headers, body })
      }
      for (const conflicts of PLAUSIBLE['table'] ?? []) {
        const body = JSON.stringify({ partitions: 2, replicas: 1, conflicts, historyMs: 60_000 })
        await this.#send({ method: 'PUT', path: `/v1/tables/${conflicts}`, body })
      }
      await this.#forgeNote(round + 1)
      const left = [
        ...operations,
        ...writes,
        ...operations.filter(({ parameters = [] }) => parameters.length > 2),
      ]
      const send = async (): Promise<void> => {
        while (left.length > 0) {
          const [operation] = left.splice(this.#values.prng.below(left.length), 1) as [Operation]
          const name = `${operation.method} ${operation.path}`
          const call = this.#callOf(operation)
          this.report.sent.add(name)
          const { status } = await this.#send(call)
          if (status >= 200 && status < 400) this.report.answered.add(name)
          if (status === 500) this.report.bugs.push(describe(call))
        }
      }
      await Promise.all(Array.from({ length: CLIENTS }, send))
    }
  }

  /** Writes to the topic of the stream s1 over Kafka, and then reads the stream. */
  async #forgeNote(epoch: number): Promise<void> {
    const name = topicOfStream('s1', createCrypto())
    if (this.#values.prng.chance(0.5))
      await this.#send({ method: 'DELETE', path: `/v1/topics/${name}` })
    await this.#send({ method: 'PUT', path: `/v1/topics/${name}` })
    for (const { kafka } of this.#brokers) {
      const client = await Client.connect(kafka)
      const { topics } = await client.call(Api.metadata, 12, { topics: [{ name }] })
      const topic = { name, topicId: topics[0]?.topicId ?? '' }
      await produce(client, topic, forgedNote(this.#values, topic.topicId, epoch), {
        timeoutMs: 500,
      })
      await client.close()
    }
    await this.#send({ method: 'GET', path: '/v1/stream/s1' })
  }

  async #operations(): Promise<Operation[]> {
    const pathsOf = async (url: string): Promise<Record<string, Record<string, Operation>>> => {
      const { text } = await this.#send({ method: 'GET', path: url }, 60_000)
      return (JSON.parse(text) as { paths: Record<string, Record<string, Operation>> }).paths
    }
    const plain = ['/', '/docs', '/openapi.json', ...Object.keys(await pathsOf('/'))]
    return Object.entries(await pathsOf('/openapi.json'))
      .flatMap(([url, methods]) =>
        Object.entries(methods).map(([method, one]): Operation => ({
          ...one,
          method: method.toUpperCase(),
          path: url,
        })),
      )
      .concat(
        plain.map((url) => ({ method: 'GET', path: url })),
        GATEWAY_ROUTES,
      )
  }

  #callOf({ method, path: template, parameters = [], requestBody }: Operation): Call {
    const values = this.#values
    const { prng } = values
    values.next()
    const query = new URLSearchParams()
    const headers: Record<string, string> = {}
    const headerOf = (text: string): string =>
      text.replaceAll(/[^ -\xff]|\x7f/g, '?').slice(0, 6000)
    let url = template
    const share = values.pick([0.15, 0.4, 0.8])
    for (const { name, in: place, schema = {} } of parameters) {
      const text = this.#text(name, schema)
      if (place === 'path') {
        const escaped = new URLSearchParams({ '': text.slice(0, 1000) }).toString().slice(1)
        url = url.replace(`{${name}}`, escaped.replaceAll('%2F', '/'))
      } else if (!prng.chance(share)) continue
      else if (place === 'query') query.append(name, text.slice(0, 1000))
      else headers[name] = headerOf(text)
    }
    if (values.isHostile()) {
      const text = values.pick([values.text(), `bytes=${values.numeral()}-${values.numeral()}`])
      headers[values.pick(EXTRA_HEADERS)] = headerOf(text)
    }
    const call = { method, path: `${url}?${query.toString()}`, headers }
    if (requestBody === undefined) return call
    const [type, { schema }] = values.pick(Object.entries(requestBody.content))
    headers['content-type'] ??=
      type === '*/*' ? values.pick(['application/json', 'text/plain']) : type
    const json = (): string => JSON.stringify(this.#json('', schema))
    const text = type.includes('ndjson') ? `${json()}\n${json()}\n` : json()
    const body = type.includes('kafka') ? values.batch(Date.now()) : Buffer.from(text)
    return { ...call, body: prng.chance(0.1) ? mutate(prng, body, [body], 8192) : body }
  }

  #text(name: string, schema: JsonSchema): string {
    const values = this.#values
    const isNumber = schema.type === 'integer' || /Epoch|Seq|Sub-Offset|cursor/.test(name)
    if (values.isHostile()) return isNumber ? values.numeral() : values.text()
    if (isNumber) return String(values.prng.below(2))
    if (schema.type === 'boolean') return values.pick(['true', 'false'])
    return String(values.pick(schema.enum ?? PLAUSIBLE[name] ?? [values.topic()]))
  }

  #json(name: string, schema: JsonSchema): unknown {
    const values = this.#values
    const { prng } = values
    const choices = schema.oneOf ?? schema.anyOf
    if (choices !== undefined) return this.#json(name, values.pick(choices))
    const type = values.pick([schema.type].flat())
    if (values.isHostile()) {
      if (type === 'integer') return prng.chance(0.8) ? values.integer() : Number(values.numeral())
      return values.pick([null, [], {}, [[[]]], values.text(), { base64: values.text() }])
    }
    if (name === 'settings') {
      const setting = values.setting()
      return { [setting.name]: setting.value }
    }
    if (name === 'path') return '/v1/topics/plain/partitions/0/records?offset=0'
    if (type === 'integer') return /ttl|partitions|replicas|count/.test(name) ? 1 : prng.below(2)
    if (type === 'boolean') return prng.chance(0.5)
    if (type === 'array') return [1, 2].map(() => this.#json(name, schema.items ?? {}))
    if (type !== 'object') return this.#text(name, schema)
    const { properties = {}, required = [] } = schema
    return Object.fromEntries(
      Object.entries(properties)
        .filter(([key]) => required.includes(key) || prng.chance(0.5))
        .map(([key, inner]) => [key, this.#json(key, inner)]),
    )
  }

  /** Returns status 0 if there is no response in time. */
  #send(call: Call, waitMs = BODY_WAIT_MS): Promise<{ status: number; text: string }> {
    const { host, port } = this.#values.pick(this.#brokers).http
    const headers = { authorization: `Bearer ${KEY}`, ...call.headers }
    const result = { status: 0, text: '' }
    this.#running.add(call)
    return new Promise((resolve) => {
      const request = http.request({ ...call, host, port, headers, agent: this.agent })
      const timer = setTimeout(() => request.destroy(), waitMs)
      request.on('error', () => undefined)
      request.on('response', (response) => {
        result.status = response.statusCode ?? 0
        response.on('error', () => undefined).on('data', (chunk) => (result.text += String(chunk)))
      })
      request.on('close', () => {
        clearTimeout(timer)
        this.#running.delete(call)
        resolve(result)
      })
      request.end(call.body)
    })
  }
}

const describe = ({ body = '', ...call }: Call): string =>
  JSON.stringify({ ...call, body: Buffer.from(body).toString() }).replaceAll(/(.+?)\1{20,}/g, '$1…')
