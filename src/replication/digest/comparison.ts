// Compares the replicas of one partition, on its leader. It walks the committed offsets in ranges.
// Each range involves the members that have it on their disks. If their digests differ, it compares
// the records, and tells a minority that it is damaged. The leader has one vote like any member.
import { KafkaError, OperatingError } from '../../base/errors.ts'
import type { ScrubPace } from '../../flow/inspection.ts'
import type { Peers } from '../../peer/peers.ts'
import type { Replica } from '../replica.ts'
import { DIGEST_BYTES_MAX, DIGEST_RANGE, NO_DIGEST, digestOf } from './digest.ts'
import type { Digest, DigestRequest } from './digest.ts'
import { judge } from './verdict.ts'

/** A throttled peer may share its rate among several leaders. */
const CALL_MS = 60_000

/** What a comparison needs. */
export interface ComparisonOptions {
  readonly peers: Pick<Peers, 'call'>
  readonly pace: ScrubPace
  readonly signal: AbortSignal
  readonly isUrgent: boolean
}

/** The result of a comparison. */
export interface Compared {
  /** The segment files that their brokers have reported as damaged. */
  readonly outvoted: readonly { readonly id: number; readonly path: string }[]
  /** The first offset at which replicas differ without a majority, or null. */
  readonly undecidedAt: number | null
  /** The members that missed some of the comparison. */
  readonly absent: readonly number[]
}

interface Member extends Digest {
  readonly id: number
}

/** Compares the records that are committed when it begins. */
export const compareReplicas = (replica: Replica, options: ComparisonOptions): Promise<Compared> =>
  new Comparison(replica, options).run()

class Comparison {
  readonly #replica: Replica
  readonly #options: ComparisonOptions
  readonly #epoch: number
  readonly #copyset: readonly number[]
  readonly #outvoted = new Map<string, Compared['outvoted'][number]>()
  readonly #absent = new Set<number>()
  /** The members whose calls have failed. They are not asked again. */
  readonly #unreachable = new Set<number>()
  #undecidedAt: number | null = null

  constructor(replica: Replica, options: ComparisonOptions) {
    this.#replica = replica
    this.#options = options
    this.#epoch = replica.placement.epoch
    this.#copyset = replica.placement.copyset
  }

  async run(): Promise<Compared> {
    const members = await this.#askAll(this.#copyset, {})
    const edges = [...new Set(members.flatMap(({ start, end }) => [start, end]))]
    edges.sort((a, b) => a - b)
    for (const [i, from] of edges.entries()) {
      const to = edges[i + 1] ?? from
      const ids = members.filter(({ start, end }) => start <= from && end >= to).map(({ id }) => id)
      for (let at = from; at < to && ids.length > 1;) at = await this.#compare(ids, at, to)
    }
    const outvoted = [...this.#outvoted.values()]
    return { outvoted, undecidedAt: this.#undecidedAt, absent: [...this.#absent] }
  }

  /** Compares a range that begins at `from`, and returns its end. */
  async #compare(ids: readonly number[], from: number, limit: number): Promise<number> {
    for (const id of ids) {
      // One member chooses the range. It is small, so that less compacted members finish it too.
      const first = await this.#ask(id, { from, to: limit, bytesMax: DIGEST_BYTES_MAX / 4 })
      if (first.to <= from || first.to > limit) continue
      const { to } = first
      const others = await this.#askAll(ids.slice(ids.indexOf(id) + 1), { from, to })
      const agreeing = others.filter((other) => other.to === to && other.crc === first.crc)
      if (agreeing.length === others.length) return to
      const voters = [first, ...others].map((member) => member.id)
      for (let at = from; at < to;) at = await this.#compareRecords(voters, at, to)
      return to
    }
    // Retention may have deleted the range everywhere.
    const { localStart } = this.#replica.log
    return localStart > from ? Math.min(localStart, limit) : limit
  }

  async #compareRecords(ids: readonly number[], from: number, limit: number): Promise<number> {
    const ballots = await this.#askAll(ids, { from, to: limit, isDetailed: true })
    const to = Math.min(limit, ...ballots.map((ballot) => ballot.to))
    const { outvoted, undecidedAt } = judge(ballots, { from, to, members: this.#copyset.length })
    this.#undecidedAt ??= undecidedAt
    for (const [id, offsets] of outvoted) {
      const { paths } = await this.#ask(id, { outvoted: offsets })
      for (const path of paths) this.#outvoted.set(`${id} ${path}`, { id, path })
    }
    return to > from ? to : limit
  }

  /** Returns the members that take part. */
  async #askAll(ids: readonly number[], fields: Partial<DigestRequest>): Promise<Member[]> {
    const members = await Promise.all(ids.map((id) => this.#ask(id, fields)))
    return members.filter(({ to }) => to >= 0)
  }

  async #ask(id: number, fields: Partial<DigestRequest>): Promise<Member> {
    const digest = await this.#call(id, {
      ...this.#replica.identity,
      epoch: this.#epoch,
      from: 0,
      to: 0,
      bytesMax: DIGEST_BYTES_MAX,
      isDetailed: false,
      isUrgent: this.#options.isUrgent,
      outvoted: [],
      ...fields,
    })
    this.#options.signal.throwIfAborted()
    // A range that retention has deleted meanwhile needs no comparison.
    if (digest.to < 0 && digest.start <= (fields.from ?? 0)) this.#absent.add(id)
    return { ...digest, id }
  }

  async #call(id: number, request: DigestRequest): Promise<Digest> {
    const { peers, pace, signal } = this.#options
    const { host } = this.#replica
    if (id === host.selfId) return digestOf(this.#replica, request, pace)
    if (this.#unreachable.has(id) || host.channels.to(id) === undefined) return NO_DIGEST
    try {
      return await peers.call(DIGEST_RANGE, id, request, { timeoutMs: CALL_MS, signal })
    } catch (error) {
      if (!(error instanceof OperatingError || error instanceof KafkaError)) throw error
      this.#unreachable.add(id)
      return NO_DIGEST
    }
  }
}
