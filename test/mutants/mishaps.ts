// Deliberate bugs that lose records or change rights in a restore, an adoption or a link. Each
// names the test that must fail with it. tested.test.ts checks that.
import { testedIn, type TestedMutant } from './archive.ts'

const restore = testedIn('services/restore/mishaps')
const links = (file: string): ReturnType<typeof testedIn> =>
  testedIn(`services/links/rules/${file}`)
const prefix = testedIn('log/archived-prefix')
const repaired = testedIn('replication/repaired-producers')
const truncation = testedIn('replication/damaged-truncation')
const ADOPTION = 'broker/history/adoption'
const RESTORE = 'services/restore/broker'
const STEWARD = 'services/links/broker/steward'

/** The mutants by name. */
export const MISHAP_MUTANTS: Readonly<Record<string, TestedMutant>> = {
  'lacking-store-not-counted': restore(
    'A broker that lacks a store',
    'tier/partition-tier',
    'const required = this.#storesRequired',
    'const required = Math.min(this.#storesRequired, this.#state.replicas.listed.length || 1)',
  ),
  'copy-takes-original-bucket': restore(
    'leaves the original',
    'broker/tier/bucket-claims',
    'await this.#checkReturn(store)',
    ';',
  ),
  'old-marker-deletes-topic': restore(
    'keeps a topic that its earlier life',
    'tier/bucket/removed-topics',
    'this.#deps.hasTopic?.(topicId) === true',
  ),
  'adoption-assumes-own-defaults': restore(
    'An adoption refuses',
    ADOPTION,
    'topicSettingsOf(other, former, theirs)',
    'settings.topic(theirs.configs)',
  ),
  'adoption-ignores-stores': restore(
    'An adoption refuses',
    ADOPTION,
    'primary !== (here.stores[0] ?? MAIN_STORE)',
  ),
  'adoption-reissues-schema-ids': restore(
    'An adoption refuses',
    ADOPTION,
    'isRegistryTopic(theirs)',
  ),
  'tail-waits-for-thaw': restore(
    'needs no thaw',
    'services/diskless/core/tails',
    '.shorten(null)',
    '.endAt(end)',
  ),
  'restore-forgets-defaults': restore(
    'keeps the former defaults',
    `${RESTORE}/metadata`,
    'lost.length === 0',
    'true',
  ),
  'restore-reuses-producer-ids': restore(
    'skips producer ids',
    `${RESTORE}/metadata`,
    'nextProducerId + skipped',
    'nextProducerId',
  ),
  'restore-ignores-lost-head': restore(
    'stops at a head',
    `${RESTORE}/lacking`,
    'lost[0] !== undefined',
  ),
  'restore-drops-unnamed-segments': restore(
    'keeps the segments of a head',
    `${RESTORE}/lacking`,
    'keepsId ? identity : []',
    '[]',
  ),
  'restore-compacts-by-own-defaults': restore(
    'downloads a topic that a former default',
    `${RESTORE}/restore`,
    'restoredSettings(image, own)',
    'own',
  ),
  'restore-rewinds-out-of-range': restore(
    'returns no group to a deleted offset',
    `${RESTORE}/plan`,
    'committed.offset < first',
  ),
  'restore-claims-before-reading': restore(
    'finds a segment that is',
    'services/restore/core/partition',
    '!isWhole && leftOut <= 0',
    'true',
  ),
  'restore-reuses-epochs': restore(
    'to a time names the records',
    `${RESTORE}/restore`,
    ') + EPOCHS_SKIPPED',
    ')',
  ),
  'restore-overlooks-old-copy': restore(
    'names the archives that a secondary',
    `${RESTORE}/report`,
    'generation < restoresOf(image)',
  ),
  'restore-forgets-spent-ids': restore(
    'keeps the ids of a deleted registry',
    `${RESTORE}/metadata`,
    'DISTRUST_PROPERTY, SPENT_IDS_PROPERTY]',
    'DISTRUST_PROPERTY]',
  ),
  'collector-drops-stranded': restore(
    'are set aside in the store',
    'services/diskless/broker/collection/sweeper',
    '!(await this.#saveStranded(round, restores))',
  ),
  'order-waits-for-primary': restore(
    'has the records of a leader',
    'services/diskless/broker/order-writer',
    'this.#heads.set(tier, head)',
    ';',
  ),
  'restart-forgets-direct-routes': testedIn('services/diskless/clients')(
    'a restarted broker gives',
    'services/diskless/broker/zones',
    'teller?.id !== member.peers.selfId',
    'true',
  ),
  'risk-of-stand-ins-is-silent': testedIn('services/diskless/clients')(
    'a broker warns of a producer',
    'services/diskless/broker/clients/route-order',
    'if (route.mayReturn) this.#warn(sender)',
    '',
  ),
  'order-blames-store-for-pause': testedIn('services/diskless/faults')(
    'a broker does not blame the store',
    'services/diskless/broker/pack-stores',
    '!isLate || this.#isClosed',
    'true',
  ),
  'order-repeats-without-claim': testedIn('services/diskless/faults')(
    'a broker that wakes after a restore',
    'services/diskless/broker/pack-stores',
    '!(await bucket.confirm())',
  ),
  'order-blames-store-without-claim': testedIn('services/diskless/faults')(
    'a broker that wakes after a restore',
    'services/diskless/broker/order-writer',
    'this.bucket.claimed && !this.#loop.isClosed',
    'true',
  ),
  'segments-go-before-their-start': testedIn('simulator/regressions')(
    'A follower that was full',
    'log/partition/log-front',
    'host.saveLogStart(identity, starts)',
    'host.saveLogStart(identity, starts).catch(() => undefined)',
  ),
  'log-start-outruns-ledger': testedIn('log/ballast')(
    'A log start waits',
    'log/partition/log-front',
    'await host.ledger.save()',
    'await host.ledger.save().catch(() => undefined)',
  ),
  'full-disk-forgets-doubt': testedIn('replication/transactions/stable-offset')(
    'A doubt that finds',
    'log/recovery/doubt-file',
    '? host.makingRoom(save)',
    '? undefined',
  ),
  'full-disk-forgets-doubt-of-repair': testedIn('log/ballast')(
    'a reset ends the wait of a doubt',
    'log/recovery/doubt-file',
    'host.retry(() => host.makingRoom(save), log)',
    'undefined',
  ),
  'failed-eviction-loses-seed': prefix(
    'keeps a committed transaction',
    'log/partition/log-front',
    'ledger.update(identity, { seed })',
    ';',
  ),
  'crashed-eviction-loses-seed': prefix(
    'keeps an open transaction',
    'log/truncation/truncation',
    'transactionSeedAt(log, base, [])',
    'null',
  ),
  'eviction-takes-rolled-for-sealed': testedIn('replication/transactions/archive')(
    'Broker %i keeps its producers',
    'log/partition/partition-log',
    'this.segments[open - 1]',
    'this.segments.at(-2)',
  ),
  'repair-forgets-archived-producers': testedIn('replication/damage-combinations')(
    'takes the archived producers',
    'log/repair/rebuild',
    'await this.#addArchived(derived)',
  ),
  'repair-leaves-later-trailers': repaired(
    'A restart keeps the producers that a follower has repaired',
    'log/repair/rebuild',
    'lacking.push(later)',
  ),
  'repair-leaves-sidecar': repaired(
    'A power cut right after a repair',
    'log/repair/rebuild',
    'log.roll()',
  ),
  'repair-leaves-holes-in-windows': repaired(
    'Retries stay known',
    'log/state/producer-entry',
    'const last = this.baseOffsetAt(this.count - 1)',
    'const last = this.baseOffsetAt(0)',
  ),
  'eviction-outruns-repair': repaired(
    'A follower evicts no segment',
    'log/partition/partition-log',
    'this.hidingSegment?.end ?? Infinity',
    'Infinity',
  ),
  'stop-ends-repair-without-archive': repaired(
    'A stop %i ms into a repair',
    'broker/partitions/replication',
    'tier?.isClosed === true',
  ),
  'truncation-reads-past-its-end': truncation(
    'truncates just before',
    'log/cache/segment-bytes',
    'memory.subarray(0, cached - from)',
    'memory',
  ),
  'truncation-waits-for-deleted-records': truncation(
    'truncates although the others',
    'replication/replica-log',
    'damage.from >= senderStart',
    'true',
  ),
  'truncation-drops-repairable-records': truncation(
    'keeps its shared records',
    'replication/replica-log',
    'damage.from < end',
    'false',
  ),
  'short-truncation-skips-purge-rule': truncation(
    'A follower that truncates before a missing tombstone',
    'replication/replica-log',
    'sender !== null && !mayContinue(this, sender, this.end)',
    'false',
  ),
  'recovery-seals-without-archived-producers': repaired(
    'The archived producers outlive',
    'log/recovery/open-partition',
    "if (seed === 'none' || seed === 'partial')",
    'if (false)',
  ),
  'evicted-frames-replace-trailer': repaired(
    'The archived producers outlive a first file',
    'log/recovery/open-partition',
    '=== local || log < local',
    '=== local',
  ),
  'reset-seed-taken-for-eviction': repaired(
    'A new replica that starts inside',
    'log/ledger/seeds',
    '=== MARKS.whole',
    '=== 0',
  ),
  'eviction-seed-taken-for-reset': repaired(
    'A lost trailer is noticed',
    'log/ledger/seeds',
    'from.left > 0',
  ),
  'doubtful-first-segment-is-silent': repaired(
    'A first segment that may have lost',
    'log/ledger/seeds',
    "? 'unknown'",
    "? 'whole'",
  ),
  'short-log-goes-on-without-producers': repaired(
    'A follower whose only segment',
    'replication/replica-log',
    'this.missesProducers && this.hasArchive',
    'false',
  ),
  'taken-name-takes-rename': testedIn('services/iceberg/identity')(
    'A rename passes over',
    'services/iceberg/core/rows/identity',
    '...byRename.map(confirmed)',
    '...[]',
  ),
  'repair-revives-foreign-producers': testedIn('replication/damage-combinations')(
    'does not take a batch for a retry',
    'log/state/producers',
    'this.forgotten = null',
    '',
  ),
  'stand-in-blames-trimmed-archive': testedIn('services/diskless/reads')(
    'a stand-in that has missed a deletion',
    'replication/read/partition-view',
    'from < (tier.manifest?.logStart ?? 0)',
  ),
  'full-leader-keeps-its-election': testedIn('simulator/regressions')(
    'A new leader whose truncation waits',
    'replication/epoch-monitor',
    'core.state.isBusy && !isLossy',
  ),
  'sole-replica-forgets-its-level': testedIn('simulator/regressions')(
    'A sole replica that loses power on its way',
    'replication/replica',
    'this.host.incomplete.lowerLevel(',
    'if (this.log.isShared) this.host.incomplete.lowerLevel(',
  ),
  'torn-log-opens-late': testedIn('simulator/regressions')(
    'A sole replica without journal frames',
    'broker/assembly/core',
    'await marks.openTorn(store)',
    ';',
  ),
  'torn-log-meets-fsync': testedIn('simulator/regressions')(
    'A sole replica opens if its topic gets fsync',
    'replication/incomplete',
    'this.#torn.has(partition.topicId)',
    'false',
  ),
  'restart-forgets-torn-log': testedIn('simulator/regressions')(
    'A torn log opens after a further',
    'broker/partitions/startup',
    'this.#unopenedTopics())',
    '[])',
  ),
  'fsync-overlooks-closed-log': testedIn('simulator/regressions')(
    'A torn log opens after a further',
    'broker/partitions/partitions',
    '(await this.replica(topic, index))',
    'undefined',
  ),
  'retention-starts-before-logs': testedIn('services/links/rewind-crash')(
    'A clock that is years ahead',
    'broker/partitions/maintenance',
    'await this.#openLog(',
    'void this.#openLog(',
  ),
  'retention-overlooks-waiting-log': testedIn('services/links/rewind-crash')(
    'A log whose rewind waits for space',
    'broker/partitions/maintenance',
    'isWaiting || this.#partitions.hasFailed',
    'this.#partitions.hasFailed',
  ),
  'late-log-counts-as-backfill': testedIn('simulator/late-logs')(
    'A clock that is years ahead',
    'log/retention/trusted-time',
    'isPartial || !isBackfill',
    '!isBackfill',
  ),
  'added-partition-replaces-records': restore(
    'are set aside for a partition',
    'tier/rewind/earlier-life',
    '!spansGap(archiveEnd(later))',
  ),
  'deleted-aside-returns': restore(
    'stay deleted once',
    `${RESTORE}/restore`,
    'await tails.markSaved()',
    ';',
  ),
  'copy-keeps-earlier-life': restore(
    'sets aside the records',
    'tier/secondary/copy-archive',
    'saveEarlier: () => saveEarlierLife(context, replica, primary),',
    '',
  ),
  'promotion-trusts-clock': links('promotion')(
    'A promotion loses nothing',
    `${STEWARD}/steward`,
    'this.#watcher?.finals.has(cut)',
    'true',
  ),
  'deny-stays-behind': links('rights')(
    'planAcls() gives no new right',
    'services/links/core/acls',
    'seen.push(acl)',
    ';',
  ),
  'wildcard-reaches-dead-jobs': links('rights')(
    'planAcls() gives no new right',
    'services/links/core/acls',
    "!acl.resourceName.startsWith(guard ?? '')",
  ),
  'saved-records-escape-denies': links('rights')(
    'Saved records stay',
    `${STEWARD}/asides`,
    "await alterAcls(deps, 'createAcls', guards)",
    '',
  ),
  'drill-trusts-old-notes': links('rights')(
    'A second drill',
    `${STEWARD}/handover`,
    'inheritance.isAway && hasComeHome',
  ),
  'revocation-stays-behind': links('revocation')(
    'Revocations follow',
    `${STEWARD}/watcher`,
    'await followRevocations(deps, link, refusals, all)',
    ';',
  ),
  'links-echo-acls': links('revocation')(
    'Links in both directions',
    `${STEWARD}/watcher`,
    'new Set(refusals?.echoes)',
    'new Set()',
  ),
  'cut-outruns-acls': links('revocation')(
    'The cut is not newer',
    `${STEWARD}/watcher`,
    '!deepEqual(mark, this.#acls.mark)',
  ),
  'shared-table-follows-backup': links('backup')(
    'A shared table stops',
    'services/links/broker/share/inflow',
    '!agrees(this.#last, batches[0] ?? last, true)',
  ),
}
