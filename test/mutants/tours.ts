// Deliberate bugs in the rules of links on absence, replacement and ownership. The tours of
// test/simulator/tours must find each. The simulator lane checks that.
import type { Mutant } from './load.ts'

const bug = (file: string, find: string, replace: string): Mutant => [
  { file: `src/services/links/${file}.ts`, find, replace },
]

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
}
