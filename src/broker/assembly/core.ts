// Opens the services that all others need, up to the recovered partitions. The broker is not
// registered yet, so no client or follower sees it.
//
//   lock the directory ▶ catch up with the metadata ▶ recover the log ▶ partitions
import { HISTORY_LEVEL, hasLevel } from '../../cluster/decide/features.ts'
import { icebergMark } from '../../cluster/iceberg-rules.ts'
import { imageDelta, type ImageDelta } from '../../cluster/image-delta.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { ClusterMember } from '../../cluster/member/cluster-member.ts'
import { newClusterId } from '../../cluster/member/discovery.ts'
import type { Settings } from '../../config/settings.ts'
import { lazy } from '../../flow/lazy.ts'
import type { Supervisor } from '../../flow/supervisor.ts'
import { LogStore } from '../../log/store/log-store.ts'
import { Prevalidator } from '../append/prevalidator.ts'
import type { BrokerAudit } from '../audit/broker-audit.ts'
import { logStoreOptions } from '../components.ts'
import { DataDirectory } from '../data-directory.ts'
import { hasPeers, memberOptions } from '../member-options.ts'
import { warnInvalidSettings } from '../metadata/config-view.ts'
import { FeatureGates } from '../metadata/feature-gates.ts'
import type { BrokerOptions, BrokerPorts } from '../options.ts'
import { FreshPartitions } from '../partitions/fresh-partitions.ts'
import { Partitions } from '../partitions/partitions.ts'
import { RestartMarks, removeOrphans } from '../partitions/startup.ts'
import { openingSettings } from '../partitions/topic-rules.ts'
import { Policies } from '../policies/policies.ts'
import { sharedFileChecks } from '../scrub/shared-files.ts'
import type { Tiering } from '../tier/tiering.ts'
import type { Services } from './services.ts'

const auditCode = lazy(() => import('../audit/broker-audit.ts'))
const tierCode = lazy(() => import('../tier/tiering.ts'))

/** A broker that has opened nothing yet. */
export interface Boot {
  readonly ports: BrokerPorts
  readonly options: BrokerOptions
  readonly supervisor: Supervisor
  readonly services: Services
  /** Receives the member before it waits for the cluster. */
  onMember(member: ClusterMember): void
}

/** The parts of a broker on which its other services build. */
export interface Core extends Omit<Boot, 'onMember'> {
  readonly settings: Settings
  readonly directory: DataDirectory
  readonly member: ClusterMember
  readonly gates: FeatureGates
  readonly partitions: Partitions
  readonly policies: Policies
  /** Null without an object store. */
  readonly tiering: Tiering | null
  /** Null if the audit log is off. */
  readonly audit: BrokerAudit | null
  readonly fileChecks: ReturnType<typeof sharedFileChecks>
}

/** Resolves once the log is recovered. Waits for as long as the cluster has no quorum. */
export async function openCore(boot: Boot): Promise<Core> {
  const { options, services, supervisor } = boot
  const { settings } = options
  const { crypto, compression, telemetry } = boot.ports
  const directory = await DataDirectory.open(boot.ports.disk, {
    nodeId: settings.broker.nodeId,
    clusterId: settings.broker.clusterId,
    newClusterId: () => newClusterId(crypto),
    isJoining: hasPeers(settings.broker),
    encryption: boot.ports.diskEncryption,
  })
  // A start that ends before log recovery leaves the last shutdown as clean as it was.
  let unlock: (isClean: boolean) => Promise<void> = () => directory.closeUnused()
  services.add({ close: (isClean) => unlock(isClean) })
  const ports = { ...boot.ports, disk: directory.disk }

  const audit = settings.read.boolean('audit.log.enable')
    ? services.add(await (await auditCode()).openAudit(ports, settings))
    : null
  const { member, fresh } = await openMember({ ...boot, ports }, directory)

  // Recovery deletes what this image lacks, so it must have caught up and must not change.
  const image = member.image()
  applyBrokerSettings(settings, image)
  const marks = new RestartMarks(ports.disk, { settings, telemetry, image })
  const recovery: Recovery = { directory, member, marks, frozen: image }
  unlock = () => directory.close(false)
  const store = services.add(await recoverLog({ ...boot, ports }, recovery))
  unlock = (isClean) => directory.close(isClean, store.stopFile.exists)
  await directory.recordProofs()
  const followLevel = (): void => {
    if (directory.member === null && hasLevel(member.image(), HISTORY_LEVEL))
      supervisor.watch('record the level', directory.recordLevel())
  }
  services.add({ start: followLevel, onMetadata: followLevel })

  const policies = new Policies()
  const stores = (await ports.openStores?.()) ?? []
  const tiering =
    stores.length === 0
      ? null
      : await (
          await tierCode()
        ).Tiering.open({ ...ports, stores, member, policies }, settings, directory, supervisor)
  // The tier closes before the partitions. A start may also fail before they exist.
  let closing: Promise<void> | undefined
  const tierEnd = services.add({ close: (isClean) => (closing ??= tiering?.close(isClean)) })

  const startup = { store, settings, telemetry, image }
  await removeOrphans(startup)
  await marks.openTorn(store)
  await marks.save(store.damage)
  for (const path of directory.repaired) store.damage.restored(path)
  const { incomplete } = marks
  const partitions = new Partitions({
    ...startup,
    supervisor,
    tier: tiering?.tier ?? null,
    policies,
    tools: { crypto, compression },
    incomplete,
    fresh,
    member,
  })
  if (ports.validation !== undefined) {
    partitions.admission.prevalidator = new Prevalidator(ports.validation, ports, ports.clock)
  }
  services.add(partitions)
  services.add(tierEnd)
  recovery.frozen = null

  const follow = (delta: ImageDelta): void => {
    for (const { id } of delta.removedTopics) {
      const hadTables = delta.before.property(icebergMark(id)) !== undefined
      tiering?.removals.add(id, hadTables || partitions.wasTiered(delta.before, id))
    }
    if (delta.brokerConfigs) applyBrokerSettings(settings, delta.image)
    partitions.apply(delta)
    services.onMetadata(delta)
  }
  follow(imageDelta(image, member.image()))
  member.subscribe(follow)
  warnInvalidSettings(member.image(), settings, telemetry)
  const fileChecks = sharedFileChecks({ store, member, directory, incomplete })
  const gates = new FeatureGates(member, settings)
  const opened = { directory, member, gates, partitions, policies, tiering, audit, fileChecks }
  return { ...boot, ports, settings, ...opened }
}

async function openMember(
  { ports, options, services, onMember }: Boot,
  directory: DataDirectory,
): Promise<{ readonly member: ClusterMember; readonly fresh: FreshPartitions }> {
  const onFailure = (error: Error): void => services.fail(error)
  const member = new ClusterMember(
    { ...ports, network: ports.internalNetwork ?? ports.network },
    memberOptions({ ...options, onFailure }, directory, ports.crypto),
  )
  onMember(services.add(member))
  const { incarnation } = member
  const fresh = new FreshPartitions({ id: options.settings.broker.nodeId, incarnation })
  member.subscribe((delta, isSnapshot) => fresh.apply(delta, isSnapshot))
  options.signal?.throwIfAborted()
  await member.open()
  return { member, fresh }
}

interface Recovery {
  readonly directory: DataDirectory
  readonly member: ClusterMember
  readonly marks: RestartMarks
  /** The image that logs open with until the partitions follow the metadata. Then null. */
  frozen: ClusterImage | null
}

async function recoverLog(
  { ports, options, services }: Boot,
  recovery: Recovery,
): Promise<LogStore> {
  const { directory, member, marks } = recovery
  await marks.load({
    bootId: options.bootId ?? null,
    diskId: member.diskId,
    isLogRebuilt: member.isLogRebuilt,
    wasClean: directory.wasClean,
    incarnation: member.incarnation,
  })
  const { disk, clock, crypto, telemetry } = ports
  return LogStore.open(
    { disk, clock, crypto, telemetry },
    logStoreOptions(options),
    {
      clean: directory.wasClean,
      hasProofs: directory.hasProofs,
      isSameBoot: marks.isSameBoot,
      onLoss: (loss) => marks.onLoss(loss),
      hasStopFile: directory.hasStopFile,
      onStopFile: (isNeeded) => directory.recordStopFile(isNeeded),
      settingsOf: ({ topicId, index }) => {
        const { frozen } = recovery
        const image = frozen ?? member.image()
        const found = Partitions.logSettingsOf(image, options.settings, topicId, index)
        const mayBeTorn = frozen !== null && marks.mayBeTorn({ topicId, index })
        return found && openingSettings(found, mayBeTorn)
      },
      topicName: (topicId) => member.image().topicById(topicId)?.name ?? topicId,
    },
    (error) => services.fail(error),
  )
}

function applyBrokerSettings(settings: Settings, image: ClusterImage): void {
  settings.setDynamic({
    own: image.brokerConfigs(String(settings.broker.nodeId)),
    shared: image.brokerConfigs(''),
  })
}
