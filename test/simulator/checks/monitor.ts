// Checks the invariants that must hold at every moment. The monitor sees each log line and each
// metadata image of every broker.
import type { ClusterImage } from '../../../src/cluster/image.ts'
import { Violation } from '../../support/violation.ts'
import { formatLine } from '../cluster.ts'
import type { Atlas } from '../faults/atlas.ts'
import type { LogLine, Machine } from '../machine.ts'
import type { Run } from '../run.ts'

/** Text in a log line that reveals a bug, even if the broker has caught the exception. */
const BUG = /Assertion|TypeError|RangeError|ReferenceError|Cannot read prop|malformed/
/** Text in an error that names an injected fault as its cause. */
const INJECTED =
  /EIO|ENOSPC|is (too )?full|status (50\d|403)|connection reset|has not reached this store/
/** Text in an error about the damaged files of any broker. */
const DAMAGE = /damage|corrupt|checksum/i
const DECLARED_LOSS = 'acknowledged records may be lost'

/** Watches one run. */
export class Monitor {
  /** The names of the topics for which the operator has accepted a loss. */
  readonly acceptedLosses = new Set<string>()
  readonly #run: Run
  readonly #atlas: Atlas
  /** Values on which all brokers must agree. */
  readonly #facts = new Map<string, string>()

  constructor(run: Run, atlas: Atlas) {
    this.#run = run
    this.#atlas = atlas
  }

  /** Follows the metadata of a broker that has started. */
  onStarted({ broker: { member } }: Machine): void {
    this.#onImage(member.image())
    member.subscribe(({ image }) => this.#onImage(image))
  }

  onLog(line: LogLine): void {
    const { level, event, fields, host } = line
    if (host === 'sim') return
    if (level !== 'fatal') this.#run.count(`${level}: ${event}`)
    else
      this.#atlas.record(
        this.#run.cluster.machines.filter((one) => one.host === host),
        'memory',
      )
    if (event === DECLARED_LOSS) return this.#onLoss(line)
    if (event === 'controller elected') {
      this.#agree(`INV-01: the leader of term ${String(fields['term'])}`, fields['controllerId'])
    }
    if (level === 'info') return
    const text = formatLine(line)
    const isError = level === 'error' || level === 'fatal'
    if (BUG.test(text) || (isError && !this.#isExplained(line, text)))
      this.#violate(`INV-83: ${text}`)
  }

  /** Whether a fault explains an error. */
  #isExplained(line: LogLine, text: string): boolean {
    const { damagedHosts, cluster } = this.#run
    if (INJECTED.test(text) || this.#missesDeletedArchive(line)) return true
    if ('packErrors' in this.#run.counts && text.includes('.pack is damaged')) return true
    if (damagedHosts.has(line.host) || (damagedHosts.size > 0 && DAMAGE.test(text))) return true
    // Of two processes with one id, either may be the one that is refused.
    if (cluster.replaced.length > 0 && text.includes('is in use by the broker')) return true
    return cluster.replaced.some(({ host }) => host === line.host)
  }

  /** A leader that is cut off sees the archive of a deleted topic vanish before it learns why. */
  #missesDeletedArchive(line: LogLine): boolean {
    const { topics, image } = this.#run
    const text = formatLine(line)
    const deleted = topics.filter(
      ({ isDeleted, topicId }) => isDeleted && !image.topicById(topicId),
    )
    return line.event.includes('archive') && deleted.some(({ topicId }) => text.includes(topicId))
  }

  #onLoss({ fields }: LogLine): void {
    const run = this.#run
    const topic = run.topics.find(
      ({ name, topicId }) => fields['topic'] === name || fields['topicId'] === topicId,
    )
    if (topic === undefined || topic.isDeleted || topic.plan.mode === 'available') return
    if (topic.plan.isUnclean === true) {
      // The former leader may go on acknowledging records until the faults end.
      topic.isBeyondAtlas = true
      return run.count('unclean election')
    }
    const needsOperator = topic.ackAfter === 'fsync' && !this.acceptedLosses.has(topic.name)
    if (needsOperator || !topic.wasDamaged)
      this.#violate(`INV-20: ${topic.name} declared a loss without cause or consent`)
    // Within the atlas a leader may be unable to rule a loss out, but nothing may be missing.
    if (!topic.isBeyondAtlas) return
    run.history.invoke('broker', `${topic.name}-${String(fields['partition'])}`, {
      kind: 'declared-loss',
    })
  }

  #onImage(image: ClusterImage): void {
    const run = this.#run
    const partitions = image
      .topicNames()
      .map((name) =>
        [...(image.topicByName(name)?.partitions.values() ?? [])].map(
          ({ leader, leaderEpoch, copyset, unsettled }) => [
            name,
            leader,
            leaderEpoch,
            copyset,
            unsettled?.copyset,
          ],
        ),
      )
    const brokers = image.brokers().map(({ id, epoch, fenced }) => [id, epoch, fenced])
    this.#agree(`INV-05: the metadata at ${image.version}`, [
      image.epoch,
      partitions,
      brokers,
      image.state.nextProducerId,
    ])
    if (image.version <= run.image.version) return
    const before = run.image
    run.image = image
    image.forEachPartition((partition, { id, name, configs }) => {
      const previous = before.partition(id, partition.index)
      if (JSON.stringify(previous) === JSON.stringify(partition)) return
      const {
        index,
        leader,
        leaderBrokerEpoch,
        leaderEpoch,
        copyset,
        quorum,
        replicas,
        unsettled,
      } = partition
      run.note('partition', {
        name,
        index,
        leader,
        leaderEpoch,
        copyset,
        replicas,
        unsettled: unsettled?.copyset,
      })
      this.#agree(`INV-24: epoch ${leaderEpoch} of ${id}-${index}`, [
        leader,
        leaderBrokerEpoch,
        copyset.toSorted(),
      ])
      if (
        quorum.write + quorum.seal <= copyset.length &&
        configs.get('replication.mode') !== 'available'
      ) {
        this.#violate(`INV-26: the quorums of ${name}-${index} do not overlap`)
      }
      const { minInsync = 1 } = run.topics.find((topic) => topic.name === name)?.plan ?? {}
      if (quorum.write < Math.min(copyset.length, minInsync))
        this.#violate(`INV-26: the write quorum of ${name}-${index} is below min.insync.replicas`)
      run.notify('metadata')
    })
  }

  #agree(subject: string, value: unknown): void {
    const text = JSON.stringify(value)
    const known = this.#facts.get(subject) ?? text
    this.#facts.set(subject, known)
    if (known !== text) this.#violate(`${subject} is both ${known} and ${text}`)
  }

  #violate(message: string): void {
    this.#run.fail(new Violation(message))
  }
}
