// Owns all partition logs of a broker, their shared write cache and journal, and the group commit.
//
// After the acknowledgement, checkpoints make segments durable so that journal files can be
// recycled. When the cache or the journal fills up, the store applies backpressure to producers.
//
//   running ──▶ failed (permanent, no further acknowledgements)        running ──▶ closed
import { assert, must } from '../../base/assert.ts'
import { OperatingError, asError, isClosed, isDamage } from '../../base/errors.ts'
import { KiB } from '../../base/units.ts'
import { sleep } from '../../flow/backoff.ts'
import { FailureLog } from '../../flow/failure-log.ts'
import { forEachConcurrent } from '../../flow/for-each.ts'
import { LogLimiter } from '../../flow/log-limiter.ts'
import { RETRY_MS } from '../../flow/retry-policies.ts'
import { Semaphore } from '../../flow/semaphore.ts'
import { parentDirectory } from '../../flow/whole-file.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk } from '../../ports/disk.ts'
import type { Counter, Telemetry } from '../../ports/telemetry.ts'
import { Arena } from '../cache/arena.ts'
import { BatchCursor } from '../cache/batch-cursor.ts'
import { ChunkSizes } from '../cache/chunk-sizes.ts'
import { DiskReader } from '../cache/disk-reader.ts'
import { Checkpointer } from '../journal/checkpointer.ts'
import { DamageRegistry } from './damage.ts'
import { Directories } from './directories.ts'
import { GroupCommit } from './group-commit.ts'
import { Journal, type JournalFile, type JournalOptions } from '../journal/journal.ts'
import { JournalTip } from '../journal/journal-tip.ts'
import type { StopFile, StopFrame } from '../journal/stop-file.ts'
import type { DirtyLog, LogHost, LogSettings, PartitionIdentity } from './log-host.ts'
import { partitionDirectory } from './log-host.ts'
import { type LogStarts, saveLogStart } from '../partition/log-start.ts'
import { canUseStopFile, stopFrames } from '../partition/stop-frames.ts'
import { Ledger } from '../ledger/ledger.ts'
import { finishFileChanges } from '../truncation/file-change.ts'
import { LazyFlush } from '../cache/lazy-flush.ts'
import { OpenFiles } from '../cache/open-files.ts'
import { SmallWrites } from '../cache/small-writes.ts'
import { openPartition } from '../recovery/open-partition.ts'
import type { PartitionLog } from '../partition/partition-log.ts'
import { Backpressure } from './backpressure.ts'
import type { LogRecovery } from '../recovery/recover-logs.ts'
import { recoverLogs } from '../recovery/recover-logs.ts'
import { removeLog, shortenLog } from '../recovery/salvage.ts'
import { loadLedger, openStopFile, readWitness } from '../recovery/store-loss.ts'
import type { RetryableWriter } from './free-space.ts'
import { FreeSpace, ignoreTransient, isTransient } from './free-space.ts'
import { indexCache, type IndexCache } from '../segment/sealed-segment.ts'
import type { SegmentBytes } from '../cache/segment-bytes.ts'

/** Maximum number of logs closed concurrently. */
const CLOSE_CONCURRENCY = 16
/** Maximum number of truncations that are prepared concurrently. A log queues at most one. */
const TRUNCATION_CONCURRENCY = 32
/** Default of `LogStoreOptions.stopFileThreshold`. */
const STOP_FILE_THRESHOLD = 256
/** Default of `LogStoreOptions.largeCommitBytes`. */
const LARGE_COMMIT_BYTES = 128 * KiB

/** Sizes and limits of a log store. */
export interface LogStoreOptions {
  /** Memory of the write cache, in bytes. */
  readonly cacheBytes: number
  /** Memory for reads that miss the write cache, in bytes. */
  readonly readCacheBytes: number
  /** Memory for indexes of sealed segments, in bytes. */
  readonly indexCacheBytes: number
  /** Maximum number of open segment files. The default is unlimited. */
  readonly openFilesMax?: number
  /** With more open logs than this, shutdown and recovery use the stop file. The default is 256. */
  readonly stopFileThreshold?: number
  readonly journal: JournalOptions
  /** A log whose commits average this many bytes skips the journal. The default is 128 KiB. */
  readonly largeCommitBytes?: number | undefined
  /** Whether such a log may write over the files of its deleted segments. The default is true. */
  readonly recyclesFiles?: boolean
  /** Appends are rejected when free disk space falls below this. */
  readonly diskReserveBytes: number
}

/** The ports that a log store depends on. */
export interface LogStoreDeps {
  readonly disk: Disk
  readonly clock: Clock
  readonly crypto: Crypto
  readonly telemetry: Telemetry
}

/** The logs of one broker. */
export class LogStore implements LogHost {
  readonly disk: Disk
  readonly directories: Directories
  readonly openFiles: OpenFiles
  readonly clock: Clock
  readonly crypto: Crypto
  readonly arena: Arena
  readonly chunkSizes: ChunkSizes
  readonly ledger: Ledger
  readonly damage: DamageRegistry
  readonly truncations: Semaphore = new Semaphore({
    unitsMax: TRUNCATION_CONCURRENCY,
    waitersMax: Infinity,
  })
  readonly smallWrites: SmallWrites = new SmallWrites()
  readonly indexes: IndexCache
  readonly diskReader: DiskReader
  readonly cursor: BatchCursor = new BatchCursor()
  readonly largeCommitBytes: number
  readonly recyclesFiles: boolean
  readonly stopFileThreshold: number
  readonly #readErrors: Counter
  readonly #telemetry: Telemetry
  readonly #readFailures: FailureLog
  readonly #options: LogStoreOptions
  #journal: Journal | null = null
  #stopFile: StopFile | null = null
  readonly #isKnown: (identity: PartitionIdentity) => boolean
  #stopFileRepair: Promise<void> | null = null
  readonly #checkpointer: Checkpointer
  readonly #logs = new Map<string, PartitionLog>()
  readonly #opening = new Map<string, Promise<PartitionLog>>()
  readonly #removing = new Map<string, Promise<void>>()
  readonly #commits: GroupCommit
  readonly #lazyFlush: LazyFlush
  readonly #pressure: Backpressure
  #failure: Error | null = null
  #closed = false
  readonly #space: FreeSpace
  readonly #cancelShortageWatch: Cancel | null
  readonly #journalRetry: RetryableWriter = { retryWrites: () => this.#retryWrites() }
  #onFailure: (error: Error) => void
  readonly #background = new Set<Promise<void>>()
  readonly #transientLines = new LogLimiter({ linesMax: 20 })

  private constructor(
    deps: LogStoreDeps,
    options: LogStoreOptions,
    recovery: LogRecovery,
    onFailure: (error: Error) => void,
  ) {
    this.#isKnown = (identity) => recovery.settingsOf(identity) !== null
    this.disk = deps.disk
    this.directories = new Directories(deps.disk)
    this.openFiles = new OpenFiles(options.openFilesMax ?? Infinity)
    this.#cancelShortageWatch = deps.disk.onShortage?.(() => this.openFiles.relieve()) ?? null
    this.clock = deps.clock
    this.crypto = deps.crypto
    this.#telemetry = deps.telemetry
    this.#readFailures = new FailureLog(deps.telemetry, deps.clock, {
      failing: 'cannot read',
      recovered: 'reads recovered',
    })
    this.#options = options
    this.largeCommitBytes = options.largeCommitBytes ?? LARGE_COMMIT_BYTES
    this.recyclesFiles = options.recyclesFiles ?? true
    this.stopFileThreshold = options.stopFileThreshold ?? STOP_FILE_THRESHOLD
    this.#onFailure = onFailure
    this.arena = new Arena(options.cacheBytes)
    this.chunkSizes = new ChunkSizes(this.arena, deps.clock)
    this.indexes = indexCache(options.indexCacheBytes)
    this.diskReader = new DiskReader(deps.crypto, options.readCacheBytes)
    this.#readErrors = deps.telemetry.counter(
      'stratalog_log_read_errors_total',
      'Reads of segment files that failed.',
    )
    this.ledger = new Ledger(deps)
    this.damage = new DamageRegistry(deps.telemetry)
    this.#checkpointer = new Checkpointer({
      ledger: this.ledger,
      clock: deps.clock,
      onFailure: (error) => this.#onWriteError(error),
    })
    this.#space = new FreeSpace(deps.disk, deps.clock, options.diskReserveBytes, (error) =>
      this.#fail('Cannot query or reserve disk space', error),
    )
    this.#pressure = new Backpressure(this.arena, {
      clock: deps.clock,
      journalBacklogged: () => this.#journal?.backlogged ?? false,
      stopped: () => this.stopped,
      rejecting: () => this.#failure !== null || this.full,
      checkpoint: () => this.#checkpointer.run(this.journal, options.journal),
      logs: () => this.#logs.values(),
      background: (name, work) => this.background(name, work),
    })
    this.#lazyFlush = new LazyFlush(deps.clock, (name, work) => this.background(name, work))
    this.#commits = new GroupCommit({
      clock: deps.clock,
      telemetry: deps.telemetry,
      lazyFlush: this.#lazyFlush,
      journal: () => (this.#failure === null ? this.journal : null),
      onCommitted: () => this.#pressure.updateIfHigh(),
      onFailure: (error) => this.#fail('Cannot write the journal', error),
    })
  }

  /**
   * Opens a store. Replays the journal, makes its frames durable and starts a new journal in
   * the old files. `onFailure` is called once if the store fails. The process should then exit.
   */
  static async open(
    deps: LogStoreDeps,
    options: LogStoreOptions,
    recovery: LogRecovery,
    onFailure: (error: Error) => void,
  ): Promise<LogStore> {
    const store = new LogStore(deps, options, recovery, onFailure)
    const shared = { ...deps, directories: store.directories }
    const witness = await readWitness(shared, recovery)
    store.#stopFile = await openStopFile(shared, recovery)
    const restored = await loadLedger(shared, recovery, store.ledger, witness)
    if (restored !== null) store.damage.restored(restored)
    await finishFileChanges(store)
    const journal = { ...witness, fileBytes: options.journal.fileBytes }
    const start = await recoverLogs(store, journal, recovery, deps.telemetry, (key, log) => {
      store.#logs.set(key, log)
    })
    await store.ledger.save()
    const onJournalFailure = (error: unknown): void => store.#fail('Journal write failed', error)
    store.#journal = await Journal.open(
      { disk: deps.disk, tip: new JournalTip({ ...deps, onFailure: onJournalFailure }) },
      options.journal,
      {
        onDurable: (position) => store.#commits.onDurable(position),
        onFailure: onJournalFailure,
        onWriteError: (error) => store.#onWriteError(error),
        onRotate: () => store.#onRotate(),
      },
      start,
    )
    // The journal is empty now, so only the stop file can have frames that an entry must revoke.
    await store.ledger
      .prune((entry) => !store.#isKnown(entry) && store.stopFile.generationOf(entry) === null)
      .catch(ignoreTransient)
    store.#registerGauges()
    store.#space.start()
    return store
  }

  #registerGauges(): void {
    const gauge = (name: string, help: string, read: () => number): void =>
      this.#telemetry.gauge(name, help, read)
    const { arena } = this
    gauge('stratalog_cache_used_bytes', 'Write cache in use.', () => arena.usedBytes)
    gauge('stratalog_cache_held_bytes', 'Unevictable write cache.', () => arena.heldBytes)
    gauge(
      'stratalog_journal_files_waiting',
      'Journal files that wait for a checkpoint.',
      () => this.journal.full.length,
    )
    gauge(
      'stratalog_journal_written_bytes',
      'Bytes written to the journal.',
      () => this.journal.bytesWritten,
    )
    gauge('stratalog_log_partitions', 'Open partition logs.', () => this.openLogs)
    gauge(
      'stratalog_log_partitions_skipping_journal',
      'Logs that commit straight to their segments.',
      () => [...this.#logs.values()].filter((log) => log.skipsJournal).length,
    )
    gauge('stratalog_log_disk_free_bytes', 'Free disk space.', () => this.#space.freeBytes)
    gauge('stratalog_log_disk_full', '1 while the disk is too full for producers.', () =>
      this.full ? 1 : 0,
    )
  }

  get journal(): Journal {
    return must(this.#journal, 'A store has its journal once it is open')
  }

  get stopFile(): StopFile {
    return must(this.#stopFile, 'A store has its stop file before it opens logs')
  }

  forgetReads(readKey: string): void {
    this.diskReader.forget(readKey)
  }

  /** Counts a failed read and logs each cause once. `offset` is -1 if opening the log failed. */
  reportReadError(error: unknown, { topicId, index }: PartitionIdentity, offset: number): void {
    this.#readErrors.value++
    const at = { topicId, partition: index, ...(offset >= 0 && { offset }) }
    this.#readFailures.report(`${topicId}/${index}/${offset}`, error, at)
  }

  /** Records a successful read, which clears an earlier failure at that offset. */
  reportRead({ topicId, index }: PartitionIdentity, offset: number): void {
    if (this.#readFailures.isFailing) this.#readFailures.clear(`${topicId}/${index}/${offset}`)
  }

  /** The error that failed the store, or null. A failed store acknowledges nothing. */
  get failure(): Error | null {
    return this.#failure
  }

  get stopped(): boolean {
    return this.#closed || this.#failure !== null
  }

  /** Whether the disk is full or below its reserve. Callers reject appends but serve reads. */
  get full(): boolean {
    return this.#space.full || this.stalled
  }

  /** Whether the journal is waiting for disk space, which blocks all acknowledgements. */
  get stalled(): boolean {
    return this.#journal?.stalled ?? false
  }

  /**
   * Whether producers must wait for `onRelief` because the cache or the journal is full. Check
   * before appending each request, since a single request can use up the remaining space.
   */
  get pressed(): boolean {
    return this.#pressure.paused
  }

  /** Bytes that can be appended before the write cache pauses producers. */
  get roomBytes(): number {
    return this.#pressure.roomBytes
  }

  /** Calls `run` when backpressure ends, or immediately if there is none. */
  onRelief(run: () => void): void {
    this.#pressure.onRelief(run)
  }

  /** Number of open logs. */
  get openLogs(): number {
    return this.#logs.size
  }

  /** All logs that are open. */
  logs(): IterableIterator<PartitionLog> {
    return this.#logs.values()
  }

  /** The log of a partition if it is open. */
  get(identity: PartitionIdentity): PartitionLog | undefined {
    return this.#logs.get(partitionDirectory(identity))
  }

  /** Opens or creates the log of a partition. Concurrent calls return the same log. */
  async open(identity: PartitionIdentity, settings: LogSettings): Promise<PartitionLog> {
    const key = partitionDirectory(identity)
    while (this.#removing.has(key)) await this.#removing.get(key)
    const open = this.#logs.get(key)
    if (open !== undefined) return open
    let opening = this.#opening.get(key)
    if (opening === undefined) {
      opening = openPartition(this, identity, settings).then(
        (log) => {
          this.#opening.delete(key)
          this.#logs.set(key, log)
          return log
        },
        (error: unknown) => {
          this.#opening.delete(key)
          throw error
        },
      )
      this.#opening.set(key, opening)
    }
    return opening
  }

  /**
   * Durably removes a partition's log, which may be open, closed or damaged. Opening the partition
   * again yields an empty log. On a full disk this waits until the ledger can be saved.
   */
  remove(identity: PartitionIdentity, { setsAside = false } = {}): Promise<void> {
    return this.#closeAndRemove(identity, () => removeLog(this, identity, setsAside))
  }

  /** Closes a damaged log. The next open keeps only the valid batches at the start of its files. */
  shorten(identity: PartitionIdentity, { isSole = false } = {}): Promise<void> {
    return this.#closeAndRemove(identity, () => shortenLog(this, identity, isSole))
  }

  /** Closes the logs of a deleted topic and removes its files. The id must not be used again. */
  async removeTopic(topicId: string): Promise<void> {
    const directory = `topics/${topicId}`
    const keys = [...this.#logs.keys(), ...this.#opening.keys(), ...this.#removing.keys()]
    for (const key of keys.filter((path) => path.startsWith(directory))) {
      const index = Number(key.slice(directory.length + 1))
      await this.#closeAndRemove({ topicId, index }, () => this.disk.remove(key))
      this.directories.forget(key)
    }
    await this.disk.remove(directory)
    this.directories.forgetTopic(directory)
    this.ledger.forgetTopic(topicId)
  }

  /** Closes a partition's log, then runs `remove`. The partition cannot be opened meanwhile. */
  #closeAndRemove(identity: PartitionIdentity, remove: () => Promise<void>): Promise<void> {
    const key = partitionDirectory(identity)
    const earlier = this.#removing.get(key) ?? this.#opening.get(key)
    const work = (async (): Promise<void> => {
      await earlier?.catch(() => undefined)
      const log = this.#logs.get(key)
      this.#logs.delete(key)
      if (log !== undefined) {
        // Commit first, because staged frames borrow memory that is about to be released.
        if (this.#commits.isScheduled) this.#commits.commit()
        this.#lazyFlush.forget(log)
        const abandoned = log.abandon()
        this.#checkpointer.forget(this.journal, log)
        await abandoned
      }
      await remove()
      this.damage.forget(identity)
    })().finally(() => {
      if (this.#removing.get(key) === work) this.#removing.delete(key)
    })
    this.#removing.set(key, work)
    return work
  }

  async retry(
    write: () => Promise<void>,
    owner?: { readonly closed: boolean },
    onDelay?: (error: OperatingError) => void,
  ): Promise<void> {
    for (let attempt = 0; ; attempt++) {
      try {
        await write()
        return
      } catch (error) {
        this.#onWriteError(error)
        if (!isTransient(error)) throw error
        if (onDelay !== undefined) onDelay(error)
        else if (attempt === 0)
          this.#telemetry.log('warn', 'truncation delayed', { error: String(error) })
        await sleep(this.clock, RETRY_MS.start)
        if (this.stopped || owner?.closed === true) {
          const message = `Cannot change a log: it closed during a retry. ${error.message}`
          throw new OperatingError('closed', message, error)
        }
      }
    }
  }

  gainsFromSkipping({ ackAfter }: LogSettings): boolean {
    // The journal is preallocated, so it is the safer route on a full disk.
    if (ackAfter === 'memory' || this.full || this.stopped) return false
    // An append-only disk encrypts each write, and buffers those of segments too.
    return ackAfter === 'fsync' || this.disk.appendOnly === true || this.#commits.isSyncing
  }

  markDirty(log: DirtyLog): void {
    this.#commits.markDirty(log)
  }

  commitMark(log: DirtyLog, roundMs: number): boolean {
    return this.#commits.commitMark(log, roundMs)
  }

  background(name: string, work: Promise<void>, retryWrites?: () => void): void {
    const supervised = work.catch((error: unknown) => {
      // The log was removed or reset while the work was pending.
      if (isClosed(error)) return
      if (retryWrites !== undefined && isTransient(error))
        this.#space.retryLater({ retryWrites }, error)
      this.#onWriteError(error)
      // A follower repeats its deletion with each message of its leader.
      if (isTransient(error) && !this.#transientLines.admits(this.clock.monotonicMs(), name)) return
      this.#telemetry.log('error', 'background work failed', { name, error: String(error) })
    })
    this.#background.add(supervised)
    void supervised.finally(() => this.#background.delete(supervised))
  }

  async makingRoom(write: () => Promise<void>): Promise<void> {
    try {
      await write()
    } catch (error) {
      if (!(error instanceof OperatingError && error.kind === 'full')) throw error
      await this.#space.dropBallast()
      await write()
    }
  }

  /** See `FreeSpace.onRoom`. */
  onRoom(retry: () => void): void {
    this.#space.onRoom(retry)
  }

  async saveLogStart(identity: PartitionIdentity, starts: LogStarts): Promise<void> {
    const directory = partitionDirectory(identity)
    const finish = (sync: () => Promise<void>): Promise<void> =>
      sync().catch((error: unknown) => {
        const log = this.get(identity)
        // A restart would find these offsets, so an open log must not go on with the old ones.
        if (log === undefined || !isTransient(error)) throw error
        return this.retry(() => this.makingRoom(sync), log)
      })
    await this.directories.within(directory, () =>
      saveLogStart(this.disk, directory, starts, finish),
    )
  }

  onWriteFailure(segment: SegmentBytes, error: unknown): void {
    if (isTransient(error)) {
      this.#space.retryLater(segment, error)
      this.#pressure.update()
      return
    }
    this.#fail(`Cannot write segment ${segment.path}`, error)
  }

  onLostBytes(path: string): void {
    const log = this.#logs.get(parentDirectory(path))
    const segment = log?.segments.find((one) => one.path === path)
    if (segment !== undefined) log?.reportDamage(segment, 'write', 'The file is missing or short')
  }

  /** Works towards the checkpoint of a damaged journal file. Repeat it until the file is gone. */
  async retireJournalFile(file: JournalFile): Promise<void> {
    if (this.stopped) return
    if (this.#commits.isScheduled) this.#commits.commit()
    await this.journal.retire(file)
    this.#onRotate()
  }

  /** Replaces a damaged stop file. Returns false if memory lacks its frames or the disk is full. */
  async repairStopFile(): Promise<boolean> {
    if (this.stopped || this.full) return false
    const repair = (this.#stopFileRepair ??= this.stopFile
      .replace(this.#persistLogs(), this.#isKnown, 'running')
      .finally(() => (this.#stopFileRepair = null)))
    const unlessDamage = (error: unknown): void => {
      if (!isDamage(error)) throw error
    }
    // A shutdown waits for it, and then writes the same file.
    this.background('repair the stop file', repair.catch(unlessDamage))
    return repair.then(() => true).catch(() => false)
  }

  /** Makes the open logs durable in their segments, so that they need no frames. */
  async *#persistLogs(): AsyncGenerator<readonly StopFrame[]> {
    await Promise.allSettled(this.#opening.values())
    await forEachConcurrent([...this.#logs.values()], CLOSE_CONCURRENCY, (log) => {
      if (this.stopped) return Promise.reject(new OperatingError('closed', 'The log is closing'))
      return log.persist()
    })
    await this.ledger.save()
    yield []
  }

  onFlushed(): void {
    if (this.#pressure.paused) this.#pressure.update()
  }

  #onRotate(): void {
    if (this.#closed || this.#journal === null) return
    this.#checkpointer.run(this.journal, this.#options.journal)
    this.#pressure.update()
  }

  /** Retries the stalled commit, if any. */
  #retryWrites(): void {
    const wasStalled = this.stalled
    this.#journal?.unstall()
    if (wasStalled && !this.#commits.isScheduled) this.#commits.commit()
  }

  /** Schedules a retry for transient errors (full disk, EMFILE). Other errors fail the store. */
  #onWriteError(error: unknown): void {
    if (isTransient(error)) {
      this.#space.retryLater(this.#journalRetry, error)
      this.#pressure.update()
      return
    }
    if (isClosed(error)) return
    this.#fail('Cannot write log data', error)
  }

  #fail(action: string, error: unknown): void {
    if (this.#failure !== null || this.#closed) return
    this.#failure = new OperatingError('broken', `${action}: ${String(error)}`, error)
    this.#telemetry.log('error', 'log store failed', { error: String(error) })
    this.#pressure.update()
    this.#onFailure(this.#failure)
  }

  /**
   * Closes all logs. With many logs, most write their unsynced data to the stop file instead of
   * syncing their own segments. The stop file is replaced last, because until then journal replay
   * depends on the previous one.
   */
  async #closeLogs(): Promise<void> {
    const logs = [...this.#logs.values()]
    const useStopFile = logs.length > this.stopFileThreshold
    const deferred = logs.filter((log) => useStopFile && canUseStopFile(log))
    const toSync = logs.filter((log) => !useStopFile || !canUseStopFile(log))
    await forEachConcurrent(toSync, CLOSE_CONCURRENCY, async (log) => {
      await log.close().catch((error: unknown) => {
        // Ignore the error if the topic was deleted concurrently.
        if (!log.closed) throw error
      })
    })
    const frames = async function* (): AsyncGenerator<readonly StopFrame[]> {
      for (const log of deferred) if (!log.closed) yield await stopFrames(log)
    }
    await this.ledger.save()
    await this.stopFile.replace(frames(), this.#isKnown, 'stopping')
    for (const log of deferred)
      if (!log.closed) this.ledger.noteSynced(log.identity, log.nextOffset)
    await this.ledger.save()
  }

  /** After a failed stop, the journal restores all logs except those in `memory` mode. */
  #persistUnjournaled(): Promise<void> {
    const logs = [...this.#logs.values()].filter(
      (log) => log.settings.ackAfter === 'memory' && !log.awaitsJournal,
    )
    return forEachConcurrent(logs, CLOSE_CONCURRENCY, (log) => log.persist().catch(() => undefined))
  }

  /** Makes all data durable and closes the store. The next startup needs no journal replay. */
  async close(): Promise<void> {
    if (this.#closed) return
    if (this.#commits.isScheduled) this.#commits.commit()
    this.#retryWrites()
    for (const log of this.#logs.values()) {
      for (const { bytes } of log.segments) bytes.retryWrites()
      // Waiting appends join the last round. In a full journal they would block the shutdown.
      if (log.skipsJournal && this.#failure === null) log.stage(this.journal)
      log.returnToJournal()
    }
    this.#closed = true
    this.#space.stop()
    this.#lazyFlush.stop()
    this.#cancelShortageWatch?.()
    await Promise.allSettled([...this.#opening.values(), ...this.#removing.values()])
    await this.#space.idle()
    let failure = this.#failure
    if (this.stalled) failure ??= new OperatingError('full', 'The disk of the journal is full')
    if (failure === null) {
      await this.#checkpointer.stop()
      await Promise.all(this.#background)
    }
    if (failure === null) {
      await this.#closeLogs().catch((error: unknown) => {
        failure = asError(error)
      })
    }
    if (failure !== this.#failure) await this.#persistUnjournaled()
    await forEachConcurrent(this.#logs.values(), CLOSE_CONCURRENCY, (log) => log.abandon())
    await Promise.allSettled(this.#removing.values())
    // Abandoning the logs rejected their waiters, so these cannot hang on a failed store.
    await this.#checkpointer.stop()
    await Promise.all(this.#background)
    await this.journal.close()
    await this.stopFile.close()
    if (failure !== null && failure !== this.#failure) {
      throw new OperatingError('broken', `Cannot close the log: ${failure.message}`, failure)
    }
    const clean = failure === null
    assert(!clean || this.arena.unflushedBytes === 0, 'A closed store has flushed everything')
  }
}
