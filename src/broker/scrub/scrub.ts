// One pass over a broker's files: first the shared ones, then each replica. A leader also compares
// its partition with the other replicas, and the indexes of a table too. The pass reports damaged
// segments to the registry, whose repair follows by itself. It rewrites the other files from
// memory.
import { KafkaError, OperatingError } from '../../base/errors.ts'
import type { FileDamage, ScrubPace } from '../../flow/inspection.ts'
import { scrubOffsetFiles } from '../../log/scrub/offset-files.ts'
import { scrubSegment } from '../../log/scrub/segment-check.ts'
import type { PartitionIdentity } from '../../log/store/log-host.ts'
import type { Calls } from '../../peer/calls.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import { compareReplicas } from '../../replication/digest/comparison.ts'
import type { Replica } from '../../replication/replica.ts'
import type { ScrubFinding, ScrubOmission, VerifyReplicasResponse } from '../../wire/verify.ts'
import type { Partitions } from '../partitions/partitions.ts'
import type { CountingPace } from './throttle.ts'

/** The most findings, and the most omissions, that a scrub keeps. */
const ITEMS_MAX = 1000
const REASON_LENGTH_MAX = 500
const NO_PARTITION = { topic: '', partition: -1 }

/** Checks some files of the broker, and rewrites the damaged ones. */
export type FileCheck = (pace: ScrubPace) => Promise<readonly FileDamage[]>

/** The members whose index of a table is being rebuilt, and those that took no part. */
export interface IndexesCompared {
  readonly rebuilt: readonly { readonly broker: number; readonly reason: string }[]
  readonly absent: readonly number[]
}

/** The components that a scrub uses. */
export interface ScrubDeps {
  readonly partitions: Partitions
  readonly peers: Calls
  readonly telemetry: Telemetry
  readonly fileChecks: readonly FileCheck[]
  /** Yields nothing unless the partition belongs to a table. */
  compareIndexes(leader: Replica, plan: ScrubPlan): Promise<IndexesCompared | null> | undefined
}

/** The scope and the pace of a scrub. */
export interface ScrubPlan {
  readonly replicas: readonly PartitionIdentity[]
  readonly includesSharedFiles: boolean
  readonly isUrgent: boolean
  readonly pace: CountingPace
  readonly signal: AbortSignal
  /** Receives the outcome of each comparison that found a tie, or that all members took part in. */
  compared(partition: PartitionIdentity, isUndecided: boolean): void
}

type Place = Pick<ScrubFinding, 'topic' | 'partition'>

/** One pass. */
export class Scrub {
  readonly #deps: ScrubDeps
  readonly #plan: ScrubPlan
  /** A finding with an owner is in the registry, which has its current state. */
  readonly #findings: (ScrubFinding & { readonly owner?: PartitionIdentity })[] = []
  readonly #omissions: ScrubOmission[] = []
  #replicasDone = 0
  #isDone = false

  constructor(deps: ScrubDeps, plan: ScrubPlan) {
    this.#deps = deps
    this.#plan = plan
  }

  /** The state for an operator. */
  get progress(): Omit<VerifyReplicasResponse, 'errorCode' | 'errorMessage' | 'scrubId'> {
    const { damage } = this.#deps.partitions.store
    const findings = (this.#isDone ? this.#findings : []).map(({ owner, ...finding }) => {
      if (owner === undefined) return finding
      const current = damage.list(owner).find(({ path }) => path === finding.path)
      return { ...finding, state: current?.state ?? 'repaired' }
    })
    return {
      isDone: this.#isDone,
      replicas: this.#plan.replicas.length,
      replicasDone: this.#replicasDone,
      bytesRead: this.#plan.pace.bytesRead,
      findings,
      omissions: this.#isDone ? this.#omissions : [],
    }
  }

  /** Runs to the end, or until the plan's signal aborts. */
  async run(): Promise<void> {
    const { replicas, includesSharedFiles, signal, pace } = this.#plan
    try {
      for (const check of includesSharedFiles ? this.#deps.fileChecks : []) {
        await this.#attempt(NO_PARTITION, async () => this.#note(NO_PARTITION, await check(pace)))
      }
      for (const identity of replicas) {
        if (signal.aborted) return
        await this.#scrubReplica(identity)
        this.#replicasDone++
      }
    } catch (error) {
      this.#omit(NO_PARTITION, `The scrub failed: ${String(error)}`)
      throw error
    } finally {
      this.#isDone = true
    }
  }

  /** An error of the disk or of a partition skips one step. */
  async #attempt(place: Place, step: () => Promise<void>): Promise<void> {
    try {
      if (!this.#plan.signal.aborted) await step()
    } catch (error) {
      if (this.#plan.signal.aborted) return
      if (!(error instanceof OperatingError || error instanceof KafkaError)) throw error
      this.#omit(place, error.message)
    }
  }

  async #scrubReplica(identity: PartitionIdentity): Promise<void> {
    const { partitions, peers } = this.#deps
    const { pace } = this.#plan
    const topic = partitions.byId(identity.topicId)
    if (topic === null) return
    const place = { topic: topic.name, partition: identity.index }
    const replica = await partitions.replica(topic, identity.index)
    const own = { ...place, broker: peers.selfId }
    if (replica === undefined) {
      const reason = "The log cannot be opened; read the broker's warnings"
      if (partitions.isBroken(topic.id, identity.index))
        this.#add({ ...own, path: '', state: 'found', reason })
      return
    }
    const { log } = replica
    const known = (): ReturnType<typeof log.host.damage.list> => log.host.damage.list(identity)
    await this.#attempt(place, async () => this.#note(place, await scrubOffsetFiles(log, pace)))
    // Segments come and go meanwhile, so the position is an offset.
    const lastBase = log.active.base
    for (let at = -1; !this.#plan.signal.aborted;) {
      const segment = log.segments.find(({ base }) => base > at && base <= lastBase)
      if (segment === undefined || log.closed) break
      at = segment.base
      const damageOf = () => known().find(({ path }) => path === segment.path)
      if (damageOf() === undefined)
        await this.#attempt(place, () => scrubSegment(log, segment, pace))
      const damage = damageOf()
      if (damage === undefined) continue
      const { path, state, reason } = damage
      this.#add({ ...own, path, state, reason, owner: identity })
    }
    await this.#attempt(place, () => this.#compare(replica, place))
    await this.#attempt(place, () => this.#compareIndexes(replica, place))
  }

  async #compareIndexes(replica: Replica, place: Place): Promise<void> {
    if (replica.placement.leader !== this.#deps.peers.selfId) return
    const { rebuilt = [], absent = [] } =
      (await this.#deps.compareIndexes(replica, this.#plan)) ?? {}
    for (const finding of rebuilt) this.#add({ ...place, ...finding, path: '', state: 'repairing' })
    if (absent.length > 0) this.#omit(place, `Index not verified on broker ${absent.join(', ')}`)
  }

  async #compare(replica: Replica, place: Place): Promise<void> {
    const { peers, telemetry } = this.#deps
    const { identity, placement } = replica
    if (placement.copyset.length < 2) return
    if (placement.leader !== peers.selfId) {
      if (!placement.live.includes(placement.leader)) this.#omit(place, 'No leader compares it')
      this.#plan.compared(identity, false)
      return
    }
    const { outvoted, undecidedAt, absent } = await compareReplicas(replica, {
      ...this.#plan,
      peers,
    })
    for (const { id: broker, path } of outvoted) {
      const reason = 'Its records differ from the majority of the replicas'
      const owner = broker === peers.selfId && { owner: identity }
      this.#add({ ...place, broker, path, state: 'found', reason, ...owner })
    }
    if (absent.length > 0) this.#omit(place, `Not compared with broker ${absent.join(', ')}`)
    if (undecidedAt !== null || absent.length === 0)
      this.#plan.compared(identity, undecidedAt !== null)
    if (undecidedAt === null) return
    const { topicId, index: partition } = identity
    telemetry.log('error', 'replicas differ', { topicId, partition, offset: undecidedAt })
    const reason = `The replicas differ at offset ${undecidedAt}, and no majority agrees`
    this.#add({ ...place, broker: -1, path: '', state: 'unrepairable', reason })
  }

  #note(place: Place, files: readonly FileDamage[]): void {
    const { partitions, peers } = this.#deps
    for (const file of files) {
      partitions.store.damage.reportFile(file)
      const { path, reason, isRepaired } = file
      const state = isRepaired ? 'repaired' : 'unrepairable'
      this.#add({ ...place, broker: peers.selfId, path, state, reason })
    }
  }

  #add(finding: ScrubFinding & { readonly owner?: PartitionIdentity }): void {
    const reason = finding.reason.substring(0, REASON_LENGTH_MAX)
    if (this.#findings.length < ITEMS_MAX) this.#findings.push({ ...finding, reason })
  }

  #omit(place: Place, text: string): void {
    const reason = text.substring(0, REASON_LENGTH_MAX)
    if (this.#omissions.length < ITEMS_MAX) this.#omissions.push({ ...place, reason })
  }
}
