// Opens the log of a replica and deals with one that has lost data. The replica is marked as
// incomplete before its files change. It keeps as much as it can, and the others supply the rest:
//
//   open ──short or damaged──▶ keep the valid start of the log ──still damaged──▶ start empty
//
// A sole replica has no other source. It continues after an offset gap if records are simply gone,
// but gives up intact records behind the damage only if `recovery.accept.loss` allows that.
import { asError, isDamage } from '../../base/errors.ts'
import type { PartitionLog } from '../../log/partition/partition-log.ts'
import type { LogSettings, PartitionIdentity } from '../../log/store/log-host.ts'
import type { ReplicationDeps } from './replication.ts'
import { openingSettings } from './topic-rules.ts'

/** The replica whose log is opened. */
export interface OpeningReplica {
  readonly identity: PartitionIdentity
  readonly settings: LogSettings
  /** Whether no other broker is known to hold the log. */
  readonly isSole: boolean
}

/** Returns a log that is whole or marked as incomplete. Throws `corrupt` for a sole replica. */
export async function openLog(
  deps: ReplicationDeps,
  replica: OpeningReplica,
): Promise<PartitionLog> {
  const log = await openOrShorten(deps, replica)
  // Like an outvoted segment, an old copy looks intact. With consent, its repair keeps its batches.
  const isAccepted = replica.isSole && deps.settings.broker.acceptsRecoveryLoss
  const reason = 'The file is older than the last purge, and may have deleted keys'
  for (const segment of log.purgeOffset.staleSegments)
    log.reportDamage(segment, isAccepted ? 'recovery' : 'digest', reason)
  const { length: count, 0: first } = log.purgeOffset.uncheckedSegments
  if (first !== undefined)
    deps.telemetry.log('warn', 'a compacted segment cannot be checked', { path: first.path, count })
  return log
}

async function openOrShorten(
  { store, incomplete, telemetry, settings: broker }: ReplicationDeps,
  { identity, settings, isSole }: OpeningReplica,
): Promise<PartitionLog> {
  const open = (): Promise<PartitionLog | Error> =>
    store
      .open(identity, openingSettings(settings, incomplete.mayBeTorn(identity)))
      .catch((error: unknown) => {
        if (isDamage(error)) return asError(error)
        throw error
      })
  let log = await open()
  const { syncedEnd, lineage } = store.ledger.get(identity)
  if (log instanceof Error) {
    if (isSole && !broker.broker.acceptsRecoveryLoss) throw log
  } else if (log.nextOffset >= syncedEnd && !log.hasLostFiles) return log
  await incomplete.add([identity], isSole ? 'short' : 'lost')
  store.damage.dropped({ hasSource: !isSole })
  telemetry.log('error', 'a replica is incomplete', {
    topicId: identity.topicId,
    partition: identity.index,
    reason:
      log instanceof Error
        ? log.message
        : `its log ends at offset ${log.nextOffset}, but was synced up to ${syncedEnd}`,
  })
  await store.shorten(identity, { isSole })
  log = await open()
  if (log instanceof Error) {
    await store.remove(identity, { setsAside: true })
    log = await open()
    if (log instanceof Error) throw log
  }
  // The gap must lie beyond every offset that was assigned.
  if (isSole) {
    store.ledger.noteSynced(identity, syncedEnd)
    await store.ledger.save()
  } else {
    // Only a batch header vouches for a later epoch, and a wrong one could win a seal.
    await log.truncate(log.nextOffset, lineage.latestEpoch ?? -1)
  }
  return log
}
