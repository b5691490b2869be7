// Deliberate bugs in the cut of a restore. The drills of test/simulator/restore must find each.
// The simulator lane checks that.
import type { Edit, Mutant } from './load.ts'

const edit = (file: string, find: string, replace: string): Edit => ({
  file: `src/${file}.ts`,
  find,
  replace,
})

/** The restore mutants by name. */
export const RESTORE_MUTANTS: Readonly<Record<string, Mutant>> = {
  'restore-to-own-ends': [
    edit(
      'services/restore/broker/plan',
      'cut === null ? Infinity : (position?.end ?? 0)',
      'Infinity',
    ),
  ],
  'restore-newest-groups': [
    edit('services/restore/broker/plan', 'cut && hasTransactions ?', 'true ? null : true ?'),
  ],
  'restore-newest-queues': [
    edit(
      'services/restore/broker/plan',
      'queueStates(sources, safe)',
      'queueStates(sources, null)',
    ),
  ],
  'restore-without-gap': [
    edit(
      'services/restore/broker/restore',
      'await beginEmpty(ports, { topicId, index }, gaps)',
      '0',
    ),
  ],
  'restore-after-compaction': [
    edit('services/restore/broker/moments/participant', 'limitOf(log)', 'Infinity'),
  ],
  'restore-without-retries': [edit('tier/store/layers', 'attemptsMax: 8', 'attemptsMax: 1')],
  'restore-cuts-twice': [edit('services/restore/core/partition', 'if (noted)', 'if (false)')],
  'restore-takes-over-twice': [edit('tier/bucket/claim', 'before.life === life', 'false')],
  'restore-keeps-stale-files': [
    edit('services/restore/broker/restore', "name === 'topics/' || names.includes(name)", 'true'),
  ],
  'restore-decides-again': [
    edit(
      'services/restore/broker/restore',
      'entry !== null && hasTakenOver(entry, owner, request)',
      'false',
    ),
  ],
  'listing-ends-at-empty-page': [
    edit(
      'tier/bucket/bulk-operations',
      'page.next !== null',
      'page.next !== null && page.objects.length > 0',
    ),
  ],
  'restore-trusts-listing': [
    edit('services/restore/core/moments', 'listed.sort(', 'listed.toSorted('),
  ],
  'restore-trusts-clock': [edit('services/restore/core/moments', 'checkedTimes(listed)', '[]')],
  'restore-ends-at-late-event': [
    edit('tier/rewind/shorten', "verdict === 'out'", "verdict !== 'kept'"),
  ],
  'restore-ends-at-damage': [
    edit(
      'services/diskless/core/tails',
      'const expanded = await',
      'if (losses.length > 0) break\nconst expanded = await',
    ),
  ],
  'restore-hides-lost-pack': [
    edit('services/diskless/core/tails', 'const loss of expanded.losses', 'const loss of []'),
  ],
  'restore-groups-ahead': [
    edit('services/restore/broker/plan', 'cut && hasTransactions ?', 'cut ?'),
  ],
}
