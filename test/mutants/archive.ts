// Deliberate bugs in the time index, the scrubber, the intake, the removal of archives and the
// restore after an attack. Each names the test that must fail with it. tested.test.ts
// checks that.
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
}
