// Bugs in the fence, the commit and the operators of processors, each with the check that finds it.
import { testedIn, type TestedMutant } from './archive.ts'
import type { Mutant } from './load.ts'

const edit = (file: string, find: string, replace: string): Mutant => [
  { file: `src/process/${file}.ts`, find, replace },
]
const inLog = (find: string, replace: string): Mutant => edit('runtime/changelog', find, replace)

/** Found by a scenario of test/process/exactness.test.ts. */
export const COMMIT_MUTANTS = [
  ['the fence has no condition', 'pause', inLog(', expected: this.#counter', '')],
  ['the counter does not rise', 'pause', inLog('const counter = ', 'const counter = 1 ?? ')],
  [
    'a takeover keeps the counter',
    'doubt',
    inLog('const counter = ', 'const counter = (offsets.length === 0 && this.#counter) || '),
  ],
  [
    'a failed commit counts as done',
    'doubt',
    inLog('.catch(amend)', '.catch((e) => (e.cause ? 1 : amend(e)))'),
  ],
  [
    'a commit lacks the state',
    'doubt',
    inLog('const entry of entries)', 'const entry of entries.slice(-1))'),
  ],
  ['a commit lacks the positions', 'doubt', inLog('[name] = [offset,', '[name] = [0,')],
  ['time passes unknown partitions', 'growth', inLog('isFirst || hasClocks', 'isFirst')],
  ['any local copy is trusted', 'rewind', inLog('!descends(checkpoint(), tenure)', 'false')],
] as const

/** Found by the comparison with the model. */
export const MODEL_MUTANTS = [
  ['the fastest task sets the time', edit('core/time/time', 'other < lowest', 'other > lowest')],
  ['time overtakes records', edit('core/task', 'if (!this.isLooping)\n', 'if (true)\n')],
  ['the cache drops uncommitted state', edit('core/state', 'this.#sealed = this.#changed', '')],
  ['a page misses new timers', edit('core/time/timeline', 'state.uncommittedKeys()', '[]')],
  [
    'a join does not wait for its table',
    edit('core/time/gate', 'this.#arrivals.some(lacks)', 'false'),
  ],
  ['a join does not wait for a stream', edit('core/time/gate', '(isTable || isNear)', 'isTable')],
  ['time overtakes held records', edit('core/time/gate', 'this.backlog === 0', 'true')],
  ['offsets overtake a stateful step', edit('core/time/clocks', '      owner = undefined\n', '')],
  [
    'all steps share a position in a table',
    edit('core/plan', 'one.isTable || rowSides', 'rowSides'),
  ],
  ['a joined total ignores time', edit('core/task', 'orders.length > 0', 'false')],
  [
    'a total keeps the old value',
    edit('operators/rows', 'old !== null && total !== null', 'false'),
  ],
  ['a row stays in its old group', edit('operators/rows', '!kept.has(String(place))', 'false')],
  ['an old answer wins', edit('operators/row-join', 'row[0] !== version', 'false')],
  ['a changed row tells nobody', edit('operators/row-join', 'if (count > 0)', 'if (false)')],
] as const

/** Found by test/process/releases.test.ts. */
export const RELEASE_MUTANTS = [
  [
    'a program meets unfinished records',
    edit('runtime/control/handover', '  if (step) {', '  if (false) {'),
  ],
  ['the last workers do not drain', edit('runtime/worker', 'await this.#drain()', '')],
] as const

const foundIn =
  (entry: string) =>
  (name: string, file: string, find: string, replace?: string): TestedMutant =>
    testedIn(`process/${entry}`)(name, `process/${file}`, find, replace)
const books = foundIn('bookkeeping')
const changes = foundIn('changes')
const losses = foundIn('losses')
const tables = foundIn('tables')
const LOG = 'runtime/changelog'
const MEMBER = 'runtime/control/member'
const SUCCESSION = 'runtime/control/succession'

/** Each names the test that must fail with it. test/process/mutants.test.ts checks that. */
export const RULE_MUTANTS: Readonly<Record<string, TestedMutant>> = {
  'entry-names-owner-of-records': books(
    'stay with their program',
    MEMBER,
    'stored && (other !== undefined ||',
    'stored && (false ||',
  ),
  'changed-offset-hides-records': books(
    'are found after a change',
    'runtime/control/handover',
    'note ? found?.offset : undefined',
    'found?.offset',
  ),
  'expired-offset-invents-records': books(
    'are not invented',
    'runtime/control/handover',
    'steps.delete(record.key())',
    'void 0',
  ),
  'any-program-follows-lost-table': books(
    'only the last program',
    MEMBER,
    'other !== undefined && !stored',
  ),
  'position-holds-in-any-cluster': books(
    'a position holds only',
    LOG,
    'originalId !== found.originalId',
  ),
  'reset-holds-only-at-home': books(
    "a reset's position",
    'runtime/layout',
    'starts[`${originalId} ${partition}`] ??',
    '',
  ),
  'new-mirror-is-read-again': books(
    'gives a stream no record twice',
    LOG,
    'one?.[4] === originalId',
  ),
  'new-mirror-keeps-table-position': books(
    'gives a table all rows',
    LOG,
    'reader ? undefined : stored',
    'stored',
  ),
  'zero-id-names-one-topic': books('is another topic', LOG, 'HAS_ID.test(originalId)', 'true'),
  'replaced-input-is-silent': books(
    'gives a stream no record twice',
    LOG,
    'stored)) return Infinity',
    'stored) && reader) return Infinity',
  ),
  'unfinished-mirror-asks-for-reset': books(
    'lets a stream wait',
    'runtime/feed',
    'readOnly && offset >= start',
  ),
  'former-input-is-read-again': books('a position holds only', LOG, 'last[4] !== originalId'),
  'new-partition-expires-unread': losses(
    'a new partition',
    'runtime/layout',
    'partition >= Number(starts[name])',
  ),
  'truncation-is-silent': books('%s warns once', LOG, 'at >= known && end < offset'),
  'step-ignores-own-results': books(
    'follows its records',
    'runtime/runner',
    'written.includes(feed.topic)',
  ),
  'batches-weigh-nothing': books(
    'outputs that take turns',
    'runtime/outbox',
    'schemas[partition] !== target.registry',
  ),
  'table-is-read-again': changes('refuses with', SUCCESSION, 'repeated && shapes.has(step.name)'),
  'mapped-rows-stay-in-silence': changes(
    'warns of a table that keeps',
    SUCCESSION,
    'isTable && hasRows',
  ),
  'removed-filter-is-silent': changes(
    'warns that a removed',
    SUCCESSION,
    '[graph, stored?.steps',
    '[stored?.steps',
  ),
  'step-returns-in-silence': changes('warns of a returning step', SUCCESSION, '!isRefilled(step)'),
  'siblings-pass-as-a-value': losses(
    'siblings are not read',
    'operators/topics',
    'stored.headers.some(hasSiblings)',
  ),
  'lost-output-comes-back-empty': losses('a deleted output table', LOG, 'last === writer'),
  'lost-state-starts-anew': losses('%s repeats nothing', LOG, 'isOwn && ', ''),
  'changelog-from-before-reset-is-used': books(
    'the mirror of a changelog',
    LOG,
    'isOwn && ',
    '(isOwn || this.#commits > 0) && ',
  ),
  'any-policy-keeps-state': losses(
    'a changelog that retention',
    'runtime/layout',
    "settings['cleanup.policy'] === 'compact'",
    'true',
  ),
  'old-result-fails-its-commit': losses(
    'a result that is too old',
    'runtime/outbox',
    'record.timestamp < Date.now() - topic.ageMsMax * AGE_SHARE',
  ),
  'reset-repeats-in-silence': losses(
    'a reset names an input that has the',
    'admin',
    'isOutput && hasRecords',
  ),
  'reset-forgets-in-silence': losses(
    'a reset names an input that has lost',
    'admin',
    'start > 0 && offset <= start',
  ),
  'row-changes-are-sorted-by-time': tables(
    "takes a row's changes",
    'core/time/order',
    'Number(read(item, id))',
    '0',
  ),
  'early-record-finds-no-row': tables(
    'has a row for a record',
    'operators/table-join',
    'low === 0 && early',
  ),
  'windows-are-added-in-silence': tables(
    'tells at the start',
    'operators/rows',
    'feeders.some((one) => timing ?? isWindowTotal(one))',
  ),
  'null-is-mapped-to-a-row': tables(
    'mapRows() writes',
    'stream',
    'item.isDeletion ? item.withValue(null)',
    'item.isDeletion ? item',
  ),
}
