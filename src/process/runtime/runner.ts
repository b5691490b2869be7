// Drives one task against a cluster: it fetches, processes and commits, all three at once. One
// commit is under way while the next is collected. A runner does not survive an error. Its worker
// starts another, which continues from the last commit.
import { ProcessorError } from '../core/error.ts'
import { UNSEEN, failureOf, placeOf, writeDeadLetter } from '../core/failures.ts'
import { targetsOf, type Program, type Source, type Target } from '../core/graph.ts'
import type { Progress } from '../core/progress.ts'
import type { Message } from '../core/shuffle.ts'
import { Task } from '../core/task.ts'
import type { Input } from '../core/time/clocks.ts'
import { NO_TIME } from '../core/time/time.ts'
import { Alarm } from './alarm.ts'
import type { Changelog } from './changelog.ts'
import type { TaskInfo } from './control/roster.ts'
import { Credit } from './credit.ts'
import { Feed } from './feed.ts'
import { passing, refusalOf, type Gateway } from './gateway.ts'
import { limitHeap } from './heap.ts'
import { shuffleTopicOf, startIn, type Layout } from './layout.ts'
import { Outbox } from './outbox.ts'
import { placementCheck } from './placement.ts'

/** How long a task computes before it lets others run. */
const SLICE_MS = 20
const POLL_MS = 10_000
/** An idle task commits this often, so that its offsets and its local copy stay valid. */
const KEEP_ALIVE_MS = 3_600_000
/** An idle task stores its first positions after this time. */
const START_MS = 1000
/** When to look again at a partition that a probe has found to be longer. */
const RECHECK_MS = 1000
/** A call of a user's function hangs after this time. */
const HANG_MS = 9000
/** Streams pause while this many records wait for a table. */
const HELD_MAX = 20_000
/** They also pause while a task has had messages for this long. */
const BEHIND_MS = 3000
/** The records read from one partition before the one that is furthest behind is chosen again. */
const RUN_RECORDS = 256
const PAGE_BYTES = 512 << 10

/** The place of a record that has failed. `delivered` counts the records of a message. */
export interface Barrier {
  readonly topic: string | undefined
  readonly partition: number | undefined
  readonly offset: number | undefined
  readonly delivered?: number
}

/** The inputs that a runner reads. One that drains reads only the tables for which joins wait. */
export type Intake = 'all' | 'tables' | 'none'

/** Dependencies of a runner. The changelog is open, and the program is planned. */
export interface RunnerDeps {
  readonly index: number
  readonly program: Program
  readonly layout: Layout
  readonly gateway: Gateway
  readonly changelog: Changelog
  readonly commitMs: number
  readonly cacheBytes: number
  /** The positions that a reset has chosen. */
  readonly starts: Readonly<Record<string, number>>
  /** The runner does all work before this record. */
  readonly barrier: Barrier | undefined
  readonly serial: number
  readonly skips: ReadonlyMap<string, Target>
  readonly member: {
    readonly intake: Intake
    /** Whether some task cannot keep up with its messages. */
    readonly isCongested: boolean
    warn(text: string): void
  }
}

interface Inlet {
  readonly input: Input
  readonly feed: Feed
  /** The offset of the barrier, if it is in this partition. */
  readonly stopAt: number
  /** The times to adopt once the feed has reached `end`. */
  offer: { readonly times: readonly number[]; end: number } | null
  probedMs: number
  /** The timestamp of its last record, unless that is ahead. */
  timestamp: number
}

const keyOf = ({ from, sequence }: Message): string => `${from} ${sequence}`
const timeOf = ({ input, timestamp }: Inlet): number =>
  input.isAwaited ? -Infinity : (input.allClocks[0]?.saved.time ?? timestamp)

/** One task, from its takeover to its first error. */
export class Runner {
  /** The numbers of the last commit. */
  committed: Required<Pick<TaskInfo, 'counts' | 'steps'>> & { readonly skipped?: string[] }
  /** Set if a record from another task has failed. */
  failedAt: Barrier | undefined
  readonly #deps: RunnerDeps
  readonly #task: Task
  readonly #shuffle: Feed
  readonly #inlets: readonly Inlet[]
  readonly #feeds: readonly Feed[]
  readonly #credit: Credit
  readonly #alarm = new Alarm()
  #effects = 0
  readonly #failures: unknown[] = []
  #outbox: Outbox
  #message: Message | null = null
  #committing: Promise<void> | null = null
  #committedMs = 0
  #committedPlace: number
  #nowMs = Date.now()
  #sliceEndMs = 0
  #isReceiving = false
  #isStopping = false
  #hasMore = true
  /** Since when it has had messages without a break. */
  #busyMs = Infinity

  constructor(deps: RunnerDeps) {
    const { index, program, layout, gateway, changelog, barrier } = deps
    const { state, progress } = changelog
    const shuffle = layout.topic(shuffleTopicOf(layout.name))
    this.#deps = deps
    this.#credit = new Credit(gateway, layout, program)
    this.#outbox = new Outbox(layout)
    this.#task = new Task(program, {
      index,
      state,
      progress,
      inherited: changelog.inherited,
      skips: deps.skips,
      serial: deps.serial,
      warn: (text) => deps.member.warn(text),
      topicOf: (topic) => layout.topic(topic),
      now: () => (this.#effects > 0 ? Date.now() : this.#nowMs),
      bytes: () => this.#outbox.bytes,
      mustPause: () => this.#mustPause() || (this.#isReceiving && this.#isShuffleBarred),
      write: (target, record) => this.#outbox.write(target, record),
      send: (task, message) =>
        this.#outbox.append(shuffle, task, [keyOf(message), JSON.stringify(message)], this.#nowMs),
      waitFor: (effect) => {
        this.#effects++
        void this.#watch(
          effect.catch((error: unknown) => this.#failures.push(error)).then(() => this.#effects--),
        )
      },
    })
    this.committed = { counts: { ...progress.counts }, steps: this.#task.steps }
    const startOf = (topic: string, partition: number, source?: Source) => {
      const position = changelog.positionIn(topic, partition, source?.reader)
      const start = startIn(deps.starts, layout.topic(topic), partition)
      return {
        topic,
        partition,
        position: position ?? (source?.isTable || source?.reader ? undefined : start),
      }
    }
    this.#shuffle = new Feed(gateway, {
      ...startOf(shuffle.name, index),
      pageBytes: PAGE_BYTES,
    })
    const pageBytes = Math.ceil(PAGE_BYTES / Math.sqrt(this.#task.inputs.length))
    this.#inlets = this.#task.inputs.map((input) => {
      const { source, partition } = input
      const { skipsGaps } = source
      const feed = new Feed(gateway, {
        ...startOf(source.topic, partition, source),
        pageBytes,
        source,
        skipsGaps,
        readOnly: layout.topic(source.topic).readOnly,
        inspect: source.isTable
          ? placementCheck(changelog.placements, layout.topic(source.topic))
          : undefined,
      })
      const share = changelog.awayShare(input)
      let cause = share > 1 && 'unread for longer than its delete.retention.ms'
      if (share === Infinity) cause = 'made anew'
      if (changelog.isRewound(input)) cause = 'truncated by a link'
      if (cause)
        deps.member.warn(
          `The topic of ${source.label} was ${cause}, so the steps after it may repeat, lack or ` +
            'keep records: give them new names, or reset the processor.',
        )
      const isBarred = barrier?.topic === source.topic && barrier.partition === partition
      const stopAt = isBarred ? Number(barrier.offset) : Infinity
      input.position.time = feed.position
      return { input, feed, stopAt, offer: null, probedMs: 0, timestamp: NO_TIME }
    })
    this.#feeds = [this.#shuffle, ...this.#inlets.map(({ feed }) => feed)]
    this.#committedPlace = this.#place
  }

  get progress(): Progress {
    return this.#deps.changelog.progress
  }

  /** The wall time at which a timer, a window or an idle partition may give the task work. */
  get wakeAtMs(): number {
    const soonMs = Date.now() + RECHECK_MS
    const probes = this.#inlets.map((one) => (one.offer ? soonMs : this.#probeAtMs(one, 0, true)))
    const dueAtMs = this.isGated ? soonMs : Math.max(soonMs, this.#task.dueAtMs)
    return Math.min(this.#task.timerAtMs, dueAtMs, ...probes)
  }

  /** Whether everything before the barrier is committed, as far as the runner has fetched. */
  get isSettled(): boolean {
    const isRead = (inlet: Inlet): boolean =>
      !this.#takes(inlet) || inlet.feed.isAtEnd || (inlet.feed.peek()?.offset ?? -1) >= inlet.stopAt
    const isDone = this.#shuffle.isAtEnd && !this.#hasMore && this.#inlets.every(isRead)
    return (isDone || this.#isShuffleBarred) && !this.#isChanged && this.#committing === null
  }

  /** Whether a call of a user's function runs. */
  get isCalling(): boolean {
    return this.#effects > 0
  }

  get isBehind(): boolean {
    return Date.now() > this.#busyMs + BEHIND_MS
  }

  /** A join that holds records. */
  get heldBy(): string | undefined {
    return this.#task.heldBy
  }

  /** Whether records wait for the rows of a table, and not for a time. */
  get isGated(): boolean {
    return [...this.#task.gates.values()].some(({ backlog }) => backlog > 0)
  }

  /** The partitioners that fit the rows of each table. */
  get fits(): TaskInfo['fits'] {
    const { placements } = this.#deps.changelog
    const labels = this.#inlets.map(({ input }) => input.source.label)
    return Object.fromEntries(labels.map((label) => [label, placements[label]?.[0]]))
  }

  /** Describes the oldest call of a user's function if that hangs. */
  get hanging(): TaskInfo['error'] {
    for (const { step, pending } of this.#task.effects) {
      for (const { item, startMs: atMs = Infinity } of pending) {
        if (Date.now() < atMs + HANG_MS) continue
        const place = placeOf(step.label, item)
        const remedy = "give it a timeout, or run 'stratalog processor skip NAME'"
        return {
          ...place,
          record: place.record + UNSEEN,
          atMs,
          message: `Step ${place.record} hangs, and its task waits: ${remedy}.`,
        }
      }
    }
    return undefined
  }

  /** Makes `run` look at its intake. */
  wake(): void {
    this.#alarm.ring()
  }

  /** Makes `run` commit and return. */
  stop(): void {
    this.#isStopping = true
    this.#alarm.ring()
  }

  /** Makes `run` or `turn` throw, even if a side effect hangs. */
  abort(): void {
    for (const effects of this.#task.effects) effects.close()
    this.#failures.push(passing('A request or a side effect has not ended in time'))
    this.#alarm.ring()
  }

  /** Works until `stop`. */
  async run(): Promise<void> {
    const startMs = Date.now()
    // Producers may have suffered the same outage, so a partition gets its idle time anew.
    for (const time of Object.values(this.progress.partitions)) time.activeMs = startMs
    while (!this.#isStopping) {
      const hasMore = await this.#work()
      if (hasMore) limitHeap()
      for (const feed of this.#feeds) if (feed.hasRoom) void this.#watch(feed.fetch(POLL_MS))
      for (const probe of [...this.#probe(this.#deps.commitMs), ...this.#askGates()])
        void this.#watch(probe)
      if (this.#credit.isCheckDue) void this.#watch(this.#credit.check())
      const commitAtMs = (): number => {
        if (this.#committing !== null) return Infinity
        if (this.#isChanged) return this.#committedMs + this.#deps.commitMs
        return Math.max(startMs, this.#committedMs) + (this.#hasNewStart ? START_MS : KEEP_ALIVE_MS)
      }
      if (this.#task.isFull || commitAtMs() <= Date.now()) await this.#commit()
      const probes = this.#inlets.map((inlet) => this.#probeAtMs(inlet, this.#deps.commitMs))
      const wakeAtMs = Math.min(commitAtMs(), this.#task.timerAtMs, ...probes)
      await this.#alarm.sleep(hasMore ? 0 : wakeAtMs - Date.now())
    }
    await this.#finish()
  }

  /**
   * Processes one page of each partition and commits. It goes past `untilMs` only for its first
   * piece of work. Returns whether there was any.
   */
  async turn(untilMs: number): Promise<boolean> {
    const isWanted = (inlet: Inlet): boolean =>
      this.#takes(inlet) && (!inlet.feed.isAtEnd || inlet.offer !== null || inlet.input.isJoined)
    const feeds = [this.#shuffle, ...this.#inlets.filter(isWanted).map(({ feed }) => feed)]
    // The ends come first, so that the pages reach them.
    await Promise.all(this.#askGates())
    await Promise.all([
      ...feeds.filter((feed) => feed.peek() === null).map((feed) => feed.fetch(0)),
      ...this.#probe(0),
      this.#credit.isCheckDue && this.#credit.check(),
    ])
    const before = this.#task.handled
    do {
      while ((await this.#work()) && (Date.now() < untilMs || this.#task.handled === before))
        if (this.#task.isFull) await this.#commit()
    } while ((await Promise.all(this.#askGates())).length > 0)
    const hasWorked = this.#isChanged || this.#task.handled !== before
    await this.#finish()
    // The program's own results may have made an input longer.
    const written = targetsOf(this.#deps.program).map(({ topic }) => topic)
    for (const { feed } of this.#inlets)
      if (written.includes(feed.topic)) feed.end = await feed.probe()
    return hasWorked
  }

  /** Waits for the calls that still run, so that they do not overtake those of the next runner. */
  async outwait(): Promise<void> {
    const untilMs = Date.now() + HANG_MS
    while (this.#effects > 0 && Date.now() < untilMs) await this.#alarm.sleep(untilMs - Date.now())
  }

  /** Resolves once no commit is under way. */
  async idle(): Promise<void> {
    await this.#committing
  }

  /** A number that rises with every record, timer and skipped offset. */
  get #place(): number {
    let { handled } = this.#task
    for (const gate of this.#task.gates.values()) handled += gate.saved.released
    return this.#feeds.reduce((sum, { position }) => sum + Math.max(0, position), handled)
  }

  get #isChanged(): boolean {
    const isFreed = this.#deps.changelog.isHeld && this.heldBy === undefined
    return this.#place !== this.#committedPlace || this.#task.hasNews || isFreed
  }

  /** Without a recent position, the next runner could not tell whether records were deleted. */
  get #hasNewStart(): boolean {
    const { changelog } = this.#deps
    return (
      changelog.doubts.length > 0 ||
      this.#feeds.some((feed) => changelog.lacks(feed)) ||
      this.#inlets.some(
        ({ feed, input }) =>
          (feed.isAtEnd && changelog.awayShare(input) > 0.5) ||
          (feed.position >= 0 &&
            changelog.positionIn(feed.topic, feed.partition, input.source.reader) === undefined),
      )
    )
  }

  get #isShuffleBarred(): boolean {
    const { barrier, changelog } = this.#deps
    if (barrier?.delivered !== changelog.progress.delivered) return false
    return barrier.offset === this.#shuffle.peek()?.offset
  }

  #mustPause(): boolean {
    this.#nowMs = Date.now()
    return this.#nowMs > this.#sliceEndMs || this.#task.isFull || this.#isCrowded
  }

  get #isCrowded(): boolean {
    return this.#effects > 0 && this.#task.effects.some(({ isFull }) => isFull)
  }

  #takes({ input }: Inlet): boolean {
    const intake = this.#deps.member.intake
    return intake === 'all' || (intake === 'tables' && input.isJoined)
  }

  #askGates(): Promise<void>[] {
    const { layout } = this.#deps
    const probes = [...this.#task.gates.values()].flatMap((gate) => gate.ask() ?? [])
    return probes.map(async (probe) => {
      const ends = probe.topics.map(async (topic) => [topic, await layout.endsOf(topic)] as const)
      probe.ends = new Map(await Promise.all(ends))
    })
  }

  /** Keeps a failure for the loop, and wakes it. */
  async #watch(work: Promise<unknown>): Promise<void> {
    await work.catch((error: unknown) => this.#failures.push(error))
    this.#alarm.ring()
  }

  async #awaitEffects(waits: () => boolean): Promise<void> {
    if (!waits()) return
    while (waits()) {
      this.#checkFailures()
      await this.#alarm.sleep(Infinity)
    }
    // This wait may have taken a ring that was meant for the loop.
    this.#alarm.ring()
  }

  #checkFailures(): void {
    if (this.#failures.length > 0) throw this.#failures[0]
  }

  /** Computes for one slice, and waits for what has stopped it. Returns whether work is left. */
  async #work(): Promise<boolean> {
    const { changelog, cacheBytes } = this.#deps
    const { state } = changelog
    const task = this.#task
    this.#checkFailures()
    this.#nowMs = Date.now()
    this.#sliceEndMs = this.#nowMs + SLICE_MS
    task.isDraining = this.#deps.member.intake !== 'all'
    const before = task.handled
    const isDone = task.advance() && this.#receive() && this.#read() && task.advance()
    const isMissing = state.missingKeys.size + state.missingRanges.size > 0
    // Fetched entries must stay until their record has been processed.
    if (state.store !== null || task.handled !== before) state.trim(cacheBytes)
    if (isMissing) {
      await this.#committing
      this.#checkFailures()
      await changelog.fetchMissing()
    }
    await this.#awaitEffects(() => this.#isCrowded)
    return (this.#hasMore = !isDone)
  }

  #receive(): boolean {
    const feed = this.#shuffle
    for (let record = feed.peek(); record !== null; record = feed.peek()) {
      const { topic, partition, offset } = record
      const message = (this.#message ??= JSON.parse(record.text() ?? 'null') as Message | null)
      this.#busyMs = Math.min(this.#busyMs, this.#nowMs)
      this.#isReceiving = true
      try {
        if (message && !this.#task.receive(message)) return this.#isShuffleBarred
      } catch (error) {
        const { delivered } = this.progress
        this.failedAt = { topic, partition, offset, delivered }
        throw error
      } finally {
        this.#isReceiving = false
      }
      // Compaction removes the message once this tombstone has committed.
      const own = this.#deps.layout.topic(topic)
      if (message) this.#outbox.append(own, partition, [keyOf(message), null], this.#nowMs)
      this.#message = null
      feed.position = offset + 1
    }
    if (feed.isAtEnd) this.#busyMs = Infinity
    return true
  }

  #read(): boolean {
    const task = this.#task
    // Messages come first, which bounds their backlog and ends a detour to the task itself.
    const isLocal = this.#deps.changelog.state.store !== null
    while (this.#shuffle.isAtEnd && !(isLocal && task.isLooping)) {
      const isHeld = [...task.gates.values()].some(({ backlog }) => backlog > HELD_MAX)
      let next: Inlet | undefined
      for (const inlet of this.#inlets) {
        if (!this.#takes(inlet) || (isHeld && !inlet.input.isJoined)) continue
        if (this.#deps.member.isCongested && !inlet.input.isAwaited) continue
        const mayRead = inlet.input.isAwaited || !this.#credit.isSpent
        const isReady = (inlet.feed.peek()?.offset ?? Infinity) < inlet.stopAt && mayRead
        inlet.input.position.time = inlet.feed.position
        if (isReady && (next === undefined || timeOf(inlet) < timeOf(next))) next = inlet
        this.#adopt(inlet)
      }
      if (next === undefined) break
      const { input, feed, stopAt } = next
      for (let left = RUN_RECORDS; left > 0; left--) {
        const record = feed.peek()
        if (record === null || record.offset >= stopAt) break
        if (this.#mustPause()) return false
        task.read(input, record)
        input.position.time = feed.position = record.offset + 1
        next.timestamp = Math.min(record.timestamp, this.#nowMs)
        if (input.isAwaited) continue
        this.#credit.read++
        if (this.#credit.isSpent) break
      }
    }
    return true
  }

  #probeAtMs(inlet: Inlet, everyMs: number, rests = false): number {
    const { input, offer, probedMs } = inlet
    if (offer !== null || !this.#takes(inlet)) return Infinity
    return Math.max(
      probedMs + everyMs,
      Math.min(...input.allClocks.map((one) => one.offerAtMs(rests))),
    )
  }

  /** Asks for the ends of the partitions that seem idle and hold the time back. */
  #probe(everyMs: number): Promise<void>[] {
    const nowMs = Date.now()
    const due = this.#inlets.filter((inlet) => this.#probeAtMs(inlet, everyMs) <= nowMs)
    return due.map(async (inlet) => {
      const offer = {
        times: inlet.input.allClocks.map((clock) => clock.offer(nowMs)),
        end: Infinity,
      }
      inlet.offer = offer
      inlet.probedMs = nowMs
      offer.end = await inlet.feed.probe()
    })
  }

  #adopt(inlet: Inlet): void {
    const { input, feed, offer } = inlet
    if (offer === null || feed.position < offer.end) return
    inlet.offer = null
    // A partition that has had a record meanwhile offers nothing now.
    for (const [at, clock] of input.allClocks.entries())
      clock.adopt(Math.min(offer.times[at] ?? NO_TIME, clock.offer(this.#nowMs)))
  }

  /** Waits for the previous commit and for side effects, and starts the next. */
  async #commit(): Promise<void> {
    const { changelog, layout } = this.#deps
    await this.#committing
    await this.#awaitEffects(() => this.#effects > 0)
    this.#checkFailures()
    this.#task.flush()
    const outbox = this.#outbox
    const { steps, hasClocks, failures } = this.#task
    const committed = {
      counts: { ...changelog.progress.counts },
      steps,
      skipped: [...failures.skipped],
    }
    const facts = { feeds: this.#feeds, hasClocks, heldBy: this.heldBy }
    const { read } = this.#credit
    this.#outbox = new Outbox(layout)
    this.#committedMs = Date.now()
    this.#committedPlace = this.#place
    const commit = changelog.commit(outbox, facts, (error) => this.#amend(outbox, error))
    this.#committing = this.#watch(
      commit.then(() => {
        this.committed = committed
        this.#credit.committed = read
        this.#committing = null
      }),
    )
  }

  async #finish(): Promise<void> {
    do {
      if (this.#isChanged || this.#hasNewStart) await this.#commit()
      await this.#committing
      this.#checkFailures()
    } while (this.#isChanged)
  }

  /** Turns a result that its schema refuses into a dead letter. */
  #amend(outbox: Outbox, error: unknown): void {
    const { program, changelog } = this.#deps
    const refusal = refusalOf(error, 400, 403, 409, 413, 422)
    if (refusal === undefined) throw error
    const held = outbox.withdraw(refusal.problem)
    if (held === undefined) {
      const target = targetsOf(program).find(({ topic }) => topic === refusal.problem['topic'])
      if (target === undefined) throw error
      const { label: step, topic } = target
      const text = `Step ${step} cannot write the topic '${topic}': ${refusal.detail}`
      throw new ProcessorError(text, { step, topic }, refusal)
    }
    const { target, record } = held
    const name = placeOf(target.label, record.origin).record
    const deadLetters = this.#deps.skips.get(name) ?? program.deadLetters
    if (this.#deps.skips.has(name)) this.#task.failures.skipped.add(name)
    if (deadLetters === undefined || target === deadLetters)
      throw failureOf(target.label, record.origin, refusal)
    const letter = { ...record, timestamp: Date.now() }
    writeDeadLetter((one) => outbox.write(deadLetters, one), target.label, letter, refusal)
    changelog.progress.counts.deadLetters++
    changelog.progress.counts.written--
    // Another commit must store these counts.
    this.#committedPlace = -1
  }
}
