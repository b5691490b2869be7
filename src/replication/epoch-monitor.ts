// The timed duties of a leader during one epoch. The monitor asks the controller to settle or
// change the copyset, hands leadership over, and decides whether produce requests are held or
// rejected. Safety does not depend on any of these timers.
//
// A handover holds new requests until the successor has the whole log. No request then fails after
// its records were appended.
import { ErrorCode } from '../base/error-codes.ts'
import { isCopyset, planChange, successorOf } from './changes.ts'
import { losePatience, retry } from './core/events.ts'
import { comparePositions } from './core/history.ts'
import type { Promised } from './core/messages.ts'
import { heldBy, wantsSettle } from './core/quorum.ts'
import type { Core, Frozen, Leadership } from './core/state.ts'
import type { Change, Placement, ReplicaHost } from './host.ts'
import type { Leader } from './leader.ts'
import type { Refusal } from './partition.ts'
import { Watchdog } from './watchdog.ts'

/** How long produce requests wait for an epoch to open. They block their connections meanwhile. */
const HOLD_MS = 1500
/** How long a leader waits for replicas that it can do without. */
const PATIENCE_MS = 1000
/** The same before an unclean election. Brokers that restart together should not cause one. */
const UNCLEAN_PATIENCE_MS = 3000
/** Interval between repeated requests to the controller, and the limit of a handover. */
const RETRY_MS = 1000
/** A new leader that still lacks this many offsets after this time lets the source lead. */
const COPY_OFFSETS_MAX = 1000
const COPY_MS = 200
/** A leader that cannot reach its quorum for this long lets another member try. */
const ISOLATED_MS = 2000
/** A member that holds back the high watermark for this long is stalling. */
const STALLED_MS = 5000
/** A leader without a lease assumes that it was replaced if no write commits for this long. */
const REPLACED_MS = 500

const TOO_FEW: Refusal = {
  code: ErrorCode.NOT_ENOUGH_REPLICAS,
  message: 'Too few replicas are reachable; start the missing brokers',
}
const ISOLATED: Refusal = {
  code: ErrorCode.NOT_LEADER_OR_FOLLOWER,
  message: 'The broker has lost contact with the cluster',
}

/** The replica that a monitor works for. */
export interface Monitored {
  readonly host: ReplicaHost
  readonly core: Frozen<Core>
  readonly placement: Placement
  /** The replicas that are known to have a damaged segment. This one may be among them. */
  readonly damaged: readonly number[]
}

/** Watches over one epoch of a leader. */
export class EpochMonitor {
  readonly lead: Frozen<Leadership>
  readonly #replica: Monitored
  readonly #leader: Leader
  readonly #watchdog: Watchdog
  readonly #startedMs: number
  #nextRequestMs = 0
  /** The last time at which nothing waited for a commit, or something was committed. */
  #progressMs: number
  /** The last time at which enough members were connected. */
  #connectedMs: number
  #isConnected = false
  #isSuperseded = false
  /** Whether promises have been held back, because a better member was asked to lead. */
  #hasDeclined = false
  /** The high watermark at the last two ticks. A replica that has the older one has caught up. */
  #olderMark = Infinity
  #newerMark = Infinity
  /** The log's end at the last tick, and the last time at which a copy was not stuck. */
  #copiedTo = -1
  #copiedMs = 0
  /** The promises of the takeover, even those that came after the seal. */
  #promises: Readonly<Record<number, Promised>> | null = null
  #handover: { readonly change: Change; readonly untilMs: number } | null = null

  constructor(replica: Monitored, leader: Leader, lead: Frozen<Leadership>) {
    this.#replica = replica
    this.#leader = leader
    this.lead = lead
    this.#watchdog = new Watchdog(replica.host, replica.core, leader.log.identity)
    this.#startedMs = this.#nowMs
    this.#progressMs = this.#startedMs
    this.#connectedMs = this.#startedMs
    if (lead.stage !== 'open') leader.hold()
    this.checkReach()
  }

  get #nowMs(): number {
    return this.#replica.host.store.clock.monotonicMs()
  }

  get #isDamaged(): boolean {
    return this.#replica.damaged.includes(this.#replica.host.selfId)
  }

  get #isPlaced(): boolean {
    const { copyset, learners, replicas, wantedLeader, leader, bucketless } =
      this.#replica.placement
    if (bucketless?.includes(leader) === true) return false
    return learners.length === 0 && replicas.length === copyset.length && wantedLeader < 0
  }

  /** Whether further ticks would change nothing until the next event. */
  get isIdle(): boolean {
    const { core, host } = this.#replica
    if (this.lead.stage !== 'open' || this.#handover !== null || !this.#isPlaced) return false
    if (this.#isDamaged || host.isUnfit() || !this.#watchdog.isIdle) return false
    return this.#olderMark === core.log.end && this.#isConnected
  }

  /** Restarts the timers after an idle period. */
  resume(): void {
    this.#progressMs = this.#nowMs
    this.#connectedMs = this.#progressMs
  }

  /** Why writes have not committed for some time, or null if they do. */
  get blockage(): string | null {
    const { lead } = this
    const { placement, core } = this.#replica
    const sinceMs = Math.min(this.#progressMs, this.#connectedMs)
    if (this.#nowMs - sinceMs < STALLED_MS) return null
    if (lead.stage === 'sealing') {
      const silent = placement.sealing.copyset.filter(
        (id) => !lead.votes.some(({ from }) => from === id),
      )
      const remedy = silent.length > 0 ? `start broker ${silent.join(' or ')}` : 'restore a disk'
      const { topic, index } = this.#leader
      return (
        `too few whole replicas respond; ${remedy}, ` +
        `or run "stratalog cluster elect ${topic} --partition ${index} --accept-loss"`
      )
    }
    if (lead.stage === 'copying')
      return `the log is being copied from broker ${String(lead.chosen?.from)}`
    if (lead.stage === 'preparing')
      return 'the offset after a loss is unknown; check the object store and the voters'
    if (wantsSettle(core)) return 'the controller does not respond; start a majority of the voters'
    // Under load every replica lacks the newest records, so only the next one to commit counts.
    const needed = Math.min(core.state.highWatermark + 1, core.log.end)
    const behind = placement.copyset.filter((id) => heldBy(core, id) < needed)
    return `too few replicas acknowledge; check broker ${behind.join(' and ')}`
  }

  /** Whether replica `id` has caught up, to within two ticks. */
  hasCaughtUp(id: number): boolean {
    const { core, placement } = this.#replica
    if (id === placement.leader) return true
    const mark = Math.max(Math.min(this.#olderMark, core.state.highWatermark), this.lead.openAt, 0)
    return placement.live.includes(id) && heldBy(core, id) >= mark
  }

  /** Reacts to an event of the core. It is cheap while the epoch is open. */
  update(): void {
    const { core, host, placement } = this.#replica
    if (this.lead.stage !== 'open') {
      if (wantsSettle(core) && this.#mayRequest())
        host.requests.settle(this.#leader.log.identity, placement.epoch)
    } else if (this.#handover !== null) {
      const { change } = this.#handover
      const drainedTo = Math.min(heldBy(core, change.leader), core.state.highWatermark)
      if (drainedTo === core.log.end) this.#request(change)
    } else if (this.#leader.pending !== null) {
      this.#nextRequestMs = 0
      this.#leader.release()
    }
  }

  tick(nowMs: number, ticks: number): void {
    const { core } = this.#replica
    const { highWatermark } = core.state
    const isOpen = this.lead.stage === 'open'
    if (isOpen && (highWatermark === core.log.end || highWatermark !== this.#newerMark))
      this.#progressMs = nowMs
    if (isOpen) this.#promises = null
    this.#olderMark = this.#newerMark
    this.#newerMark = highWatermark
    this.checkReach(nowMs)
    this.#watchdog.tick(ticks)
    if (nowMs - this.#connectedMs >= ISOLATED_MS) this.#passOn()
    if (isOpen) this.plan(nowMs)
    else this.#tickOpening(nowMs - this.#startedMs)
    if (this.isShortOfMembers) this.#replaceMembers(nowMs)
  }

  #tickOpening(elapsedMs: number): void {
    const { core, placement, host } = this.#replica
    const { copyset, acceptsLoss, isAvailable, sealing } = placement
    const isUnclean = acceptsLoss === 'always' && !isAvailable && sealing.copyset.length > 0
    if (this.#hasDeclined && elapsedMs >= PATIENCE_MS) {
      this.#hasDeclined = false
      retry(core, host.selfId)
    }
    if (this.lead.isPatient && elapsedMs >= (isUnclean ? UNCLEAN_PATIENCE_MS : PATIENCE_MS))
      losePatience(core)
    if (elapsedMs >= HOLD_MS) this.#leader.release()
    const { stage, chosen, isLossy } = this.lead
    if (stage !== 'copying' || core.log.end > this.#copiedTo) this.#copiedMs = elapsedMs
    this.#copiedTo = core.log.end
    if (core.state.isBusy && !isLossy && elapsedMs >= PATIENCE_MS && host.isUnfit())
      this.#leaveToFitMember()
    // An operator's consent to a loss applies to this epoch only.
    if (stage !== 'copying' || chosen === null || isLossy || elapsedMs < COPY_MS) return
    const isSlow = chosen.end - core.log.end > COPY_OFFSETS_MAX || host.isUnfit()
    if (isSlow && this.#canLead(chosen.from)) this.#request({ copyset, leader: chosen.from })
    else if (elapsedMs - this.#copiedMs >= PATIENCE_MS) this.#leaveStuckCopy(chosen.from)
  }

  /**
   * The source may be unable to read what this log needs next. A member with a newer log than this
   * one needs less from it. Leadership moves only to newer logs, so it does not circle.
   */
  #leaveStuckCopy(source: number): void {
    const { core, placement, host } = this.#replica
    const { copyset, live } = placement
    const leader = copyset.find((id) => {
      const promise = this.#promises?.[id]
      if (id === source || promise === undefined || !live.includes(id)) return false
      return host.channels.to(id)?.isPeerUnfit === false && comparePositions(promise, core.log) > 0
    })
    if (leader !== undefined) this.#request({ copyset, leader })
  }

  /** A truncation or a new log start may wait for disk space forever, and so would the epoch. */
  #leaveToFitMember(): void {
    const { placement, host } = this.#replica
    const { copyset } = placement
    const isFit = (id: number): boolean => host.channels.to(id)?.isPeerUnfit === false
    const leader = copyset.find((id) => isFit(id) && this.#canLead(id))
    if (leader !== undefined) this.#request({ copyset, leader })
  }

  #canLead(id: number): boolean {
    const { placement, damaged } = this.#replica
    return placement.copyset.includes(id) && placement.live.includes(id) && !damaged.includes(id)
  }

  /**
   * The controller does not know about damage. A damaged replica that it has named passes the
   * election on to an intact member that lacks nothing. Returns true if the promise must not count.
   * If no new epoch follows, the seal starts again and the replica leads after all.
   */
  declines(from: number, promise: Promised): boolean {
    const { core, placement, host } = this.#replica
    if (promise.epoch !== placement.epoch) return false
    if (this.lead.stage !== 'open') this.#promises = { ...this.#promises, [from]: promise }
    const isEarly = this.lead.stage === 'sealing' && this.#nowMs - this.#startedMs < PATIENCE_MS
    if (!isEarly || !this.#isDamaged) return false
    // An operator's consent to a loss applies to this epoch only.
    const isBetter = promise.isWhole && placement.acceptsLoss !== 'always' && this.#canLead(from)
    const isFit = host.channels.to(from)?.isPeerUnfit === false
    if (isBetter && isFit && comparePositions(promise, core.log) >= 0) {
      this.#hasDeclined = true
      this.#request({ copyset: placement.copyset, leader: from })
    }
    return this.#hasDeclined
  }

  /** Lets another member lead although it has not caught up. It never will, from this log. */
  resign(): void {
    const { placement, host } = this.#replica
    const leader = placement.copyset.find((id) => id !== host.selfId && placement.live.includes(id))
    if (leader !== undefined) this.#request({ copyset: placement.copyset, leader })
  }

  /** Whether the leader has the log and has long waited for W members to hold its epoch start. */
  get isShortOfMembers(): boolean {
    if (this.lead.stage !== 'starting' || wantsSettle(this.#replica.core)) return false
    return this.#nowMs - this.#startedMs >= HOLD_MS
  }

  /** An epoch that needs a dead member never opens. The next epoch can do without that member. */
  #replaceMembers(nowMs: number): void {
    const { core, placement, host } = this.#replica
    if (nowMs < this.#nextRequestMs || !host.hasLease()) return
    const isStalled = nowMs - this.#startedMs >= STALLED_MS
    const lacksStart = (id: number): boolean => heldBy(core, id) < this.lead.openAt
    const change = this.#nextChange(isStalled ? placement.copyset.filter(lacksStart) : [])
    // Another leader of the same members would wait as well.
    if (change === null || isCopyset(placement, change.copyset)) return
    const stays = change.copyset.includes(host.selfId)
    this.#request(stays ? { ...change, leader: host.selfId } : change)
  }

  #nextChange(stalling: readonly number[]): Change | null {
    const { placement, host } = this.#replica
    const { copyset, learners } = placement
    return planChange(placement, {
      caughtUp: [...copyset, ...learners].filter((id) => this.hasCaughtUp(id)),
      stalling,
      damaged: this.#replica.damaged,
      isUnfit: (id) =>
        id === host.selfId ? host.isUnfit() : host.channels.to(id)?.isPeerUnfit === true,
    })
  }

  /** Starts the next change of copyset or leader, if one is due. */
  plan(nowMs: number): void {
    const { core, placement, host } = this.#replica
    if (this.#handover !== null && nowMs >= this.#handover.untilMs) {
      this.#handover = null
      this.#leader.release()
      this.#nextRequestMs = nowMs + STALLED_MS
    }
    if (this.lead.stage !== 'open' || this.#handover !== null || nowMs < this.#nextRequestMs) return
    const isStalled = nowMs - this.#progressMs >= STALLED_MS
    const isDamaged = this.#isDamaged
    if ((this.#isPlaced && !isStalled && !isDamaged && !host.isUnfit()) || !host.hasLease()) return
    const holdsBack = (id: number): boolean => heldBy(core, id) <= core.state.highWatermark
    const change = this.#nextChange(isStalled ? placement.copyset.filter(holdsBack) : [])
    if (change === null) return
    if (change.leader === host.selfId || isStalled) return this.#request(change)
    this.#handover = { change, untilMs: nowMs + RETRY_MS }
    this.#leader.hold()
    this.update()
  }

  /** Whether leadership is being handed over. */
  get isHandingOver(): boolean {
    return this.#handover !== null
  }

  /** A peer has a newer epoch. Its metadata may never come, if this broker cannot store it. */
  supersede(): void {
    this.#isSuperseded = true
    this.checkReach()
  }

  /** Rejects produce requests at once if they cannot reach a write quorum. */
  checkReach(nowMs: number = this.#nowMs): void {
    const { placement, host } = this.#replica
    const { copyset, write, isAvailable, sealing } = placement
    let connected = 0
    let ended = 0
    for (const id of copyset) {
      if (id === host.selfId || host.channels.to(id) !== undefined) connected++
      else if (host.channels.wasReset(id)) ended++
    }
    const needed = this.lead.stage === 'sealing' ? Math.min(sealing.quorum, copyset.length) : write
    // Every change of a channel comes here, so an earlier connection has lasted until now.
    if (this.#isConnected || connected >= needed) this.#connectedMs = nowMs
    this.#isConnected = connected >= needed
    const isStuck = nowMs - this.#progressMs >= REPLACED_MS
    const isDoubtful = this.#isSuperseded || isAvailable || connected < write || isStuck
    const hasRivals = copyset.length - ended >= Math.max(write, 2)
    // With a majority left, the controller may be about to shrink the copyset.
    const mayShrink = connected * 2 > copyset.length && nowMs - this.#connectedMs < REPLACED_MS
    if (isDoubtful && hasRivals && !host.hasLease()) this.#leader.refuse(ISOLATED)
    else this.#leader.refuse(connected < write && !mayShrink ? TOO_FEW : null)
  }

  /** Lets the next member lead if the controller reaches members that this broker does not. */
  #passOn(): void {
    const { placement, host } = this.#replica
    const { copyset, live, write, sealing } = placement
    const candidates = copyset.filter((id) => live.includes(id))
    if (candidates.length < Math.max(write, sealing.quorum, 2) || !host.hasLease()) return
    this.#request({ copyset, leader: successorOf(host.selfId, candidates) })
  }

  #request(change: Change): void {
    const { host, placement } = this.#replica
    if (this.#mayRequest()) host.requests.change(this.#leader.log.identity, placement.epoch, change)
  }

  #mayRequest(): boolean {
    const nowMs = this.#nowMs
    if (nowMs < this.#nextRequestMs) return false
    this.#nextRequestMs = nowMs + RETRY_MS
    return true
  }
}
