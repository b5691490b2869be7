// Bounds the records that a task has under way to a slow call, so that a stop can finish them.
//
//   read ──▶ commit ──▶ all tasks pass the shuffle's ends, once for each hop ──▶ new credit
//
// The credit is the number of records that come through in TARGET_MS. It starts small, because
// nothing is known about the calls. The group's offsets show the progress, so no message is needed.
import { stepsOf, type Program, type Step } from '../core/graph.ts'
import type { Limit } from '../core/limit.ts'
import { Alarm } from './alarm.ts'
import { offsetsOf } from './control/handover.ts'
import type { Gateway } from './gateway.ts'
import { shuffleTopicOf, type Layout } from './layout.ts'

const TARGET_MS = 4000
/** The least credit of all tasks together. Each call that returns at once adds as much. */
const RECORDS_MIN = 64
/** The pause before a check grows with the wait. */
const CHECK_MS = 50
const CHECK_MS_MAX = 500

/** The first `records` records, their remaining hops, and the ends that finish the next hop. */
interface Followed {
  readonly records: number
  readonly startMs: number
  hops: number
  ends?: number[] | undefined
}

/** The most stateful steps on a way to `step`. */
const hopsTo = ({ kind, inputs }: Step): number =>
  Math.max(0, ...inputs.map(hopsTo)) + Number(kind === 'stateful')

/** The input records that one runner may read. It has no bound unless a call follows a state. */
export class Credit {
  /** The runner counts its input records here. */
  read = 0
  committed = 0
  readonly #gateway: Gateway
  readonly #layout: Layout
  readonly #hops: number
  readonly #limits: readonly Limit[]
  #size = 0
  /** The records that have come through, and when the last did. */
  #done = 0
  #doneMs = Date.now()
  #followed: Followed | null = null
  #isChecking = false

  constructor(gateway: Gateway, layout: Layout, program: Program) {
    const calls = stepsOf(program, 'stateless').flatMap((step) =>
      !step.apply && hopsTo(step) > 0 ? step : [],
    )
    this.#gateway = gateway
    this.#layout = layout
    this.#hops = Math.max(0, ...calls.map(hopsTo))
    this.#limits = calls.map(({ limit }) => limit)
  }

  get isSpent(): boolean {
    return this.#exceeds(this.read - this.#done)
  }

  /** Checks begin at half of the credit, so that the other half covers the wait. */
  get isCheckDue(): boolean {
    return !this.#isChecking && this.#exceeds(2 * (this.committed - this.#done))
  }

  /** Looks once whether the committed records have made a hop. */
  async check(): Promise<void> {
    const layout = this.#layout
    const shuffle = shuffleTopicOf(layout.name)
    const fresh = { records: this.committed, startMs: Date.now(), hops: this.#hops }
    const followed: Followed = (this.#followed ??= fresh)
    this.#isChecking = true
    const ends = (followed.ends ??= await layout.endsOf(shuffle))
    await new Alarm().sleep(Math.min(CHECK_MS_MAX, CHECK_MS + (Date.now() - followed.startMs) / 8))
    const offsets = await offsetsOf(this.#gateway, layout.name)
    const positionIn = (at: number): number =>
      offsets.find(({ topic, partition }) => topic === shuffle && partition === at)?.offset ?? 0
    this.#isChecking = false
    if (ends.some((end, at) => positionIn(at) < end)) return
    followed.ends = undefined
    if (--followed.hops > 0) return
    const elapsedMs = Math.max(CHECK_MS, Date.now() - this.#doneMs)
    this.#size = ((followed.records - this.#done) * TARGET_MS) / elapsedMs
    this.#done = followed.records
    this.#doneMs = Date.now()
    this.#followed = null
  }

  #exceeds(records: number): boolean {
    if (records < this.#size) return false
    let quickCalls = Infinity
    for (const limit of this.#limits) quickCalls = Math.min(quickCalls, limit.quickCalls)
    return records >= (RECORDS_MIN * (1 + quickCalls)) / this.#layout.tasks
  }
}
