// Three brokers, a gateway and two producers. They run from copies in `live`, so a test decides
// when each gets its new files. One producer uses Kafka with a certificate, and one the gateway.
import { once } from 'node:events'
import { cpSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { connect, type ConnectionOptions, type TLSSocket } from 'node:tls'
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { expect, vi } from 'vitest'
import { startGateway } from '../../../../edge/entry/server.ts'
import { Producer } from '../../../../src/client/client.ts'
import { startBroker } from '../../../../src/main.ts'
import { createClock } from '../../../../src/platform/clock.ts'
import { reloadingFetch } from '../../../../src/platform/http/reloading-fetch.ts'
import { freeBasePort } from '../../../support/ports.ts'
import { SecureFixture } from '../fixture.ts'

export const PATIENT = { timeout: 60_000, interval: 200 }
export const BROKERS = ['broker-1', 'broker-2', 'broker-3']
export const GATEWAY = 'gateways/127.0.0.1'
export const APP = 'clients/app'

const HOST = '127.0.0.1'
const PARTITIONS = 3
/** A write that waits this long is an outage, even on a busy machine. */
const WAIT_MS_MAX = 10_000
const ignore = (): void => undefined

export class CaFixture {
  readonly stage = new SecureFixture()
  readonly #cleanups: (() => unknown)[] = []
  readonly #acknowledged = { kafka: 0, http: 0 }
  readonly #faults: unknown[] = []
  #writers: Promise<unknown>[] = []
  #isWriting = true
  #gatewayPort = 0

  async start(): Promise<void> {
    const { stage } = this
    stage.port = await freeBasePort()
    await stage.ok(`secure init --dir ~/secure --broker ${HOST}:${stage.port},${HOST},${HOST}`)
    await stage.ok('secure client app --dir ~/secure')
    await stage.ok(`secure gateway ${HOST} --dir ~/secure`)
    this.deploy('.')
    cpSync(stage.path('secure'), stage.path('old'), { recursive: true })
    const starts = BROKERS.map(async (name) => {
      const broker = await startBroker({
        configFile: stage.path(`live/${name}/stratalog.yaml`),
        dataDir: stage.path(name),
        logLevel: 'silent',
        settings: {
          'http.trusted.gateways': 'User:gateway',
          'super.users': 'User:admin;User:app',
          'journal.file.bytes': String(2 ** 22),
          'cache.bytes': String(2 ** 24),
          'disk.reserve.bytes': '0',
        },
      })
      this.#cleanups.push(() => broker.close())
    })
    await Promise.all(starts)
    for (const topic of Object.keys(this.#acknowledged)) {
      const line = `topic create ${topic} --partitions ${PARTITIONS} --replicas 3`
      await vi.waitFor(() => this.admin(line), PATIENT)
    }
    await this.admin('user create gateway --save-password ~/password')
    await this.#startGateway()
    await this.#startProducers()
    await this.progress()
  }

  async #startGateway(): Promise<void> {
    const { stage } = this
    const gateway = await startGateway({
      http: { host: HOST, port: 0 },
      brokers: BROKERS.map((_, at) => `https://${HOST}:${stage.port + 300 + at}`),
      security: {
        user: 'gateway',
        passwordFile: stage.path('password'),
        tlsCa: stage.path(`live/${GATEWAY}/ca.crt`),
        httpsCert: stage.path(`live/${GATEWAY}/gateway.pem`),
      },
      ...{ store: null, auth: null, cache: null, environment: {}, log: ignore },
      failed: (error) => void this.#faults.push(error),
    })
    this.#gatewayPort = gateway.port
    this.#cleanups.push(() => gateway.close())
  }

  async #startProducers(): Promise<void> {
    const { stage } = this
    const kafka = new Kafka({
      brokers: [`${HOST}:${stage.port + 200}`],
      logLevel: logLevel.NOTHING,
      connectionTimeout: WAIT_MS_MAX,
      socketFactory: ({ port, onConnect }) =>
        connect({ ...this.#files(`live/${APP}/client.pem`), port }, onConnect),
    }).producer({ idempotent: true, createPartitioner: Partitioners.DefaultPartitioner })
    await kafka.connect()
    const https = reloadingFetch(stage.path(`live/${APP}/ca.crt`), createClock(), ignore)
    this.#cleanups.push(() => kafka.disconnect().finally(() => https.close()))
    const login = { user: 'admin', password: stage.read('secure/admin/password').trim() }
    const url = `https://${HOST}:${this.#gatewayPort}`
    const http = new Producer({ url, login, fetch: https.fetch })
    this.#writers = [
      this.#write('kafka', (record) => kafka.send({ topic: 'kafka', messages: [record] })),
      this.#write('http', (record) => http.send('http', record)),
    ].map((writer) => writer.catch((error: unknown) => this.#faults.push(error)))
  }

  async #write(
    topic: 'kafka' | 'http',
    send: (record: { partition: number; value: string }) => Promise<unknown>,
  ): Promise<void> {
    while (this.#isWriting) {
      const [n, startMs] = [this.#acknowledged[topic], Date.now()]
      await send({ partition: n % PARTITIONS, value: String(n) })
      expect(Date.now() - startMs).toBeLessThan(WAIT_MS_MAX)
      this.#acknowledged[topic]++
      await pause(10)
    }
  }

  #files(pem: string): ConnectionOptions {
    const own = this.stage.read(pem)
    return { host: HOST, ca: this.stage.read(`live/${APP}/ca.crt`), cert: own, key: own }
  }

  admin(line: string): Promise<string> {
    return this.stage.ok(`${line} --profile ~/live/admin/profile.yaml`)
  }

  deploy(...folders: string[]): void {
    const { stage } = this
    for (const name of folders)
      cpSync(stage.path(`secure/${name}`), stage.path(`live/${name}`), { recursive: true })
  }

  /** Lets each producer write, for longer than a reload of files takes. */
  async progress(): Promise<void> {
    // The brokers poll in this process, so a busy machine delays them and this loop alike.
    for (let turn = 0; turn < 30; turn++) await pause(100)
    const [before, now] = [{ ...this.#acknowledged }, this.#acknowledged]
    const written = (): number => Math.min(now.kafka - before.kafka, now.http - before.http)
    await vi.waitUntil(() => written() >= 20 || this.#faults.length > 0, PATIENT)
    expect(this.#faults).toEqual([])
  }

  /** Opens a Kafka connection to each broker with a client's certificate. */
  hold(pem: string): TLSSocket[] {
    return BROKERS.map((_, at) => {
      const socket = connect({ ...this.#files(pem), port: this.stage.port + 200 + at })
      this.#cleanups.push(() => socket.destroy())
      return socket.on('error', ignore).resume()
    })
  }

  /** The internal, Kafka and HTTP listeners of each broker must refuse the first certificates. */
  async expectOldRefused(): Promise<void> {
    for (const offset of [100, 101, 102, 200, 201, 202, 300, 301, 302]) {
      const files = this.#files(offset < 200 ? 'old/broker-1/broker.pem' : `old/${APP}/client.pem`)
      const socket = connect({ ...files, port: this.stage.port + offset }).resume()
      await expect(once(socket, 'close')).rejects.toThrow('alert unknown ca')
      socket.destroy()
    }
  }

  /** Stops the producers. Each record must be stored once and in order. Returns those of Kafka. */
  async checkRecords(): Promise<number> {
    this.#isWriting = false
    await Promise.all(this.#writers)
    expect(this.#faults).toEqual([])
    for (const [topic, length] of Object.entries(this.#acknowledged)) {
      const text = await this.admin(`consume ${topic} --from start --until-end`)
      const byPartition = (all: number[]) => Object.groupBy(all, (n) => n % PARTITIONS)
      expect(byPartition(text.match(/\d+/g)?.map(Number) ?? [])).toEqual(
        byPartition(Array.from({ length }, (_, n) => n)),
      )
    }
    return this.#acknowledged.kafka
  }

  async close(): Promise<void> {
    this.#isWriting = false
    for (const cleanup of this.#cleanups.reverse()) await cleanup()
    await this.stage.close()
  }
}
