// Faults that once stood between the services, put back as deliberate bugs. Random seeds of
// test/simulator/product must find each. The simulator lane replays a seed that did, and
// searches again if a change of the product has given that seed another course.
import type { Fault, FeatureName, Manner } from '../simulator/product/plan.ts'
import { DIRECTED_MUTANTS } from './directed.ts'
import { ICEBERG_MUTANTS } from './iceberg.ts'
import type { Mutant } from './load.ts'
import { RESTORE_MUTANTS } from './restore.ts'

/** A bug, and a seed that has found it. */
export interface ProductMutant {
  readonly seed: number
  /** A search skips the seeds that lack one of these, because they cannot reach the bug. */
  readonly needs: readonly (FeatureName | Manner | Fault | 'restore')[]
  readonly edits: Mutant
}

const edit = (file: string, find: string, replace: string): Mutant => [
  { file: `${file}.ts`, find, replace },
]
const known = (...names: string[]): Mutant =>
  names.flatMap((name) => DIRECTED_MUTANTS[name]?.edits ?? RESTORE_MUTANTS[name] ?? [])
const bug = (seed: number, needs: ProductMutant['needs'], edits: Mutant): ProductMutant => ({
  seed,
  needs,
  edits,
})

/** The mutants by name. */
export const PRODUCT_MUTANTS: Readonly<Record<string, ProductMutant>> = {
  'restore-tears-transactions': bug(12, ['transactions', 'restore'], known('restore-to-own-ends')),
  'fencing-token-repeats': bug(7, ['pipeline', 'restore'], known('restore-without-gap')),
  'restore-strands-intake': bug(
    61,
    ['restore'],
    edit('src/broker/tier/intake-drains', 'topicId: present(topicId)', 'topicId'),
  ),
  'restore-keeps-lost-rows': bug(
    11,
    ['iceberg', 'restore'],
    edit('src/services/iceberg/broker/restore', 'await attempt(ports, topic, rollback)', '0'),
  ),
  'records-before-schemas': bug(
    1,
    ['schemas', 'restore'],
    edit('src/services/schemas/broker/barrier', 'registry.id === topicId || this.#isOpen', 'true'),
  ),
  'abort-swallows-next-write': bug(
    52,
    ['transactions', 'reuses after abort'],
    known('duplicate-of-ended-transaction'),
  ),
  'timeout-swallows-next-write': bug(
    8,
    ['transactions', 'reuses sequence'],
    known('duplicate-by-sequence-alone'),
  ),
  'commit-after-partial-abort': bug(
    8,
    ['transactions', 'aborts by hand'],
    [
      ...edit(
        'src/services/transactions/broker/marker-writer',
        '!(await this.#integrity.revoke([branch]))',
        'false',
      ),
      ...known('commit-unchecked'),
    ],
  ),
  'stalled-put-overwrites-newer': bug(
    9,
    ['keys', 'stalls request'],
    [
      ...edit('src/services/tables/routes/intake', 'isTimed ? acceptedMs : undefined', 'undefined'),
      ...edit('src/services/tables/routes/intake', 'leftMs > 0', 'false'),
    ],
  ),
  'intake-accepts-invalid-batch': bug(
    3,
    ['intake', 'breaks limits'],
    edit('edge/produce/broker-rules', '!validateBatch(', 'false && !validateBatch('),
  ),
  'update-drops-siblings': bug(
    5,
    ['keys'],
    edit('src/client/table/table', 'values.length < 2', 'true'),
  ),
  'bulk-load-half-written': bug(
    9,
    ['keys'],
    edit('src/services/tables/broker/writers/writes', 'divide(changes, room)', '[changes]'),
  ),
  'short-outage-discards-jobs': bug(
    2,
    ['queues'],
    edit('src/client/queue/work', '1000 * 2 ** deliveries', '0'),
  ),
  'bad-job-takes-others-along': bug(
    19,
    ['queues', 'crashes'],
    edit(
      'src/services/queues/core/window',
      'if (!mark.isJob) return this.#unlocked',
      'return this.#unlocked',
    ),
  ),
  'json-multiple-of-cents': bug(
    23,
    ['schemas'],
    edit(
      'src/services/schemas/core/json/validator',
      'isMultiple(digitsOf(unrounded(value, place)), step)',
      'Number.isInteger(value / (Number(step.digits) * 10 ** step.exponent))',
    ),
  ),
  'union-lossy-branch': bug(
    18,
    ['schemas'],
    edit(
      'src/services/schemas/core/codec/json-in',
      'attempt((branches[index] as Field).shape, candidate)',
      '[valueFromJson(branches[index].shape, candidate), 0]',
    ),
  ),
  'latest-schema-stale': bug(
    3,
    ['schemas'],
    edit(
      'src/services/schemas/broker/payloads/service',
      'isEncoded ? null : await latest.currentOrLast',
      'await latest.get',
    ),
  ),
  'renamed-field-name-reused': bug(
    3,
    ['schemas', 'iceberg'],
    edit(
      'src/services/iceberg/core/rows/evolve',
      'match(known, members, id)',
      'new Map(members.flatMap((m) => known.filter((f) => f.name === m.name).map((f) => [m, f])))',
    ),
  ),
  'column-changes-meaning': bug(
    3,
    ['schemas', 'iceberg'],
    edit(
      'src/services/iceberg/core/rows/evolve',
      'const { form, source } = fit ??',
      "if (!fit && columns.length > 0) throw new PayloadError('has another type')\n" +
        'const { form, source } = fit ??',
    ),
  ),
  'iceberg-no-deleted-entries': bug(
    3,
    ['iceberg'],
    ICEBERG_MUTANTS['no-deleted-entries']?.[1] ?? [],
  ),
  'iceberg-snapshot-gaps': bug(3, ['iceberg'], ICEBERG_MUTANTS['no-resting-place']?.[1] ?? []),
}
