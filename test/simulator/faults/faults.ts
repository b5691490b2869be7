// Injects the faults of the safety phase. Most last for a random time and then undo themselves.
// Faults overlap. They often strike a leader or the controller, and often just after a metadata
// change, when a takeover is under way.
import type { SimDisk } from '../../sim/disk.ts'
import type { StoreFault, StoreFaults } from '../../sim/store-faults.ts'
import type { Machine } from '../machine.ts'
import { pick, sample } from '../plan.ts'
import type { FaultName } from '../plan.ts'
import type { Run } from '../run.ts'
import type { Atlas } from './atlas.ts'
import { boot } from './boot.ts'
import { FileDamage } from './damage.ts'
import { die, stayFull, twin } from './permanent.ts'

const CONCURRENT_MAX = 3
const UNCLEAN_AFTER_MS = 3000
const HOUR_MS = 3_600_000

type Fault = (machine: Machine) => Promise<void>

/** The faults of one run. Each method that is named in FaultName injects one. */
export class Faults implements Record<FaultName, Fault> {
  readonly #run: Run
  readonly #atlas: Atlas
  readonly #damage: FileDamage
  /** Disks as they were before a broker's current registration. */
  readonly #backups = new Map<Machine, SimDisk>()

  constructor(run: Run, atlas: Atlas) {
    this.#run = run
    this.#atlas = atlas
    this.#damage = new FileDamage(run)
  }

  /** Injects faults for the planned time. Resolves once all of them are undone. */
  async inject(): Promise<void> {
    const run = this.#run
    const { cluster, plan, prng } = run
    const active = new Set<Promise<unknown>>()
    for (const endMs = cluster.nowMs + plan.faultsForMs; cluster.nowMs < endMs;) {
      if (prng.chance(0.4)) await run.next('metadata', (plan.pace * plan.sessionMs) / 2)
      else await cluster.sleep(prng.float() * plan.pace * plan.sessionMs)
      for (const machine of cluster.machines) if (machine.failure !== null) boot(run, machine)
      if (this.#damage.isHealing) await Promise.all(active).then(() => this.#damage.heal())
      if (active.size >= CONCURRENT_MAX) continue
      await run.burst()
      const fault = this[pick(prng, plan.faults)](this.#target())
        .catch((error: unknown) => run.fail(error))
        .finally(() => active.delete(fault))
      active.add(fault)
    }
    await Promise.all(active)
    if (this.#damage.isHealing) await this.#damage.heal()
  }

  damage(machine: Machine): Promise<void> {
    return this.#damage.strike(machine)
  }

  async die(machine: Machine): Promise<void> {
    die(this.#run, machine)
  }

  async stayFull(machine: Machine): Promise<void> {
    stayFull(this.#run, machine)
  }

  twin(machine: Machine): Promise<void> {
    return twin(this.#run, this.#atlas, machine)
  }

  /** Takes out all brokers of one host, often until spares have replaced them. */
  async hostOutage({ settings }: Machine): Promise<void> {
    const machines = this.#run.cluster.machines.filter(
      (one) => one.settings['host.label'] === settings['host.label'],
    )
    if (!this.#atlas.permit(machines, 'page cache')) return
    for (const machine of machines) machine.powerCut()
    await this.#last('hostOutage', undefined, { host: settings['host.label'] })
    await this.#run.cluster.sleep(2 * this.#run.plan.sessionMs)
    for (const machine of machines) boot(this.#run, machine)
  }

  async kill(machine: Machine): Promise<void> {
    if (machine.state === 'down' || !this.#atlas.permit([machine], 'memory')) return
    machine.kill()
    await this.#restart('kill', machine)
  }

  async stop(machine: Machine): Promise<void> {
    if (machine.state !== 'running' && machine.state !== 'starting') return
    this.#run.note('stopping', { id: machine.id })
    await machine.stop().catch(() => undefined)
    await this.#restart('stop', machine)
  }

  async powerCut(machine: Machine): Promise<void> {
    if (!this.#atlas.permit([machine], 'page cache')) return
    machine.powerCut()
    await this.#restart('powerCut', machine)
  }

  async blackout(): Promise<void> {
    const { machines } = this.#run.cluster
    if (!this.#atlas.permit(machines, 'page cache')) return
    for (const machine of machines) machine.powerCut()
    await Promise.all(machines.map((machine) => this.#restart('blackout', machine)))
  }

  async pause(machine: Machine): Promise<void> {
    machine.pause()
    await this.#last('pause', machine)
    machine.resume()
  }

  async wipe(machine: Machine): Promise<void> {
    const machines = [
      machine,
      ...this.#others(machine, this.#run.plan.exceedsAtlas ? this.#run.prng.below(3) : 0),
    ]
    if (!(await this.#atlas.permitDiskLoss(machines))) return
    for (const one of machines) {
      one.wipe()
      this.#backups.delete(one)
    }
    await Promise.all(machines.map((one) => this.#restart('wipe', one)))
  }

  /** Restores a backup that is older than the broker's last start. */
  async olderDisk(): Promise<void> {
    const [machine, backup] = [...this.#backups].find(([{ state }]) => state === 'running') ?? []
    if (machine === undefined || backup === undefined) return this.kill(this.#target())
    if (!(await this.#atlas.permitDiskLoss([machine]))) return
    machine.kill()
    machine.disk = backup
    this.#backups.delete(machine)
    await this.#restart('olderDisk', machine)
  }

  isolate(machine: Machine): Promise<void> {
    const { prng, cluster } = this.#run
    const side = [machine, ...this.#others(machine, prng.below(cluster.machines.length >> 1))]
    const rest = cluster.machines.filter((other) => !side.includes(other))
    return this.#cut('isolate', side, rest)
  }

  cutLink(machine: Machine): Promise<void> {
    return this.#cut('cutLink', [machine], this.#others(machine, 1))
  }

  cutClients(machine: Machine): Promise<void> {
    return this.#cut('cutClients', [machine], [{ host: 'apps' }])
  }

  async resetLinks(machine: Machine): Promise<void> {
    const others = [...this.#others(machine, this.#run.prng.between(1, 4)), { host: 'apps' }]
    for (const { host } of others) this.#run.cluster.network.reset(machine.host, host)
    this.#run.note('resetLinks', { id: machine.id })
  }

  /** TCP turns lost and reordered packets into delay, which differs between connections. */
  async slowNetwork(): Promise<void> {
    const { network } = this.#run.cluster
    network.latencyMs = [0.1, pick(this.#run.prng, [10, 50, 400])]
    await this.#last('slowNetwork')
    network.latencyMs = network.options.latencyMs
  }

  async stallDisk(machine: Machine): Promise<void> {
    machine.disk.stall()
    await this.#last('stallDisk', machine)
    if (machine.state !== 'paused') machine.disk.wake()
  }

  async fillDisk(machine: Machine): Promise<void> {
    const free = machine.disk.faults.fill('')
    await this.#last('fillDisk', machine)
    free()
  }

  /** A failed sync leaves cached pages that never reach the device, so the machine reboots. */
  async failDisk(machine: Machine): Promise<void> {
    if (!this.#atlas.permit([machine], 'page cache')) return
    const { faults } = machine.disk
    const before = faults.counts.EIO
    faults.rates = pick(this.#run.prng, [{ syncEio: 0.3 }, { writeEio: 0.3 }])
    await this.#last('failDisk', machine)
    faults.rates = {}
    if (faults.counts.EIO === before) return
    this.#atlas.record([machine], 'page cache')
    machine.powerCut()
    boot(this.#run, machine)
  }

  async storeErrors(): Promise<void> {
    const { faults } = this.#run.cluster.bucket
    faults.rates = {
      before: 0.1,
      lost: 0.15,
      conflict: 0.05,
      drop: 0.05,
      hang: 0.02,
      slow: 0.2,
      late: 0.5,
    }
    await this.#last('storeErrors')
    await this.#run.cluster.sleep(this.#run.plan.sessionMs)
    faults.rates = {}
  }

  async storeOutage(): Promise<void> {
    const { cluster, prng } = this.#run
    cluster.bucket.faults.window(pick(prng, ['outage', 'silence'] as const), cluster.nowMs)
    await this.#last('storeOutage')
    cluster.bucket.faults.clear()
  }

  /** Cuts one broker off from the store, often until it has handed its partitions over. */
  async storeLoss(machine: Machine): Promise<void> {
    const { cluster, prng } = this.#run
    machine.storeLoss = pick(prng, ['refusal', 'refusal', 'silence'] as const)
    await this.#last('storeLoss', machine)
    await cluster.sleep(pick(prng, [0, 15_000]))
    machine.storeLoss = null
  }

  /** Keeps sealed segments from the archive, so that their packs must stay. */
  archiveOutage(): Promise<void> {
    return this.#disturbStore('archiveOutage', ({ operation, key }) =>
      operation === 'put' && key.endsWith('.seg') ? 'before' : null,
    )
  }

  /** A hung upload holds back the placeholders behind it, while their packs look like orphans. */
  packErrors(): Promise<void> {
    const { prng } = this.#run
    return this.#disturbStore('packErrors', ({ operation, key }) => {
      if (!key.endsWith('.pack') || prng.chance(0.7)) return null
      return pick<StoreFault>(prng, operation === 'get' ? ['flip', 'truncate'] : ['hang', 'lost'])
    })
  }

  async #disturbStore(name: FaultName, decide: Parameters<StoreFaults['plan']>[0]): Promise<void> {
    const { cluster, plan } = this.#run
    let isActive = true
    // A plan ends with its first fault.
    const repeat: typeof decide = (request) => {
      const fault = isActive ? decide(request) : null
      if (fault !== null) cluster.bucket.faults.plan(repeat)
      return fault
    }
    cluster.bucket.faults.plan(repeat)
    await this.#last(name)
    await cluster.sleep(2 * plan.sessionMs)
    isActive = false
  }

  async clockJump(machine: Machine): Promise<void> {
    if (machine.state === 'down') return
    const { clock } = machine
    const byMs = this.#run.prng.between(-3 * HOUR_MS, 3 * HOUR_MS)
    clock.jumpWall(byMs)
    await this.#last('clockJump', machine)
    clock.jumpWall(-byMs)
  }

  /** Commits records without one follower, then takes out the replicas that have them. */
  async lagAndCrash(): Promise<void> {
    const run = this.#run
    const [leader, lagging, other] = this.#replicas()
    if (leader === undefined || lagging === undefined) return
    const mend = this.#block([leader], [lagging])
    run.note('lagAndCrash', { leader: leader.id, lagging: lagging.id })
    await run.burst()
    await run.burst()
    const crashes = (['kill', 'powerCut', 'wipe'] as const).filter((name) =>
      run.plan.faults.includes(name),
    )
    const second =
      other !== undefined && run.prng.chance(0.6)
        ? this[pick(run.prng, ['kill' as const, ...crashes])](other)
        : null
    await run.cluster.sleep(run.prng.float() * pick(run.prng, [1, 200]))
    await Promise.all([second, this[pick(run.prng, ['kill', 'pause', 'isolate'] as const)](leader)])
    run.cluster.network.reset(leader.host, lagging.host)
    mend()
  }

  /** Leaves only a follower that lacks committed records, until an unclean election is due. */
  async lagAndVanish(): Promise<void> {
    const run = this.#run
    const [leader, lagging, ...others] = this.#replicas()
    if (leader === undefined || lagging === undefined) return
    const mend = this.#block([leader], [lagging])
    await run.burst()
    await run.burst()
    const victims = this.#atlas.permit([leader, ...others], 'memory') ? [leader, ...others] : []
    for (const victim of victims) victim.kill()
    run.cluster.network.reset(leader.host, lagging.host)
    mend()
    await run.cluster.sleep(UNCLEAN_AFTER_MS)
    await Promise.all(victims.map((victim) => this.#restart('lagAndVanish', victim)))
  }

  /** Lets a leader append records that no other replica receives, until it is replaced. */
  async diverge(): Promise<void> {
    const run = this.#run
    const [leader, ...followers] = this.#replicas()
    if (leader === undefined) return
    const mend = this.#block([leader], followers)
    run.note('diverge', { id: leader.id })
    await run.burst()
    await run.cluster.sleep(run.plan.sessionMs * (1 + 2 * run.prng.float()))
    await run.burst()
    mend()
  }

  /** Logs a fault and waits for its duration, which is often near the session timeout. */
  async #last(name: FaultName, machine?: Machine, fields: object = {}): Promise<void> {
    const { prng, plan, cluster } = this.#run
    const forMs = Math.ceil(
      prng.float() * plan.pace * plan.sessionMs * pick(prng, [0.005, 0.125, 0.5, 0.5, 1.25]),
    )
    this.#run.note(name, { id: machine?.id, ...fields, forMs })
    await cluster.sleep(forMs)
  }

  async #restart(name: FaultName, machine: Machine): Promise<void> {
    const takesBackup = this.#run.plan.faults.includes('olderDisk') && name !== 'wipe'
    if (takesBackup && !this.#backups.has(machine)) this.#backups.set(machine, machine.disk.copy())
    await this.#last(name, machine)
    boot(this.#run, machine)
  }

  async #cut(name: FaultName, side: readonly Host[], rest: readonly Host[]): Promise<void> {
    const direction = pick(this.#run.prng, ['both', 'both', 'outbound', 'inbound'])
    const mendOutbound = this.#block(direction === 'inbound' ? [] : side, rest)
    const mendInbound = this.#block(rest, direction === 'outbound' ? [] : side)
    const hosts = [side, rest].map((all) => all.map(({ host }) => host))
    await this.#last(name, undefined, { hosts, direction })
    mendOutbound()
    mendInbound()
  }

  /** Blocks traffic in one direction until the result is called. */
  #block(senders: readonly Host[], receivers: readonly Host[]): () => void {
    const { network } = this.#run.cluster
    const links = senders.flatMap((from) => receivers.map((to) => [from.host, to.host] as const))
    for (const [from, to] of links) network.cut(from, to, true)
    return () => links.forEach(([from, to]) => network.mend(from, to))
  }

  #target(): Machine {
    const { prng, cluster } = this.#run
    const [leader, follower] = this.#replicas()
    const controller = cluster.running.find(({ broker }) => broker.member.isController)
    const starting = cluster.machines.find(({ state }) => state === 'starting')
    return (
      [leader, leader, follower, controller, starting][prng.below(6)] ??
      pick(prng, cluster.machines)
    )
  }

  /** The copyset of a random topic's first partition, leader first. */
  #replicas(): Machine[] {
    const { prng, cluster, image, topics } = this.#run
    const { topicId } = pick(
      prng,
      topics.filter(({ isDeleted }) => !isDeleted),
    )
    const { leader = -1, copyset = [] } = image.partition(topicId, 0) ?? {}
    if (leader < 0) return []
    const followers = sample(prng, copyset, Infinity).filter((id) => id !== leader)
    return [leader, ...followers].map((id) => cluster.machine(id))
  }

  #others(machine: Machine, count: number): Machine[] {
    const { prng, cluster } = this.#run
    return sample(
      prng,
      cluster.machines.filter((other) => other !== machine),
      count,
    )
  }
}

type Host = Pick<Machine, 'host'>
