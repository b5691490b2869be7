// The duties of the broker that leads the metadata log. It fences brokers whose session has
// expired, adds and removes observers, moves votes, and lets the controller repair the partitions.
// Each duty compares the current state with the wanted one, so a successor continues without a
// hand-over.
import { must } from '../../base/assert.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { Counter } from '../../ports/telemetry.ts'
import type { Membership } from '../../raft/membership.ts'
import { MEMBERS_MAX, isMember, membership, voterOf } from '../../raft/membership.ts'
import type { Controller } from '../controller.ts'
import { isBucketless } from '../decide/bucketless.ts'
import type { BrokerImage } from '../image.ts'
import { SESSION_TICKS } from '../metadata-node.ts'
import { brokerIdOf, raftIdOf } from '../raft/stored-log.ts'
import type { AddressBook } from './address-book.ts'
import type { MemberContext } from './context.ts'
import type { Hello, QuorumStatus } from './methods.ts'
import type { Quorum } from './quorum.ts'
import { voterIds } from './quorum.ts'
import type { Seat } from '../decide/voter-plan.ts'
import { nextVoterStep, votersAllowed } from '../decide/voter-plan.ts'

const REVIEW_TICKS = 8
/** A member without a registration is dropped after this much silence. */
const UNREGISTERED_TICKS = 20 * SESSION_TICKS
/** A member counts as caught up if it lacks at most this many committed entries. */
const LAG_ENTRIES_MAX = 8

/** Acts while this broker is the controller, and does nothing otherwise. */
export class Steward {
  readonly #context: MemberContext
  readonly #book: AddressBook
  readonly #quorum: Quorum
  readonly #controller: Controller
  readonly #fencings: Readonly<Record<'down' | 'silent', Counter>>
  /** Brokers that wait to become observers. */
  readonly #applicants = new Set<number>()
  /** Members that have left the image. */
  readonly #removed = new Set<number>()
  /** The tick since which each broker is fenced. Every broker tracks it, to outlast elections. */
  readonly #fencedSince = new Map<number, number>()
  readonly #caughtUpAt = new Map<number, number>()
  /** The names of the duties in progress. */
  readonly #running = new Set<string>()

  constructor(context: MemberContext, book: AddressBook, quorum: Quorum, controller: Controller) {
    this.#context = context
    this.#book = book
    this.#quorum = quorum
    this.#controller = controller
    const fencings = (cause: string): Counter =>
      context.telemetry.counter(
        'stratalog_broker_fencings_total',
        'Brokers that this controller has fenced because they were down or silent.',
        { cause },
      )
    this.#fencings = { down: fencings('down'), silent: fencings('silent') }
  }

  get #isActive(): boolean {
    return (
      this.#book.isClustered &&
      this.#quorum.driver.leadership.leading &&
      !this.#context.signal.aborted
    )
  }

  get #tickMs(): number {
    return this.#context.options.sessionMs / SESSION_TICKS
  }

  tick(): void {
    if (!this.#isActive) return
    const { sessions, driver } = this.#quorum
    if (!this.#quorum.isMajority((id) => sessions.silentTicks(id) < SESSION_TICKS)) {
      // The followers may still hear this leader. Its pre-vote tells them to elect another.
      driver.suspect(driver.leadership.leader)
      return
    }
    this.#fenceExpired()
    if (sessions.now % REVIEW_TICKS !== 0) return
    this.#reviewMembers()
    const absent = [...this.#fencedSince.keys()].filter((id) => this.#isAbsent(id))
    this.#run('reconcile', () =>
      this.#controller.reconcile(new Set(absent), this.#context.clock.monotonicMs()),
    )
  }

  /** Acts on a change without waiting for the next tick. */
  react(): void {
    if (!this.#isActive) return
    this.#context.clock.turn(() => {
      if (this.#isActive) this.#fenceExpired()
      this.#reviewMembers()
    })
  }

  /** Notes the new state of a broker, which is undefined after its removal. */
  brokerChanged(id: number, broker: BrokerImage | undefined): void {
    if (broker === undefined) this.#removed.add(id)
    else this.#removed.delete(id)
    if (broker?.fenced !== true) this.#fencedSince.delete(id)
    else if (!this.#fencedSince.has(id)) this.#fencedSince.set(id, this.#quorum.sessions.now)
  }

  /** Whether the sender reports a shorter log than it has acknowledged on the same disk. */
  isBehindAcknowledged({ sender, lastIndex }: Hello): boolean {
    const progress = this.#quorum.driver.progress().find(({ id }) => id === raftIdOf(sender.id))
    return progress?.disk === sender.disk && progress.match > lastIndex
  }

  /** Starts replicating to a broker that has introduced itself. */
  admit(hello: Hello): void {
    if (!this.#isActive || !hello.isRunning) return
    const { id } = hello.sender
    const { driver, sessions } = this.#quorum
    if (this.isBehindAcknowledged(hello)) driver.forgetProgress(raftIdOf(id))
    if (isMember(driver.members, raftIdOf(id))) return
    sessions.heard(id)
    this.#applicants.add(id)
    this.react()
  }

  /** Describes the quorum. Throws NOT_CONTROLLER on other brokers. */
  status(): QuorumStatus {
    const { driver, sessions } = this.#quorum
    const { nodeId } = this.#context.options
    const { leading, term } = driver.leadership
    if (!leading)
      throw new KafkaError(ErrorCode.NOT_CONTROLLER, `Broker ${nodeId} is not the controller`)
    const { committed, lastIndex } = driver.position
    this.#noteCaughtUp()
    const others = driver.progress().map(({ id: raftId, disk, match }) => {
      const id = brokerIdOf(raftId)
      const voter = voterOf(driver.members, raftId)
      // The log of a new disk does not count for a vote that is bound to the old one.
      const isUnknown = disk === null || (voter !== null && voter.disk !== disk)
      const caughtUpAt = this.#caughtUpAt.get(id)
      return {
        id,
        disk: voter?.disk ?? disk ?? 0,
        isVoter: voter !== null,
        lastIndex: isUnknown ? -1 : match,
        heardAgoMs: disk === null ? -1 : Math.round(sessions.silentTicks(id) * this.#tickMs),
        caughtUpAgoMs:
          caughtUpAt === undefined ? -1 : Math.round((sessions.now - caughtUpAt) * this.#tickMs),
      }
    })
    const self = {
      id: nodeId,
      disk: this.#book.disk,
      isVoter: true,
      lastIndex,
      heardAgoMs: 0,
      caughtUpAgoMs: 0,
    }
    return {
      leaderId: nodeId,
      term,
      committed,
      replicas: [self, ...others].sort((a, b) => a.id - b.id),
    }
  }

  #noteCaughtUp(): void {
    const { driver, sessions } = this.#quorum
    for (const { id: raftId, match } of driver.progress()) {
      const id = brokerIdOf(raftId)
      if (match >= driver.position.committed)
        this.#caughtUpAt.set(id, sessions.now - sessions.silentTicks(id))
    }
  }

  #fenceExpired(): void {
    const { sessions, node } = this.#quorum
    const { options, telemetry } = this.#context
    for (const { id, epoch, fenced } of node.image().state.brokers.values()) {
      if (fenced || id === options.nodeId || !sessions.hasExpired(id)) continue
      const cause = sessions.isDown(id) ? 'down' : 'silent'
      // A leader that hears no majority is probably the one that is isolated.
      const isIsolated = !this.#quorum.isMajority((voter) => sessions.isResponsive(voter))
      if (cause === 'silent' && isIsolated) continue
      this.#run(`fence ${id}`, async () => {
        await this.#controller.setFenced({ id, epoch }, true)
        this.#fencings[cause].value += 1
        telemetry.log('warn', 'fenced a broker', { broker: id, cause })
      })
    }
  }

  #isAbsent(id: number): boolean {
    const ticks = this.#quorum.sessions.now - (this.#fencedSince.get(id) ?? Infinity)
    return ticks * this.#tickMs >= this.#context.options.replacementDelayMs()
  }

  #isAbandoned(id: number): boolean {
    const { sessions, node } = this.#quorum
    if (node.image().broker(id) !== undefined || id === this.#context.options.nodeId) return false
    return this.#removed.has(id)
      ? sessions.hasExpired(id)
      : sessions.silentTicks(id) >= UNREGISTERED_TICKS
  }

  #reviewMembers(): void {
    if (!this.#isActive || this.#running.has('members')) return
    this.#noteCaughtUp()
    const { driver } = this.#quorum
    const before = driver.members
    const next = this.#changeObservers() ?? this.#changeVoters()
    if (next === null) return
    this.#run('members', async () => {
      await driver.changeMembership(next)
      if (next.voters.length !== before.voters.length) {
        this.#context.telemetry.log('info', 'voters changed', { voters: voterIds(next) })
      }
      this.react()
    })
  }

  #changeObservers(): Membership | null {
    const { members } = this.#quorum.driver
    const kept = members.learners.filter((id) => !this.#isAbandoned(brokerIdOf(id)))
    const added = [...this.#applicants]
      .map(raftIdOf)
      .filter((id) => !isMember(members, id))
      .slice(0, MEMBERS_MAX - kept.length - members.voters.length)
    this.#applicants.clear()
    if (added.length === 0 && kept.length === members.learners.length) return null
    return membership(members.voters, [...kept, ...added])
  }

  #changeVoters(): Membership | null {
    const { driver } = this.#quorum
    const { voters, learners } = driver.members
    const self = { id: driver.leadership.leader, disk: this.#book.disk, match: Infinity }
    const replicas = [self, ...driver.progress()]
    const allowed = votersAllowed(this.#quorum.node.image(), this.#context.options.policy.cluster())
    const seats = replicas.map((replica) => this.#seatOf(replica))
    const step = nextVoterStep(seats, allowed)
    if (step === null) {
      this.#leaveToReaching(seats)
      return null
    }
    const id = raftIdOf(step.id)
    if (step.action === 'transfer') {
      driver.transferLeadership(id)
      return null
    }
    if (step.action === 'demote')
      return membership(
        voters.filter((voter) => voter.id !== id),
        [...learners, id],
      )
    const disk = must(
      replicas.find((replica) => replica.id === id)?.disk,
      'A ready member has a disk',
    )
    return membership(
      [...voters, { id, disk }],
      learners.filter((other) => other !== id),
    )
  }

  /** The controller collects packs and writes snapshots, so it needs the bucket. */
  #leaveToReaching(seats: readonly Seat[]): void {
    const { driver, node } = this.#quorum
    const reaches = ({ id }: Pick<Seat, 'id'>): boolean => !isBucketless(node.image(), id)
    if (reaches({ id: this.#context.options.nodeId })) return
    const next = seats.find(
      (seat) => seat.isVoter && seat.isReady && seat.standing === 'staying' && reaches(seat),
    )
    if (next !== undefined) driver.transferLeadership(raftIdOf(next.id))
  }

  #seatOf(replica: {
    readonly id: number
    readonly disk: number | null
    readonly match: number
  }): Seat {
    const { driver, sessions, node } = this.#quorum
    const id = brokerIdOf(replica.id)
    const broker = node.image().broker(id)
    const voter = voterOf(driver.members, replica.id)
    const isLeader = id === this.#context.options.nodeId
    const isCaughtUp =
      replica.match > 0 && replica.match >= driver.position.committed - LAG_ENTRIES_MAX
    const hasLostDisk = voter !== null && replica.disk !== null && replica.disk !== voter.disk
    const isEligible = (voter !== null && !hasLostDisk) || broker?.fenced === false
    const isLeaving =
      broker === undefined ? this.#isAbandoned(id) : broker.draining || this.#isAbsent(id)
    return {
      id,
      isVoter: voter !== null,
      isLeader,
      isReady: isLeader || (sessions.isResponsive(id) && isCaughtUp && isEligible),
      hasLostDisk,
      standing: this.#removed.has(id) ? 'removed' : isLeaving ? 'leaving' : 'staying',
      host: broker?.host ?? null,
      rack: broker?.rack ?? null,
    }
  }

  /** Starts a duty unless it is in progress. After a failure, a later tick starts it again. */
  #run(name: string, duty: () => Promise<unknown>): void {
    if (this.#running.has(name)) return
    this.#running.add(name)
    this.#context.background(duty().finally(() => this.#running.delete(name)))
  }
}
