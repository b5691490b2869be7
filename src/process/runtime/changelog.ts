// Makes a task exactly-once. It fences earlier owners, loads the state, and commits.
//
// - Fence. The group's offset for the changelog is a counter. Every transaction raises it, on the
//   condition that it still has the value that this owner set. A new owner raises it first, so no
//   earlier transaction can commit afterwards, and each unknown outcome is settled.
// - Checkpoint. Positions and times are an entry of the state. They therefore agree with it
//   wherever a restore or a failover truncates the log. The group's other offsets show the lag.
//   They vanish with their topic, so a condition on them stops a task whose input was made anew.
// - Lineage. A checkpoint lists the last commit of each recent owner. A local copy is used only if
//   its own checkpoint is in that history, which it is not after the log has gone back.
import { isRetriable } from '../../client/error.ts'
import { random } from '../../client/producer/partitioner.ts'
import type { Committed, NewOffset } from '../../client/transact.ts'
import { ProcessorError, START_OVER } from '../core/error.ts'
import { noProgress, type Progress } from '../core/progress.ts'
import { State, type Entry } from '../core/state.ts'
import type { Input } from '../core/time/clocks.ts'
import { Alarm } from './alarm.ts'
import { offsetsOf, otherVersionIn, stampOf } from './control/handover.ts'
import type { ProgramInfo } from './control/roster.ts'
import { Feed, positionName } from './feed.ts'
import { passing, refusalOf, type Gateway } from './gateway.ts'
import { SUFFIX, stateTopicOf, type Layout, type TopicLayout } from './layout.ts'
import { Outbox, TRANSACTION_TYPE } from './outbox.ts'
import type { Placement } from './placement.ts'
import { getAll, scan, textOf } from './remote.ts'
import type { LocalCopy } from './sqlite.ts'

const FORMAT = 3
/** It has one position and one time of a partition for all steps. */
const SHARED_FORMAT = 2
const CHECKPOINT = '!checkpoint'
const OWNER = '!owner'
/** Only in the local copy, and only while that is whole. */
const BOOKMARK = '!bookmark'
/** All topics of Kafka before 2.8 have an id of zeros. */
const HAS_ID = /[^0-]/
/** Ends the name of the last position in another topic, to which a failover may return. */
const FORMER = '~'
const LINEAGE_MAX = 16
const PAGE_BYTES = 1 << 20
/** A replay that gives up starts from nothing, so it repeats a failed read. */
const REPLAY_RETRIES_MAX = 20
const REPLAY_RETRY_MS = 500

type Tenure = readonly [owner: number, lastCommit: number]

/** `atMs` is when the offset was the end. `rewinds` counts the partition's truncations so far. */
type Position = readonly [
  offset: number,
  id: string,
  changelogId: string,
  atMs?: number,
  originalId?: string,
  rewinds?: number,
]

interface Checkpoint {
  format: number
  /** The newest first. Commits are numbered across all owners. */
  lineage: readonly Tenure[]
  /** By `positionName`. */
  readonly positions: Record<string, Position>
  progress: Progress
  /** By the label of a table. */
  placements?: Record<string, Placement>
  /** The original id of each compacted output, and the changelog and program that wrote it. */
  outputs?: Record<string, readonly [originalId: string, writer: string] | undefined>
}

/** The facts of a commit besides its records. */
export interface Commit {
  readonly feeds: readonly Feed[]
  /** Whether a partition that the task does not know would hold its times back. */
  readonly hasClocks: boolean
  /** A step whose records wait for a table. */
  readonly heldBy: string | undefined
}

/** The place of a local copy's checkpoint in the changelog. */
interface Bookmark {
  readonly topicId: string
  readonly offset: number
  readonly savedMs: number
}

const parse = <T>(text: string | null | undefined): T | null => JSON.parse(text ?? 'null') as T

const descends = (checkpoint: Checkpoint | null, [owner, commit]: Tenure): boolean =>
  checkpoint?.lineage.some((one) => one[0] === owner && one[1] >= commit) === true

const rewindsIn = (rewinds: TopicLayout['rewinds'], partition: number): typeof rewinds =>
  rewinds.filter((one) => one.partition === partition)

/** One owner's hold on a task's changelog. After any error it must be closed. */
export class Changelog {
  readonly state: State
  /** The steps whose positions and times the checkpoint has in the shared format. */
  inherited: readonly string[] = []
  /** Whether the last commit says that a join holds records. */
  isHeld = false
  /** Sentences on the outputs that lack earlier results, until the next commit. */
  doubts: string[] = []
  readonly #gateway: Gateway
  readonly #layout: Layout
  readonly #task: number
  readonly #topic: TopicLayout
  readonly #copy: LocalCopy | null
  readonly #owner = random()
  /** The group's offsets, by topic and partition. */
  readonly #offsets = new Map<string, number>()
  #checkpoint: Checkpoint
  #counter: number | null = null
  #claimedCommits = 0
  #stamp = ''
  #isLoaded = false

  constructor(gateway: Gateway, layout: Layout, task: number, copy: LocalCopy | null) {
    this.state = new State(copy)
    this.#gateway = gateway
    this.#layout = layout
    this.#task = task
    this.#topic = layout.topic(stateTopicOf(layout.name, task))
    this.#copy = copy
    const progress = noProgress(layout.tasks)
    this.#checkpoint = { format: FORMAT, lineage: [], positions: {}, progress }
  }

  get progress(): Progress {
    return this.#checkpoint.progress
  }

  /** The next commit stores any change of them. */
  get placements(): Record<string, Placement> {
    return (this.#checkpoint.placements ??= {})
  }

  /** Returns the committed position in a partition. A topic that was made anew has none. */
  positionIn(topic: string, partition: number, reader?: string): number | undefined {
    const { positions } = this.#checkpoint
    const name = positionName(topic, partition, reader)
    const shared = positions[positionName(topic, partition)]
    if (shared && this.inherited.includes(reader?.split(' ')[0] ?? '')) positions[name] ??= shared
    const stored = positions[name]
    if (!this.#isReplaced(topic, stored)) return stored?.[0]
    const { originalId } = this.#layout.topic(topic)
    // A mirror that was copied again has the same offsets, but may lack a table's deletions.
    return [reader ? undefined : stored, positions[name + FORMER]].find(
      (one) => one?.[4] === originalId && HAS_ID.test(originalId),
    )?.[0]
  }

  /** Whether the group lacks the offset of a partition that was read, as after its expiry. */
  lacks({ topic, partition, position }: Feed): boolean {
    return position > 0 && !this.#offsets.has(positionName(topic, partition))
  }

  /**
   * How long a table's reader has not seen the end, as a share of `delete.retention.ms`. It is
   * Infinity for any input whose topic was replaced.
   */
  awayShare({ source: { topic, reader }, partition }: Input): number {
    const { isCompacted, tombstoneMs } = this.#layout.topic(topic)
    const stored = this.#checkpoint.positions[positionName(topic, partition, reader)]
    if (this.#isReplaced(topic, stored)) return Infinity
    if (!reader || !isCompacted) return 0
    return (Date.now() - (stored?.[3] ?? Infinity)) / Math.max(tombstoneMs, 1000)
  }

  /** Whether a link has removed records below the committed position since that commit. */
  isRewound({ source: { topic, reader }, partition }: Input): boolean {
    const [offset = 0, id, , , , known = Infinity] =
      this.#checkpoint.positions[positionName(topic, partition, reader)] ?? []
    const found = this.#layout.topic(topic)
    return (
      id === found.id &&
      rewindsIn(found.rewinds, partition).some(({ end }, at) => at >= known && end < offset)
    )
  }

  /**
   * Takes the task over and loads its state. `confirm` throws if the lease is lost. `firstId` is
   * the task's changelog at its first lease.
   */
  async open(confirm: () => Promise<void>, program: ProgramInfo, firstId?: string): Promise<void> {
    const { name, tasks } = this.#layout
    const offsets = await offsetsOf(this.#gateway, name)
    this.#counter = offsets.find(({ topic }) => topic === this.#topic.name)?.offset ?? null
    this.#remember(offsets)
    // After this order of reads, a worker that pauses here cannot fence its successor.
    await Promise.all([confirm(), this.#layout.confirmInputs(this.#gateway)])
    if (otherVersionIn(offsets, program) !== undefined)
      throw new ProcessorError(
        `The processor '${name}' was restored or given another program: ` +
          'start the current program again.',
      )
    this.#stamp = stampOf(program)
    const notes = offsets.map(({ metadata = '' }) => /^task (\d+), commit (\d+)/.exec(metadata))
    const commits = Math.max(
      0,
      ...notes.map((n) => (n?.[1] === `${this.#task}` ? Number(n[2]) : 0)),
    )
    this.#claimedCommits = commits
    this.isHeld = offsets.some(({ metadata }) =>
      metadata?.startsWith(`task ${this.#task}, commit ${commits},`),
    )
    const end = await this.#claim()
    const found = await (this.#copy ? this.#restore(this.#copy, end) : this.#fetchCheckpoint())
    this.#checkpoint = found ?? this.#checkpoint
    this.#isLoaded = true
    if (found?.format === SHARED_FORMAT) {
      this.inherited = program.inherited ?? []
      found.format = FORMAT
      found.progress = { ...noProgress(tasks), ...found.progress }
    }
    if (this.#checkpoint.format !== FORMAT)
      throw new ProcessorError(
        `Another release has written '${this.#topic.name}': upgrade, or ${START_OVER}`,
      )
    // The group may have been deleted with the changelog, and a mirror may predate a reset.
    const isOwn = firstId === this.#topic.originalId
    if (isOwn && this.#commits >= commits && this.progress.sent.length === tasks) {
      this.#checkOutputs(program)
      return
    }
    // Compaction may have removed the checkpoint in favour of a successor's.
    await this.#claim()
    throw new ProcessorError(
      `The state in '${this.#topic.name}' does not fit its offsets. ` +
        `It was deleted or not restored: ${START_OVER}`,
    )
  }

  /**
   * Commits `outbox` with the state and the positions as they are at this call. `amend` may repair
   * the outbox after a refusal, or else throws.
   */
  async commit(
    outbox: Outbox,
    { feeds, hasClocks, heldBy }: Commit,
    amend: (error: unknown) => void,
  ): Promise<void> {
    const checkpoint = this.#checkpoint
    // From the clock, so that the group's offsets expose the mirrors of a deleted processor.
    const number = (this.#commits || Date.now()) + 1
    const earlier = checkpoint.lineage.filter(([owner]) => owner !== this.#owner)
    checkpoint.lineage = [[this.#owner, number], ...earlier.toSpliced(LINEAGE_MAX)]
    const nowMs = Date.now()
    this.isHeld = heldBy !== undefined
    this.doubts = []
    const lowest = new Map<string, NewOffset>()
    for (const { topic, partition, name, position: offset, isAtEnd } of feeds) {
      const place = positionName(topic, partition)
      if (offset < 0) continue
      const last = checkpoint.positions[name]
      const atMs = isAtEnd ? nowMs : (last?.[3] ?? nowMs)
      const { id, originalId, rewinds } = this.#layout.topic(topic)
      const { length } = rewindsIn(rewinds, partition)
      if (last?.[4] && last[4] !== originalId) checkpoint.positions[name + FORMER] = last
      checkpoint.positions[name] = [offset, id, this.#topic.id, atMs, originalId, length]
      if (offset < (lowest.get(place)?.offset ?? Infinity))
        lowest.set(place, { topic, partition, offset, expected: this.#offsets.get(place) ?? null })
    }
    const offsets = [...lowest.values()]
    const entries = this.state.seal()
    entries.push([CHECKPOINT, JSON.stringify(checkpoint)])
    for (const entry of entries) outbox.append(this.#topic, 0, entry, nowMs)
    // No condition guards a first offset. Its input must be the same before and after the commit.
    const isFirst = offsets.some(({ expected }) => expected === null)
    if (isFirst || hasClocks) await this.#layout.confirmInputs(this.#gateway)
    const note = `${number}${heldBy === undefined ? '' : `, held by ${heldBy}`}`
    let end: number | void = undefined
    while (end === undefined) end = await this.#transact(outbox, offsets, note).catch(amend)
    this.#copy?.apply([...entries, this.#bookmark(end - 1, nowMs)])
    this.state.confirm()
    if (isFirst) await this.#layout.confirmInputs(this.#gateway)
  }

  /** Fetches the entries that the state has missed. No commit may be under way. */
  async fetchMissing(): Promise<void> {
    const { state } = this
    const table = this.#topic.name
    const keys = [...state.missingKeys]
    const ranges = [...state.missingRanges]
    state.missingKeys.clear()
    state.missingRanges.clear()
    // A read of the checkpoint waits until the index has the last commit.
    if (ranges.length > 0) await this.#fetchCheckpoint()
    const pages = await Promise.all(ranges.map(([range]) => scan(this.#gateway, table, range)))
    const values = await getAll(this.#gateway, table, [...keys, OWNER])
    if (values.pop() !== `${this.#owner}`) throw passing('Another worker has taken the task')
    for (const [at, key] of keys.entries()) state.learn(key, values[at] ?? null)
    for (const [at, [, accept]] of ranges.entries())
      accept((pages[at] ?? []).map((row) => [row.key, textOf(row)]))
  }

  close(): void {
    this.#copy?.close(this.#isLoaded)
  }

  get #commits(): number {
    return this.#checkpoint.lineage[0]?.[1] ?? 0
  }

  /** Whether a position is in another topic. In another cluster all topics have other ids. */
  #isReplaced(topic: string, stored: Position | undefined): boolean {
    const found = this.#layout.topic(topic)
    const [, id = found.id, changelogId, , originalId = found.originalId] = stored ?? []
    return id !== found.id && (changelogId === this.#topic.id || originalId !== found.originalId)
  }

  /** An output that was made anew lacks rows. Another program or cluster may go on without them. */
  #checkOutputs({ steps, serial }: ProgramInfo): void {
    const outputs = (this.#checkpoint.outputs ??= {})
    const writer = `${this.#topic.id} ${serial}`
    for (const { kind, topic = '' } of steps) {
      if (kind !== 'sink') continue
      const { originalId, isCompacted } = this.#layout.topic(topic)
      const [id = originalId, last] = outputs[topic] ?? []
      const text = `The table '${topic}' was made anew, and lacks the earlier results: `
      if (id !== originalId && this.progress.counts.written > 0) {
        if (last === writer)
          throw new ProcessorError(`${text}set a new 'version', or ${START_OVER}`)
        this.doubts.push(text + START_OVER)
      }
      outputs[topic] = isCompacted ? [originalId, writer] : undefined
    }
  }

  #remember(offsets: readonly NewOffset[]): void {
    for (const { topic, partition, offset } of offsets)
      this.#offsets.set(positionName(topic, partition), offset)
  }

  #claim(): Promise<number> {
    const outbox = new Outbox(this.#layout)
    outbox.append(this.#topic, 0, [OWNER, `${this.#owner}`], Date.now())
    return this.#transact(outbox, [], `${this.#claimedCommits}`)
  }

  /** Returns the end of the changelog. */
  async #transact(outbox: Outbox, offsets: readonly NewOffset[], commit: string): Promise<number> {
    const topic = this.#topic.name
    // The clock keeps a value from coming again after the log has gone back.
    const counter = Math.max((this.#counter ?? 0) + 1, Date.now() * 1000) + (random() % 1000)
    const fence = { topic, partition: 0, offset: counter, expected: this.#counter }
    const metadata = `task ${this.#task}, commit ${commit}`
    const all = [
      { ...fence, metadata: metadata + this.#stamp },
      ...offsets.map((offset) => ({ ...offset, metadata })),
    ]
    try {
      const { partitions } = await this.#gateway.json<Committed>('/v1/transactions', {
        purpose: `commit task ${this.#task}`,
        method: 'POST',
        headers: { 'content-type': TRANSACTION_TYPE },
        body: outbox.encode(this.#layout.name + SUFFIX, all),
      })
      this.#counter = counter
      this.#remember(offsets)
      return Math.max(...partitions.map((range) => (range.topic === topic ? range.endOffset : 0)))
    } catch (error) {
      const isFenced = refusalOf(error, 409)?.problem['offsets'] !== undefined
      throw isFenced ? passing('Another worker has taken the task, or an input has changed') : error
    }
  }

  async #fetchCheckpoint(): Promise<Checkpoint | null> {
    return parse((await getAll(this.#gateway, this.#topic.name, [CHECKPOINT, OWNER]))[0])
  }

  #bookmark(offset: number, savedMs: number): Entry {
    return [BOOKMARK, JSON.stringify({ topicId: this.#topic.id, offset, savedMs })]
  }

  async #restore(copy: LocalCopy, end: number): Promise<Checkpoint | null> {
    const { id, tombstoneMs } = this.#topic
    const startMs = Date.now()
    const bookmark = parse<Bookmark>(copy.get(BOOKMARK))
    const tenure = parse<Checkpoint>(copy.get(CHECKPOINT))?.lineage[0]
    const checkpoint = (): Checkpoint | null => parse(copy.get(CHECKPOINT))
    copy.apply([BOOKMARK, CHECKPOINT].map((key) => [key, null]))
    // An older copy could miss deletions that compaction has removed.
    const isRecent =
      bookmark?.topicId === id &&
      bookmark.offset < end &&
      startMs < bookmark.savedMs + tombstoneMs / 2
    let offset = isRecent ? await this.#replay(copy, bookmark.offset, end) : -1
    if (tenure === undefined || !descends(checkpoint(), tenure)) {
      copy.clear()
      offset = await this.#replay(copy, undefined, end)
    }
    if (offset >= 0) copy.apply([this.#bookmark(offset, startMs)])
    return checkpoint()
  }

  /** Applies the changelog up to `end`. Returns the offset of the last checkpoint, or -1. */
  async #replay(copy: LocalCopy, position: number | undefined, end: number): Promise<number> {
    const place = { topic: this.#topic.name, partition: 0 }
    const feed = new Feed(this.#gateway, {
      ...place,
      position,
      pageBytes: PAGE_BYTES,
    })
    let checkpointAt = -1
    let wasInterrupted = false
    while (feed.position < end) {
      if ((await this.#fetchPage(feed)) > 0) wasInterrupted = true
      const entries = new Map<string, string | null>()
      for (let record = feed.peek(); record !== null; record = feed.peek()) {
        feed.position = record.offset + 1
        if (record.offset >= end) break
        const key = record.key() ?? ''
        if (key === CHECKPOINT) checkpointAt = record.offset
        entries.set(key, record.text())
      }
      copy.apply([...entries])
    }
    // If the log has gone back meanwhile, the pages mix two histories, and this fails.
    if (wasInterrupted) await this.#claim()
    return checkpointAt
  }

  /** Returns the number of retries. */
  async #fetchPage(feed: Feed): Promise<number> {
    for (let retries = 0; ; retries++) {
      try {
        await feed.fetch(1000)
        return retries
      } catch (error) {
        if (!isRetriable(error) || this.#gateway.isClosed || retries === REPLAY_RETRIES_MAX)
          throw error
        await new Alarm().sleep(REPLAY_RETRY_MS)
      }
    }
  }
}
