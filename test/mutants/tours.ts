// Deliberate bugs in the rules of links on absence, replacement, ownership and meaning. The tours
// of test/simulator/tours must find each. The simulator lane checks that.
import type { Mutant } from './load.ts'

const bugIn = (path: string, find: string, replace: string): Mutant => [
  { file: `${path}.ts`, find, replace },
]

const bug = (file: string, find: string, replace: string): Mutant =>
  bugIn(`src/services/links/${file}`, find, replace)

/** The mutants by name. */
export const TOUR_MUTANTS: Readonly<Record<string, Mutant>> = {
  'link-trusts-cluster-id': bug(
    'broker/source/cluster',
    'if (proof !== null) await',
    'if (false) await',
  ),
  'link-mark-never-renewed': bug(
    'broker/marks',
    'const RENEWAL_MS = 60_000',
    'const RENEWAL_MS = 1e9',
  ),
  'link-deletes-stranded': bug('broker/steward/topics', ' || mayBeLastCopy(role)', ''),
  'reversal-saves-only-tail': bug(
    'broker/steward/rejoin',
    'const [from = 0, offset = 0] = isWhole',
    'const [from = 0, offset = 0] = false',
  ),
  'reversal-ignores-compaction': bug('core/rejoin', 'partitions.some(hasCancelled)', 'false'),
  'reversal-ignores-purges': bug('core/rejoin', 'partitions.some(missesDeletions)', 'false'),
  'reversal-copies-every-table': bug(
    'core/rejoin',
    'tailEnd !== null && cleanedTo >',
    'tailEnd !== null && 1e18 >',
  ),
  'own-setting-by-value': bug('core/followed', '...(role.own ?? []), ...differing', '...differing'),
  'own-setting-follows-back': bug(
    'core/followed',
    'const held = role.parting ?',
    'const held = false ?',
  ),
  'defaults-stay-stated': bug(
    'broker/steward/cutover',
    'await dropDefaults(deps, link, frozen)',
    '',
  ),
  'own-topic-changes-sides': bug('core/handover', 'isAway ? ownTopics : []', '[]'),
  'own-acl-follows-back': bug('core/handover', '[...theirs, ...narrowed', '[...narrowed'),
  'former-acls-stay': bug('broker/steward/handover', 'following.length > 0', 'false'),
  'revoked-acl-returns': bug('core/handover', '[...revoked, ...withdrawn]', 'withdrawn'),
  'deleted-topic-returns': bug('broker/orders', '(handover?.deleted ?? [])', '[]'),
  // INV-123
  'first-era-is-everything': bugIn(
    'src/services/schemas/ports/origins',
    'origins.eras.find((era) => endsAfter(era, partition, offset))',
    'origins.eras[0]',
  ),
  'eras-end-alike': bugIn(
    'src/services/schemas/ports/origins',
    '(ends[partition] ?? 0)',
    '(ends[0] ?? 0)',
  ),
  'move-forgets-eras': bugIn(
    'src/cluster/links/writers',
    'continued(eras, parting.nexts, clusterId)',
    '[{ clusterIds: [clusterId] }]',
  ),
  'saved-records-become-own': bugIn(
    'src/cluster/links/writers',
    '[{ clusterIds: clustersOf(eras) }]',
    '[]',
  ),
  'saved-table-mixes-writers': bug('broker/steward/asides', 'splits && eras.length > 1', 'false'),
  'mirrored-registry-unknown': bugIn(
    'src/cluster/links/writers',
    '...clustersOf(erasIn(image, SCHEMAS_TOPIC)), ',
    '',
  ),
  // INV-124
  'key-ignores-retry-id': bugIn(
    'edge/produce/exactly-once',
    'topic.retryId ?? topic.id',
    'topic.id',
  ),
  'epoch-names-producer': bugIn(
    'edge/produce/exactly-once',
    'producerId: deriveId(), producerEpoch',
    "producerId: deriveId('at', String(epoch)), producerEpoch",
  ),
  'retry-id-lost-on-way-home': bugIn(
    'src/cluster/links/retries',
    '(role?.sourceRetryId ?? role?.sourceId)',
    'role?.sourceId',
  ),
  'cut-receipt-counts': bugIn(
    'src/cluster/links/retries',
    'write.generation >= role.generation',
    'true',
  ),
  'receipts-stay-behind': bug('broker/steward/receipt-copier', 'receipts.filter(isFollowed)', '[]'),
  'committed-receipts-unread': bug(
    'broker/receipts',
    'written && base >= request.end &&',
    'written && base > request.end + 1 &&',
  ),
  'kept-transaction-commits-again': bugIn(
    'src/services/transactions/broker/http/receipts',
    'if (original !== digest) return null',
    'if (original === digest) return null',
  ),
}
