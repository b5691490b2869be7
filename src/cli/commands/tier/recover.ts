// `tier recover` rebuilds manifests from the segments in a bucket. It repairs manifests that are
// missing, corrupt or rolled back to an older version.
import { Command } from 'commander'
import { OperatingError } from '../../../base/errors.ts'
import { isLockedTopic } from '../../../cluster/decide/keeping.ts'
import { holdRefusal } from '../../../cluster/holds.ts'
import { ClusterImage, NO_CONFIGS } from '../../../cluster/image.ts'
import { rewindsOf } from '../../../cluster/rewinds.ts'
import { newestMoment, type Moment } from '../../../services/restore/core/moments.ts'
import type { SegmentEntry } from '../../../tier/manifest/entry.ts'
import { periodsOf } from '../../../tier/repair/distrust.ts'
import { rangeText } from '../../../tier/repair/skip.ts'
import { ManifestRecovery, type RecoveryPlan } from '../../../tier/repair/recover.ts'
import { archiveBase, archiveEnd } from '../../../tier/manifest/manifest.ts'
import { runAllInOrder } from '../../../tier/failure-backoff.ts'
import type { Io } from '../../io.ts'
import { printRows, printStatus, startProgress, type Row } from '../../output.ts'
import type { Services } from '../../services.ts'
import {
  KEY_FILE_OPTION,
  OfflineParts,
  ownersOf,
  readArchiveOwner,
  withTier,
  type StoreFlags,
  newestImage,
} from './archives.ts'

interface RecoverFlags extends StoreFlags {
  readonly dryRun?: true
  readonly skipLost?: true
  readonly ignoreHolds?: true
}

/** The bucket's newest records of the cluster. */
interface Known {
  readonly image: ClusterImage
  readonly moment: Moment | null
}

/** The `tier recover` command. */
export function recoverCommand(io: Io, services: NonNullable<Services['tier']>): Command {
  return new Command('recover')
    .description('rebuild outdated, missing or damaged manifests; safe while a broker runs')
    .argument('[topic]')
    .requiredOption('--store <url>', 'file:///dir, s3://bucket/prefix, gs://… or az://…')
    .option(...KEY_FILE_OPTION)
    .option('--dry-run', 'show the recoverable segments without changing anything')
    .option('--skip-lost', 'accept offsets that are in no segment, and unfinished compactions')
    .option('--ignore-holds', 'give up records of a topic under a hold')
    .option('--json', 'print JSON')
    .action(async (topic: string | undefined, flags: RecoverFlags) => {
      await withTier(services, flags, async (tools) => {
        const { generation } = await readArchiveOwner(tools.store)
        const recoveries = new ManifestRecovery(tools, generation)
        const progress = startProgress(io, 'read', 'segments')
        let segments = 0
        let bytes = 0
        const found: RecoveryPlan[] = []
        const offline = new OfflineParts(io)
        const onSegment = ({ objectBytes }: SegmentEntry): void =>
          progress.show(++segments, (bytes += objectBytes))
        const image = (await newestImage(tools)) ?? ClusterImage.empty()
        for (const owner of await ownersOf(tools, topic)) {
          const facts = {
            rewinds: rewindsOf(image, owner.topicId, owner.partition),
            distrusted: periodsOf(image),
            usesPages: isLocked(image, owner),
          }
          const recovery = await recoveries
            .plan(owner, onSegment, facts)
            .catch((error: unknown) => offline.pass(owner, error))
          if (recovery !== null) found.push(recovery)
        }
        progress.clear()
        const json = flags.json === true
        await printRows(io, found.map(toRow), {
          json,
          empty: `every ${offline.count > 0 ? 'other ' : ''}manifest is intact`,
        })
        const known = { image, moment: await newestMoment(tools, generation) }
        const risks = risksOf(found, known).join('; ')
        if (risks !== '' && flags.dryRun !== true && flags.skipLost !== true) {
          throw new OperatingError(
            'refused',
            `Nothing was changed: ${risks}; restore the missing objects, or use --skip-lost to ` +
              'accept that',
          )
        }
        if (risks !== '') await io.err.write(`warning: ${risks}\n`)
        for (const text of found.flatMap((plan) => startRisk(plan, known, 'possible')))
          await io.err.write(`warning: ${text}\n`)
        if (flags.dryRun !== true && flags.ignoreHolds !== true) checkHolds(found, known)
        if (flags.dryRun === true || found.length === 0) {
          offline.check('not examined')
          return
        }
        const { clock } = tools
        await runAllInOrder(found.map((plan) => () => recoveries.write(plan, clock.wallMs())))
        await printStatus(io, json, 'recovered')
        offline.check('not examined')
      })
    })
}

const isLocked = (image: ClusterImage, { topicId }: RecoveryPlan['owner']): boolean =>
  isLockedTopic(image.topicById(topicId)?.configs ?? NO_CONFIGS)

/**
 * Describes a later start, which leaders then take, if its loss has this `certainty`. Only a moment
 * tells a lost first segment from an expired one. An attacker may forge that of a locked topic.
 */
function startRisk(
  { owner, entries, logStart, lost }: RecoveryPlan,
  { image, moment }: Known,
  certainty: 'likely' | 'possible',
): string[] {
  const start = Math.min(entries[0]?.base ?? logStart, lost[0]?.from ?? Infinity)
  const positions = moment?.topics.find(({ id }) => id === owner.topicId)?.positions
  const reached = isLocked(image, owner) ? 0 : positions?.[owner.partition]?.start
  if (start <= Math.max(logStart, reached ?? 0)) return []
  if (certainty !== (reached === undefined ? 'possible' : 'likely')) return []
  return [
    `${owner.topicName}-${owner.partition} has no segment before offset ${start}, so brokers ` +
      'delete any earlier records that they still have',
  ]
}

/** Throws if a plan gives up records of a held topic. Brokers then delete what is left of them. */
function checkHolds(plans: readonly RecoveryPlan[], known: Known): void {
  const { image } = known
  for (const plan of plans) {
    const topic = image.topicById(plan.owner.topicId)
    const refusal = topic && holdRefusal(image, topic)
    const risks = [...risksOf([plan], known), ...startRisk(plan, known, 'possible')]
    if (!refusal || risks.length === 0) continue
    const remedy = 'Copy its objects and its readable records, and then pass --ignore-holds'
    throw new OperatingError('refused', `Nothing was changed: ${refusal.message} ${remedy}`)
  }
}

/** Describes everything that `--skip-lost` would accept. */
function risksOf(plans: readonly RecoveryPlan[], known: Known): string[] {
  const gaps = plans.flatMap(({ lost }) => lost).map(rangeText)
  const names = plans.flatMap(({ owner, mayBeUnfinished }) =>
    mayBeUnfinished ? [`${owner.topicName}-${owner.partition}`] : [],
  )
  const risks = gaps.length > 0 ? [`no segment has offsets ${gaps.join(' and ')}`] : []
  risks.push(...plans.flatMap((plan) => startRisk(plan, known, 'likely')))
  const doubts = plans.flatMap(({ doubtful }) => doubtful).map(rangeText)
  if (doubts.length > 0)
    risks.push(`a rewind or a restore may have taken back offsets ${doubts.join(' and ')}`)
  if (names.length > 0) {
    risks.push(
      `the newest compacted version of ${names.join(' and ')} may be unfinished, and can lack ` +
        'keys or show aborted records until a broker that has the partition replaces it',
    )
  }
  return risks
}

const toRow = ({ owner, before, entries, adopted, lost }: RecoveryPlan): Row => ({
  topic: owner.topicName,
  partition: owner.partition,
  'named from': before === null ? null : archiveBase(before),
  'there from': entries[0]?.base ?? null,
  'named to': before === null ? null : archiveEnd(before),
  'there to': entries.at(-1)?.end ?? null,
  'segments found': adopted.length,
  lost: lost.map(rangeText),
})
