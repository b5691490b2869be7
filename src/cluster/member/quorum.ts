// Connects the metadata node to the other brokers. It passes Raft messages in both directions,
// renews sessions from them, and starts an election as soon as the leader's process is known to be
// dead.
import { isVoter } from '../../raft/membership.ts'
import type { Membership } from '../../raft/membership.ts'
import type { Message } from '../../raft/messages.ts'
import { NO_NODE } from '../../raft/messages.ts'
import type { ClusterImage } from '../image.ts'
import { MetadataNode, SESSION_TICKS } from '../metadata-node.ts'
import type { Leadership, RaftDriver } from '../raft/raft-driver.ts'
import { RaftTransport } from '../raft/raft-transport.ts'
import type { StoredLog } from '../raft/stored-log.ts'
import { brokerIdOf, raftIdOf } from '../raft/stored-log.ts'
import type { AddressBook } from './address-book.ts'
import type { MemberContext } from './context.ts'
import { outdatedDirectory } from './member-state.ts'
import { Sessions } from './sessions.ts'

/** Receives the events of a quorum. */
export interface QuorumListener {
  onApplied(image: ClusterImage, before: ClusterImage, isSnapshot: boolean): void
  onTick(): void
  /** Called when the leadership has changed or a broker has died. */
  onChange(): void
}

/** The broker ids of the voters. */
export const voterIds = ({ voters }: Membership): number[] => voters.map(({ id }) => brokerIdOf(id))

/** This broker's part of the metadata quorum. */
export class Quorum {
  readonly #context: MemberContext
  readonly #book: AddressBook
  readonly #listener: QuorumListener
  readonly #transport: RaftTransport
  readonly node: MetadataNode
  readonly driver: RaftDriver
  readonly sessions: Sessions = new Sessions()
  /** The membership that the channels match. */
  #connected: Membership | null = null
  /** The latest other leader, unless it has handed over. */
  #previousLeader = -1
  #electedTerm = -1
  /** Monotonic time of each peer's latest heartbeat or heartbeat reply. */
  readonly #heardMs = new Map<number, number>()
  #leaderHeardMs = -Infinity

  constructor(context: MemberContext, book: AddressBook, log: StoredLog, listener: QuorumListener) {
    const { nodeId, sessionMs, snapshotAfterBytes } = context.options
    this.#context = context
    this.#book = book
    this.#listener = listener
    this.#transport = new RaftTransport(context.peers, {
      onMessage: (message) => this.#receive(message),
      onConnected: (id) => {
        this.sessions.setDown(id, false)
        this.driver.reconnected(raftIdOf(id))
      },
    })
    const deps = { ...context, nodeId, onApplied: listener.onApplied, onFailure: context.fail }
    this.node = new MetadataNode(deps, log, {
      tickMs: sessionMs / SESSION_TICKS,
      snapshotAfterBytes,
      send: (message) => {
        this.#connect()
        this.#transport.send(message)
      },
      onLeadership: (leadership) => this.#onLeadership(leadership),
      onTick: () => {
        this.sessions.tick()
        listener.onTick()
      },
    })
    this.driver = this.node.driver
  }

  /** Starts Raft. A sole voter leads when this resolves. */
  async start(): Promise<void> {
    await this.driver.start()
    this.#transport.start()
    this.#book.onMoved = (id) => this.#transport.redial(id)
    this.#context.peers.onDown((id) => {
      this.sessions.setDown(id, true)
      this.driver.suspect(raftIdOf(id))
      this.#listener.onChange()
    })
    this.#connect()
    // A pre-vote cannot disturb a working leader, and without one it saves an election timeout.
    this.driver.suspect(NO_NODE)
  }

  /** The broker that leads, or -1 if none has been heard within a session. */
  get leaderId(): number {
    const id = brokerIdOf(this.driver.leadership.leader)
    return id === this.#context.options.nodeId || !this.sessions.hasExpired(id) ? id : -1
  }

  get isVoter(): boolean {
    return isVoter(this.driver.members, raftIdOf(this.#context.options.nodeId), this.#book.disk)
  }

  /** Whether no leader, and on a former leader no majority, has been heard for `ms`. */
  isIsolatedFor(ms: number): boolean {
    const sinceMs = this.#context.clock.monotonicMs() - ms
    if (this.#leaderHeardMs > sinceMs) return false
    return !this.isMajority((id) => (this.#heardMs.get(id) ?? -Infinity) > sinceMs)
  }

  /** Whether a leader, or on a leader a majority, has been heard within a session of real time. */
  get isInContact(): boolean {
    const sinceMs = this.#context.clock.monotonicMs() - this.#context.options.sessionMs
    if (this.#leaderHeardMs > sinceMs) return true
    return (
      this.driver.leadership.leading &&
      this.isMajority((id) => (this.#heardMs.get(id) ?? -Infinity) > sinceMs)
    )
  }

  /** Whether this broker and the other voters that pass `test` form a majority. */
  isMajority(test: (brokerId: number) => boolean): boolean {
    const voters = voterIds(this.driver.members)
    const passing = voters.filter((id) => id === this.#context.options.nodeId || test(id))
    return 2 * passing.length > voters.length
  }

  /** Starts a transfer to the responsive voter with the longest log. False if there is none. */
  handOver(): boolean {
    // A fenced voter may be stopping as well.
    const liveness = (id: number): number => Number(this.node.image().isLive(brokerIdOf(id)))
    const [successor] = this.driver
      .progress()
      .filter(({ id, disk }) => isVoter(this.driver.members, id, disk ?? -1))
      .filter(({ id }) => this.sessions.isResponsive(brokerIdOf(id)))
      .sort((a, b) => liveness(b.id) - liveness(a.id) || b.match - a.match)
    return successor !== undefined && this.driver.transferLeadership(successor.id)
  }

  #connect(): void {
    const { members } = this.driver
    if (members === this.#connected) return
    this.#connected = members
    const all = this.isVoter ? [...voterIds(members), ...members.learners.map(brokerIdOf)] : []
    this.#transport.connect(all.filter((id) => id !== this.#context.options.nodeId))
  }

  #receive(message: Message): void {
    const from = brokerIdOf(message.from)
    if (!this.#book.isClustered) {
      if (message.type === 'heartbeat') this.#context.fail(outdatedDirectory(from))
      return
    }
    if (message.term >= this.driver.leadership.term && !this.driver.isStalled) {
      if (this.driver.contradicts(message)) {
        this.#context.fail(outdatedDirectory(from))
        return
      }
      this.#renewSession(from, message.type)
    }
    this.driver.receive(message)
    // A broker that lacks committed entries may not know that it is fenced.
    const isCurrent =
      message.type === 'heartbeat' &&
      from === this.leaderId &&
      message.commit <= this.driver.position.committed
    if (isCurrent) this.#leaderHeardMs = this.#context.clock.monotonicMs()
  }

  #renewSession(from: number, type: Message['type']): void {
    const { clock } = this.#context
    if (type === 'heartbeat' || type === 'append' || type === 'snapshot') {
      this.sessions.heard(from)
    } else if (type === 'heartbeat-reply' || type === 'append-reply') {
      this.sessions.heard(from)
      this.#heardMs.set(from, clock.monotonicMs())
    } else if (type === 'timeout-now') {
      this.#previousLeader = -1
    }
  }

  #onLeadership({ leader, term }: Leadership): void {
    const { options, telemetry } = this.#context
    const controllerId = brokerIdOf(leader)
    if (controllerId !== -1 && term !== this.#electedTerm) {
      this.#electedTerm = term
      const isSelf = controllerId === options.nodeId
      if (isSelf) this.sessions.takeOver(this.#previousLeader)
      this.#previousLeader = isSelf ? -1 : controllerId
      telemetry.counter(
        'stratalog_controller_elections_total',
        'Controller elections that this broker has seen.',
      ).value += 1
      if (this.#book.isClustered)
        telemetry.log('info', 'controller elected', { controllerId, term })
    }
    this.#listener.onChange()
  }
}
