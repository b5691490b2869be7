// The fault atlas limits the faults that destroy data. Every write quorum has at least two
// replicas, so one replica of a topic may forget at a time. It must be whole before the next one
// forgets.
//
// A plan may exceed the atlas. The affected topics must then halt or declare their loss. The
// metadata quorum always keeps a majority of its disks.
import { holdersOf } from '../../../src/cluster/image.ts'
import type { Machine } from '../machine.ts'
import type { Run, Topic } from '../run.ts'

/** The `ack.after` levels that do not survive each kind of damage. */
const LOST_LEVELS = {
  memory: ['memory'],
  'page cache': ['memory', 'write'],
  disk: ['memory', 'write', 'fsync'],
}

/** The data that a fault destroys. */
export type Damage = keyof typeof LOST_LEVELS

/** Tracks the machines that may have forgotten acknowledged records. */
export class Atlas {
  readonly #run: Run
  readonly #damaged = new Map<Machine, Set<string>>()
  /** The Raft ids of the disks that were destroyed. */
  readonly #lostDisks = new Set<number>()

  constructor(run: Run) {
    this.#run = run
  }

  /** Records the damage and returns true, unless it would leave the atlas against the plan. */
  permit(machines: readonly Machine[], damage: Damage): boolean {
    this.#forgetHealed()
    const isExceeded = this.#exposed(damage).some((topic) => this.#forgetful(topic, machines) > 1)
    if (isExceeded && !this.#run.plan.exceedsAtlas) return false
    this.record(machines, damage)
    return true
  }

  /** Records damage that has happened. */
  record(machines: readonly Machine[], damage: Damage): void {
    for (const machine of machines) {
      this.#damaged.set(
        machine,
        new Set([...(this.#damaged.get(machine) ?? []), ...LOST_LEVELS[damage]]),
      )
    }
    for (const topic of this.#exposed(damage)) {
      topic.wasDamaged = true
      if (topic.isBeyondAtlas || this.#forgetful(topic, []) < 2) continue
      topic.isBeyondAtlas = true
      this.#run.note('beyond the atlas', { topic: topic.name })
    }
  }

  /** Like `permit` for whole disks. At most one may belong to a voter of a healthy quorum. */
  async permitDiskLoss(machines: readonly Machine[]): Promise<boolean> {
    const controller = this.#run.cluster.running.find(
      ({ broker }) =>
        broker.member.isController && broker.member.image().epoch === this.#run.image.epoch,
    )
    if (controller === undefined) return false
    const { replicas, committed } = await controller.broker.member.describeQuorum()
    const voters = replicas.filter(({ isVoter }) => isVoter)
    const hit = replicas.filter(({ id }) => machines.some((machine) => machine.id === id))
    const isRestoring = [...this.#damaged].some(
      ([{ state }, levels]) => state !== 'running' && levels.has('fsync'),
    )
    const isHealthy =
      [3, 5].includes(voters.length) &&
      voters.every(({ disk, lastIndex }) => !this.#lostDisks.has(disk) && lastIndex === committed)
    // A failing disk may tear its metadata log, and then needs every other voter for an election.
    const isFailing = this.#run.cluster.machines.some(
      (one) => !machines.includes(one) && Object.keys(one.disk.faults.rates).length > 0,
    )
    if (isRestoring || isFailing || !isHealthy) return false
    if (hit.filter(({ isVoter }) => isVoter).length > 1) return false
    if (!this.permit(machines, 'disk')) return false
    for (const { disk } of hit) this.#lostDisks.add(disk)
    return true
  }

  /** Moves the damage of a broker's former machine to its new one. */
  transfer(from: Machine, to: Machine): void {
    this.#damaged.delete(from)
    this.record([to], 'disk')
  }

  #exposed(damage: Damage): Topic[] {
    return this.#run.topics.filter(
      (topic) => !topic.isDeleted && LOST_LEVELS[damage].includes(topic.ackAfter),
    )
  }

  #forgetful({ ackAfter }: Topic, more: readonly Machine[]): number {
    const damaged = [...this.#damaged].filter(([, levels]) => levels.has(ackAfter))
    return new Set([...damaged.map(([machine]) => machine), ...more]).size
  }

  #forgetHealed(): void {
    for (const machine of this.#damaged.keys()) {
      if (machine.state !== 'running') continue
      const whole = machine.broker.partitions?.status().filter(({ isWhole }) => isWhole) ?? []
      const isHealed = [...this.#run.image.allTopics()].every((topic) =>
        [...topic.partitions.values()].every(
          (partition) =>
            !holdersOf(partition).includes(machine.id) ||
            whole.some(({ topicId, index }) => topicId === topic.id && index === partition.index),
        ),
      )
      if (isHealed) this.#damaged.delete(machine)
    }
  }
}
