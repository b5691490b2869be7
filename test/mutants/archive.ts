// Deliberate bugs in the time index, the scrubber, the keeper, the intake, the removal of archives
// and the restore after an attack. Each names the test that must fail with it.
// tested.test.ts checks that.
import type { Mutant } from './load.ts'

/** A bug, and the file and the start of the name of its test. */
export interface TestedMutant {
  readonly entry: string
  readonly name: string
  readonly edits: Mutant
}

/** Returns a maker of mutants that a file's tests find. `file` is relative to src/. */
export const testedIn =
  (entry: string) =>
  (name: string, file: string, find: string, replace = 'false'): TestedMutant => ({
    entry: `test/${entry}.test.ts`,
    name,
    edits: [{ file: `src/${file}.ts`, find, replace }],
  })
const search = testedIn('tier/times/span-search')
const indexer = testedIn('tier/times/indexer')
const scrubber = testedIn('tier/audit/scrubber')
const rescue = testedIn('services/restore/rescue')
const drain = testedIn('tier/intake/drain')
const damage = testedIn('tier/audit/known-damage')
const keeper = testedIn('tier/keeping/keeper')
const DAMAGE = 'tier/audit/known-damage'
const SCAN = 'tier/audit/content-scan'
const RESCUE = 'services/restore/broker/rescue/rescue'

/** The mutants by name. */
export const ARCHIVE_MUTANTS: Readonly<Record<string, TestedMutant>> = {
  'search-skips-unindexed-block': search(
    'does without a damaged index',
    'tier/times/span-search',
    'minTimestamp + blocks.timeAt(i) < query.fromMs',
    'true',
  ),
  'copy-omits-topics-in-silence': testedIn('services/restore/mishaps')(
    'The tools of a store name the topics',
    'services/restore/broker/lost-heads',
    '!holders.includes(own)',
  ),
  'drain-trusts-unconfirmed-append': drain(
    'searches the log after a start',
    'tier/intake/drain',
    'if (isCertain) this.#certain',
    'this.#certain',
  ),
  'drain-trusts-lost-response': drain(
    'searches for a batch in doubt',
    'tier/intake/drain',
    'isInDoubt(bytes)',
    'false',
  ),
  'backlog-forgets-retries': drain(
    'searches for a batch in doubt',
    'tier/intake/drain',
    '!isBacklog',
    'true',
  ),
  'removal-is-not-recorded': testedIn('tier/cluster')(
    'the archive of a deleted topic goes although its store is away',
    'cluster/decide/removals',
    'store === undefined',
    'true',
  ),
  'refusal-empties-index': indexer(
    'takes no refusal for an empty index',
    'tier/times/time-index',
    'isDamage(error)',
    'true',
  ),
  'move-outruns-index': indexer(
    'lets a move wait for its row',
    'tier/times/indexer',
    'this.#backlogOf(manifest).from',
    'Infinity',
  ),
  'index-keeps-unlisted-rows': indexer(
    '%s the row of a segment',
    'tier/times/indexer',
    'atMs < startMs - WAIT_MS',
  ),
  'scrubber-reads-offline-class': scrubber(
    'reads cold classes only with their own budget',
    SCAN,
    'this.#isOffline(row) ? null',
    'false ? null',
  ),
  'offline-counts-as-damage': scrubber(
    'goes on past a segment that turns out to be offline',
    SCAN,
    "finding?.fault !== 'offline'",
    'true',
  ),
  'offline-hides-change': scrubber(
    'reports the change of an offline segment',
    SCAN,
    "row.state !== 'changed' &&",
    '',
  ),
  'next-leader-forgets-damage': damage(
    'The next leader knows the damage',
    DAMAGE,
    'place.archive.owner.epoch === 0',
    'true',
  ),
  'move-counts-as-repair': damage('A move to a cold class', DAMAGE, ' && !isMoved', ''),
  'verdict-hides-damage': damage(
    'The cluster is degraded from the scrub',
    'tier/audit/scrubber',
    'isHarmful(finding)) archive.damage',
    'false) archive.damage',
  ),
  'stopped-archive-is-not-scrubbed': damage(
    'An archive that gets no more segments',
    'broker/tier/tiering',
    'Array.from(this.#served(partitions))',
    'Array.from(tieredPartitions(partitions))',
  ),
  'move-outruns-lacking-store': keeper(
    'wait for a listed store that the broker lacks',
    'tier/partition/work',
    'state.replicas.unknown.length > 0',
  ),
  'lock-ignores-earlier-segments': keeper(
    'last until retention deletes the segment',
    'tier/keeping/rules',
    'Math.min(reachedMs,',
    'Math.min(newestMs,',
  ),
  'returned-segment-stays-unlocked': keeper(
    'cover a segment that a user has put back',
    'tier/keeping/keeper',
    'pass?.redo(manifest, base, modifiedMs) === true',
  ),
  'locked-topic-takes-expired-records': testedIn('edge/cluster/promises')(
    'refuse a record that a locked topic would delete',
    'config/topic-values',
    "lockMode === 'none' ? Infinity",
    'true ? Infinity',
  ),
  'rescue-trusts-forgeries': rescue(
    'is not misled by a forged cluster.json',
    RESCUE,
    'versions, (one) => isTrusted(periods, one))',
    'versions, () => true)',
  ),
  'rescue-hides-loss': rescue(
    'names the offsets of a segment that had no lock',
    RESCUE,
    'plan?.lost ?? []',
    '[]',
  ),
  'rescue-takes-offline-for-lost': rescue(
    'calls no record lost that only needs a thaw',
    RESCUE,
    'offline.size > 0',
  ),
  'recovery-distrusts-copies': rescue(
    'lets a later recovery take the copies',
    'tier/repair/distrust',
    'originals.has(nameOf(one))',
  ),
  'read-misses-deleted-archive': testedIn('simulator/regressions')(
    'A read that outlasts its topic',
    'replication/read/partition-view',
    'this.log.closed && error instanceof OperatingError',
  ),
  'closed-log-hides-bug': testedIn('simulator/regressions')(
    'A bug is logged',
    'replication/read/partition-view',
    'this.log.closed && error instanceof OperatingError',
    'this.log.closed',
  ),
  'full-disk-keeps-memory-mode': testedIn('log/disk-full')(
    'a log that leaves memory mode',
    'log/partition/journal-join',
    'log.host.retry(() => log.persist(), log)',
    'log.persist()',
  ),
  'twin-fails-saved-log-start': testedIn('log/disk-full')(
    'a log start whose',
    'log/partition/log-start',
    '.catch(ignoreTransient)',
    ';',
  ),
  'sync-fails-renamed-log-start': testedIn('log/disk-full')(
    'a log start whose',
    'log/store/log-store',
    'log === undefined || !isTransient(error)',
    'true',
  ),
  'full-disk-splits-purge-offset': testedIn('log/disk-full')(
    'a reset that finds no room',
    'log/compaction/purge-offset',
    'this.#log.host.retry(() => this.#save(to), this.#log)',
    'this.#save(to)',
  ),
  'full-cache-spins': testedIn('log/disk-full')(
    'a cache that cannot be flushed',
    'log/store/backpressure',
    'ignoreTransient(error)',
    'throw error',
  ),
  'failed-checkpoint-spins': testedIn('log/disk-full')(
    'a checkpoint that fails',
    'log/journal/checkpointer',
    'this.#loop.failures === 0',
    'true',
  ),
  'reset-loses-purge-offset': testedIn('log/disk-full')(
    'a log that is emptied',
    'log/partition/partition-log',
    'if (isEmptied)',
    'if (false)',
  ),
  'late-seal-hides-transaction': testedIn('log/archived-prefix')(
    'finds a committed transaction',
    'log/truncation/spanning',
    'previous?.sealed === null',
    'false',
  ),
  'shortage-hides-transaction': testedIn('log/archived-prefix')(
    'keeps a committed transaction at its local start if a drop lacks',
    'log/truncation/spanning',
    'isTransient(error)',
    'false',
  ),
  'eviction-hides-transaction': testedIn('log/spanning')(
    'readSpanning() does not take an evicted segment',
    'log/truncation/spanning',
    'isClosed(error)',
    'false',
  ),
  'join-spins-on-truncation': testedIn('log/disk-full')(
    'a log that leaves memory mode waits',
    'log/partition/journal-join',
    'if (log.isTruncating) await sleep',
    'if (false) await sleep',
  ),
  'restore-without-hold': testedIn('services/restore/restore')(
    'A commit waits while a moment is recorded',
    'services/transactions/broker/coordinator',
    'commit ? this.gate.pass(decide) : decide()',
    'decide()',
  ),
}
