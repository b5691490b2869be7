// A link's client of its source. It keeps one connection to each broker for short requests, and
// opens further ones for fetches. Every new connection must prove the source's cluster id, because
// an address may come to name another cluster, such as this one after a move. It must also show
// the history that the link has followed (core/lineage.ts).
import { ErrorCode, errorName } from '../../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../../base/errors.ts'
import { secretOf, type Link } from '../../../../cluster/links/state.ts'
import { decodeValues, encodeValues } from '../../../../cluster/member/forward/plain-data.ts'
import { haltingNetwork } from '../../../../flow/halting.ts'
import type { Address } from '../../../../ports/network.ts'
import { linksRequest, linksResponse } from '../../../../wire/links.ts'
import {
  listOffsetsRequest,
  listOffsetsResponse,
} from '../../../../wire/messages/02-list-offsets.ts'
import {
  metadataRequest,
  metadataResponse,
  type MetadataResponse,
} from '../../../../wire/messages/03-metadata.ts'
import type { Input } from '../../../../wire/schema.ts'
import { ReplacedSourceError, checkWitnesses, proofOf } from '../../core/lineage.ts'
import { addressOf } from '../../core/requests.ts'
import { isLive } from '../../core/status.ts'
import type { LinkCredentials, LinkRequest } from '../../ports/links.ts'
import type { Proof, SourceRequest } from '../../ports/source.ts'
import type { LinkDeps } from '../context.ts'
import { dialerOf } from './dialer.ts'
import { BrokerConnection } from '../../../../kafka-connection/connection.ts'
import { operation, type Dialer, type Operation } from '../../../../kafka-connection/dialer.ts'

const METADATA = operation(metadataRequest, metadataResponse, 12)
const LIST_OFFSETS = operation(listOffsetsRequest, listOffsetsResponse, 7)
const LINKS = operation(linksRequest, linksResponse, 0)

/** The special timestamps of ListOffsets. */
export const At = { end: -1, start: -2 } as const

/** Offsets by topic name and partition. Those without a working leader are missing. */
export type Offsets = ReadonlyMap<string, readonly (number | undefined)[]>

/** Returns the stored credentials of a link. */
export const credentialsOf = ({ member }: LinkDeps, name: string): LinkCredentials =>
  JSON.parse(member.image().security.secrets.get(secretOf(name)) ?? '{}') as LinkCredentials

/** Throws unless the source has responded with success. */
export function check(code: number, action: string): void {
  if (code !== ErrorCode.NONE)
    throw new KafkaError(code, `Cannot ${action} at the source: ${errorName(code)}`)
}

/** Resolves to null if the source is too old to know a request of the Links API. */
export const unlessUnknown = <T>(asking: Promise<T>): Promise<T | null> =>
  asking.catch((error: unknown) => {
    if (error instanceof KafkaError && error.code === ErrorCode.INVALID_REQUEST) return null
    throw error
  })

/** Throws unless the broker of a connection has the history of the proof. */
async function prove(connection: BrokerConnection, proof: Proof): Promise<void> {
  const { mark, witnesses } = proof
  if (mark !== undefined && connection.versionOf(LINKS) >= 0) {
    const request: SourceRequest = { action: 'history', mark }
    const { errorCode, body } = await connection.call(LINKS, { body: encodeValues([request]) })
    // An older broker does not know the request.
    if (errorCode !== ErrorCode.INVALID_REQUEST) {
      check(errorCode, 'read the history')
      if (decodeValues(body)[0] === true) return
      throw new ReplacedSourceError('it was emptied, restored or started from a backup')
    }
  }
  if (witnesses.length === 0) return
  const asked = { topics: witnesses.map(({ name }) => ({ name })), allowAutoTopicCreation: false }
  const { topics } = await connection.call(METADATA, asked)
  const found = topics.filter(({ partitions }) => partitions.length > 0)
  checkWitnesses(
    proof,
    found.map(({ name, topicId: id }) => ({ name: name ?? '', id })),
  )
}

/** The source of one revision of a link. Its owner must close it. */
export class SourceCluster {
  readonly #dialer: Dialer
  readonly #crypto: LinkDeps['ports']['crypto']
  readonly #link: Link
  readonly #member: LinkDeps['member']
  readonly #all = new Set<BrokerConnection>()
  readonly #shared = new Map<string, Promise<BrokerConnection>>()
  #brokers: ReadonlyMap<number, Address> = new Map()
  #preferred: Address | null = null
  #isClosed = false

  /** A link without a cluster id accepts any. */
  constructor(deps: LinkDeps, link: Link, { tls, login } = credentialsOf(deps, link.name)) {
    const { ports, supervisor } = deps
    const network =
      tls === undefined ? ports.network : haltingNetwork(ports.tlsNetwork(tls), supervisor)
    this.#dialer = dialerOf({ ...ports, network }, link.name, login)
    this.#crypto = ports.crypto
    this.#link = link
    this.#member = deps.member
  }

  /** A link that has ended may meet a rebuilt source, and changes nothing by it. */
  get proof(): Proof | null {
    return isLive(this.#link.state) ? proofOf(this.#member.image(), this.#link) : null
  }

  /** The brokers of the latest metadata. */
  get brokers(): ReadonlyMap<number, Address> {
    return this.#brokers
  }

  close(): void {
    this.#isClosed = true
    for (const connection of this.#all) connection.close()
  }

  /** Opens a connection for the caller alone. */
  async connect(address: Address | undefined): Promise<BrokerConnection> {
    if (this.#isClosed) throw new OperatingError('closed', 'The link has changed')
    if (address === undefined) throw new OperatingError('retry', 'A broker of the source is down')
    for (const old of this.#all) {
      if (old.isUsable) continue
      old.close()
      this.#all.delete(old)
    }
    const connection = new BrokerConnection(this.#dialer, address)
    this.#all.add(connection)
    try {
      await connection.open()
      const { clusterId } = await connection.call(METADATA, { topics: [] })
      const expected = this.#link.source.clusterId
      if (expected !== '' && clusterId !== expected) {
        const text = `${address.host}:${address.port} is in the cluster ${clusterId}`
        throw new OperatingError('refused', `${text}, not in ${expected}`)
      }
      const { proof } = this
      if (proof !== null) await prove(connection, proof)
      return connection
    } catch (error) {
      connection.close()
      throw error
    }
  }

  /** Returns the shared connection to a broker. */
  async at(address: Address | undefined): Promise<BrokerConnection> {
    const key = `${address?.host}:${address?.port}`
    const opening = this.#shared.get(key) ?? this.connect(address)
    this.#shared.set(key, opening)
    const forget = (): unknown => this.#shared.get(key) === opening && this.#shared.delete(key)
    const connection = await opening.catch((error: unknown) => {
      forget()
      throw error
    })
    if (connection.isUsable) return connection
    forget()
    return this.at(address)
  }

  /**
   * Makes the next request go to another broker, because this one may be isolated from the rest.
   */
  distrust(): void {
    const brokers = [...this.#brokers.values()]
    this.#preferred = brokers[Math.floor(this.#crypto.random() * brokers.length)] ?? null
  }

  /** Returns the connection that worked last, or else the first that opens. */
  async any(): Promise<BrokerConnection> {
    const preferred = this.#preferred && (await this.at(this.#preferred).catch(() => null))
    if (preferred) return preferred
    this.#preferred = null
    const given = this.#link.options.from.flatMap((text) => addressOf(text) ?? [])
    const attempts = [...given, ...this.#brokers.values()].map(async (address) => {
      const connection = await this.at(address)
      this.#preferred ??= address
      return connection
    })
    return Promise.any(attempts).catch((all: unknown) => {
      const errors = (all as AggregateError).errors as OperatingError[]
      throw errors.find(({ kind }) => kind === 'refused') ?? errors[0] ?? (all as Error)
    })
  }

  /** Sends a request over this connection, or to any broker. */
  async call<Q, R>(
    operation: Operation<Q, R>,
    body: Input<Q>,
    over?: BrokerConnection,
  ): Promise<R> {
    const connection = over ?? (await this.any())
    return connection.call(operation, body).catch((error: unknown) => {
      this.#preferred = null
      throw error
    })
  }

  /** Describes these topics, or all. It creates none. */
  async metadata(names: readonly string[] | null): Promise<MetadataResponse> {
    const topics = names && names.map((name) => ({ name }))
    const response = await this.call(METADATA, { topics, allowAutoTopicCreation: false })
    this.#brokers = new Map(response.brokers.map((broker) => [broker.nodeId, broker]))
    return response
  }

  /** Returns the source's id, and whether it serves the Links API. */
  async identify(): Promise<Link['source']> {
    const { clusterId } = await this.metadata([])
    const kind = (await this.any()).versionOf(LINKS) < 0 ? 'kafka' : 'stratalog'
    return { clusterId: clusterId ?? '', kind }
  }

  /** Sends a request of the Links API over this connection, or to any broker. */
  async ask<Result>(
    request: LinkRequest | SourceRequest,
    over?: BrokerConnection,
  ): Promise<Result> {
    const asked = { body: encodeValues([request]) }
    const { errorCode, errorMessage, body } = await this.call(LINKS, asked, over)
    if (errorCode === ErrorCode.NONE) return decodeValues(body)[0] as Result
    this.distrust()
    throw new KafkaError(errorCode, `The other cluster responds: ${errorMessage}`)
  }

  /** Asks the leaders for the offsets at a time. An offset is -1 if no record is that late. */
  async offsets(
    topics: MetadataResponse['topics'],
    timestamp: number,
    isolationLevel = 0,
  ): Promise<Offsets> {
    const found = new Map(topics.map(({ name }): [string, number[]] => [name ?? '', []]))
    const all = topics.flatMap(({ name, partitions }) =>
      partitions.map((one) => ({ ...one, name, currentLeaderEpoch: one.leaderEpoch, timestamp })),
    )
    const asking = Array.from(
      Map.groupBy(all, ({ leaderId }) => leaderId),
      async ([id, led]) => {
        if (id < 0) return
        const byName = Map.groupBy(led, ({ name }) => name ?? '')
        const asked = Array.from(byName, ([name, partitions]) => ({ name, partitions }))
        const connection = await this.at(this.#brokers.get(id))
        const response = await connection.call(LIST_OFFSETS, {
          replicaId: -1,
          isolationLevel,
          topics: asked,
        })
        for (const { name, partitions } of response.topics) {
          const offsets = found.get(name) ?? []
          for (const one of partitions)
            if (one.errorCode === 0) offsets[one.partitionIndex] = one.offset
        }
      },
    )
    await Promise.all(asking)
    return found
  }
}
