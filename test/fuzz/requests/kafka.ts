// Sends hostile requests of every Kafka API version to production brokers in virtual time. The
// brokers then run their background work and restart, because a stored value can fail much later.
import { FormatError, KafkaError, OperatingError } from '../../../src/base/errors.ts'
import { Prng } from '../../../src/base/prng.ts'
import { Reader } from '../../../src/base/reader.ts'
import { Writer } from '../../../src/base/writer.ts'
import { TOPIC_SETTINGS } from '../../../src/config/topic-settings.ts'
import { ownMessages } from '../../../src/wire/cluster-admin.ts'
import { decode } from '../../../src/wire/codec.ts'
import { FrameAssembler, writeRequestFrame } from '../../../src/wire/frame.ts'
import { readResponseHeader } from '../../../src/wire/headers.ts'
import { apiOf, type Api } from '../../../src/wire/registry.ts'
import { SECRET, credential } from '../../broker/authorization/secured.ts'
import { Api as Known } from '../../broker/requests.ts'
import { SimCluster, formatLine } from '../../simulator/cluster.ts'
import { KAFKA_PORT } from '../../simulator/kafka-connection.ts'
import { hostOf } from '../../simulator/machine.ts'
import { utf8 } from '../../record/support.ts'
import { mutate } from '../mutate.ts'
import { KafkaBodies } from './kafka-body.ts'
import type { Report } from './report.ts'
import { TOPICS, Values } from './values.ts'

const SASL_PORT = 9094
const CLIENTS = 4
const RESPONSE_WAIT_MS = 400
/** These APIs build the state that others act on, so they are sent more often. */
const FREQUENT = [0, 0, 0, 1, 1, 2, 8, 11, 11, 14, 14, 19, 44]

/** Each round also sends many requests of one family, which reaches deeper states. */
const FAMILIES = [
  [8, 9, 11, 11, 11, 12, 13, 14, 14, 15, 42, 47],
  [0, 0, 0, 0, 1, 1, 2, 21, 23, 44, 44, 61],
  [0, 1, 19, 20, 37, 43, 45, 45, 46, 1001, 1001],
]
const FAMILY_REQUESTS = 150

const settingsOf = (id: number, isSecured: boolean): Record<string, string> => ({
  'log.segment.bytes': '4096',
  'log.retention.check.interval.ms': '1000',
  'log.cleaner.backoff.ms': '1000',
  ...(isSecured && {
    listeners: [
      `PLAINTEXT://${hostOf(id)}:${KAFKA_PORT}`,
      `SASL_PLAINTEXT://${hostOf(id)}:${SASL_PORT}`,
    ].join(),
    'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS;User:root',
    'allow.everyone.if.no.acl.found': 'true',
    'delegation.token.secret.key': SECRET,
  }),
})

interface Target {
  readonly api: Api
  readonly version: number
}

/** Runs one seed. It chooses a lone broker or three, with or without security. */
export function fuzzKafka(seed: number, rounds: number): Promise<Report> {
  const isSecured = seed % 4 >= 2
  const settings = (id: number): Record<string, string> => settingsOf(id, isSecured)
  return SimCluster.run({ seed, brokers: seed % 2 === 0 ? 1 : 3, settings }, async (cluster) => {
    const run = new Run(cluster, new Values(new Prng(seed)), isSecured)
    await run.all(rounds)
    await cluster.sleep(10_000)
    for (const machine of cluster.machines) machine.kill()
    // A request may have unregistered a broker, which then refuses to start.
    const starts = Promise.allSettled(cluster.machines.map((machine) => machine.start()))
    await Promise.race([starts, cluster.sleep(10_000)])
    await cluster.sleep(3000)
    const isBug = (line: string): boolean => /TypeError|RangeError|AssertionError/.test(line)
    return { ...run.report, bugs: cluster.logs.map(formatLine).filter(isBug) }
  })
}

class Run {
  readonly report = { sent: new Set<string>(), answered: new Set<string>() }
  readonly #cluster: SimCluster
  readonly #values: Values
  readonly #bodies: KafkaBodies
  readonly #isSecured: boolean

  constructor(cluster: SimCluster, values: Values, isSecured: boolean) {
    this.#cluster = cluster
    this.#values = values
    this.#bodies = new KafkaBodies(values, () => cluster.clock.wallMs())
    this.#isSecured = isSecured
  }

  /** Sends each served version `rounds` times, in random order. */
  async all(rounds: number): Promise<void> {
    const { client } = this.#cluster
    const values = this.#values
    const { apiKeys } = await client.call(1, Known.apiVersions, 3, {
      clientSoftwareName: 'fuzz',
      clientSoftwareVersion: '1',
    })
    const own = ownMessages.map(([, { key, max }]) => ({ apiKey: key ?? -1, maxVersion: max }))
    const targets = [...apiKeys, ...own].flatMap(({ apiKey, maxVersion }) => {
      const api = apiOf(apiKey) as Api
      return Array.from({ length: maxVersion - api.min + 1 }, (_, i) => ({
        api,
        version: api.min + i,
      }))
    })
    const anyOf = (keys: readonly number[]): Target => {
      const key = values.pick(keys)
      return values.pick(targets.filter(({ api }) => api.key === key))
    }
    const upsertions = ['root', 'ann'].map(credential)
    await client.call(1, Known.alterUserScramCredentials, 0, { upsertions })
    for (let round = 0; round < rounds; round++) {
      await this.#createTopics()
      const family = values.pick(FAMILIES)
      const burst = Array.from({ length: FAMILY_REQUESTS }, () => anyOf(family))
      const left = [...targets]
      const send = async (): Promise<void> => {
        while (burst.length > 0) await this.#exchange(burst.splice(0, 1))
        while (left.length > 0) {
          const chosen = left.splice(values.prng.below(left.length), 1)
          await this.#exchange([anyOf(FREQUENT), ...chosen])
        }
      }
      await Promise.all(Array.from({ length: CLIENTS }, send))
    }
  }

  async #createTopics(): Promise<void> {
    const { client, machines } = this.#cluster
    const topics = Object.entries(TOPICS).map(([name, configs]) => ({
      name,
      numPartitions: 2,
      replicationFactor: machines.length,
      configs: Object.entries(configs).map(([key, value]) => ({ name: key, value })),
    }))
    try {
      await client.call(1, Known.createTopics, 7, { timeoutMs: 1000, topics })
      const resources = [...topics, ...topics, ...topics].map(({ name }) => ({
        resourceType: 2,
        resourceName: name,
        configs: [this.#values.setting(TOPIC_SETTINGS)],
      }))
      for (const one of resources) {
        await client.call(1, Known.incrementalAlterConfigs, 1, { resources: [one] })
      }
      this.#bodies.learn(await client.call(1, Known.metadata, 12, { topics }))
    } catch (error) {
      // Earlier requests may have throttled this client or removed the broker.
      if (!(error instanceof OperatingError || error instanceof KafkaError)) throw error
    }
  }

  /** Sends each request on a new connection, which often closes while the request waits. */
  async #exchange(targets: readonly Target[]): Promise<void> {
    const values = this.#values
    for (const target of targets) {
      const { api, version } = target
      const name = `${api.name} ${version}`
      const isLogin = api.key === 36
      const usesSasl = this.#isSecured && (isLogin || values.prng.chance(0.5))
      const frames = usesSasl ? this.#login(isLogin) : []
      this.report.sent.add(name)
      const response = await this.#send([...frames, this.#frame(target)], usesSasl)
      if (response === null) continue
      this.report.answered.add(name)
      try {
        const reader = new Reader(response)
        readResponseHeader(reader, api, version)
        this.#bodies.learn(decode(api.response, version, reader))
      } catch (error) {
        // A mutation may have changed the request's key or version.
        if (!(error instanceof FormatError)) throw error
      }
    }
  }

  #login(isPartial: boolean): Uint8Array[] {
    const values = this.#values
    const mechanism = isPartial ? values.pick(['PLAIN', 'SCRAM-SHA-256']) : 'PLAIN'
    const authBytes = utf8(`\0${values.pick(['root', 'root', 'ann'])}\0password`)
    const handshake = frameOf({ api: apiOf(17) as Api, version: 1 }, { mechanism }, 'fuzz')
    if (isPartial) return [handshake]
    return [handshake, frameOf({ api: apiOf(36) as Api, version: 2 }, { authBytes }, 'fuzz')]
  }

  #frame(target: Target): Uint8Array {
    const values = this.#values
    values.next()
    const body = this.#bodies.struct(target.api.request.fields, target.version)
    const frame = frameOf(target, body, values.isHostile() ? values.text() : 'fuzz')
    if (!values.prng.chance(0.1)) return frame
    const bytes = mutate(values.prng, frame.subarray(8), [frame], frame.length + 64)
    const mutated = Buffer.concat([frame.subarray(0, 8), bytes])
    mutated.writeInt32BE(mutated.length - 4)
    return mutated
  }

  /** Returns the response to the last frame, or null. */
  async #send(frames: readonly Uint8Array[], usesSasl: boolean): Promise<Uint8Array | null> {
    const cluster = this.#cluster
    const { host } = this.#values.pick(cluster.machines)
    const last = Promise.withResolvers<Uint8Array | null>()
    const assembler = new FrameAssembler(1 << 27)
    let left = frames.length
    const connection = await cluster.network
      .host('fuzzer')
      .connect({ host, port: usesSasl ? SASL_PORT : KAFKA_PORT }, () => ({
        onBytes: (bytes) =>
          assembler.push(bytes, (frame) => {
            if (--left === 0) last.resolve(Uint8Array.from(frame))
          }),
        onDrain: () => undefined,
        onClose: () => last.resolve(null),
      }))
      .catch(() => null)
    if (connection === null) return null
    connection.write(frames)
    const cancel = cluster.clock.after(RESPONSE_WAIT_MS, () => last.resolve(null))
    const response = await last.promise
    cancel()
    connection.destroy()
    return response
  }
}

function frameOf({ api, version }: Target, body: object, clientId: string): Uint8Array {
  const writer = new Writer()
  const header = { schema: api.request, apiVersion: version, correlationId: 1 }
  writeRequestFrame(writer, api, { ...header, clientId, body })
  return writer.copy()
}
