// The users of two linked clusters. They write, change settings and rights, and create and delete
// topics. Each change notes what must be true from then on (INV-122).
import { must } from '../../../src/base/assert.ts'
import { roleOf } from '../../../src/cluster/links/state.ts'
import { Operation, PatternType, Permission, ResourceType } from '../../../src/security/acl/acl.ts'
import { aclKey, type Acl } from '../../../src/security/acl/acl.ts'
import { brokerOf, topicIn } from '../../services/links/regions.ts'
import { succeeded } from '../client.ts'
import type { SimCluster } from '../cluster.ts'
import { pick } from '../plan.ts'
import { encodeBatch } from '../records.ts'

/** The part that a cluster plays. One that is `apart` has not been reversed yet. */
export type Side = 'source' | 'mirror' | 'apart'

/** A statement on one cluster. It returns the text of its violation, or null. */
type Expectation = () => string | null

/** The topics that no user deletes. */
export const TOPICS = {
  orders: { 'retention.ms': '3600000' },
  state: { 'cleanup.policy': 'compact', 'segment.ms': '500', 'min.cleanable.dirty.ratio': '0' },
  accounts: { 'cleanup.policy': 'compact' },
  windows: {
    'cleanup.policy': 'compact,delete',
    'segment.ms': '500',
    'delete.retention.ms': '500',
    'min.cleanable.dirty.ratio': '0',
  },
}
const NAMES = Object.keys(TOPICS)
/** The first value equals that of the topic `orders`, or the default. */
const VALUES = {
  'retention.ms': ['3600000', '-1'],
  'retention.bytes': ['-1', '900000000'],
  'max.message.bytes': ['1048588', '2000000'],
  'message.timestamp.after.max.ms': ['3600000', '7200000'],
}

/** The metadata of a cluster. */
export const imageOf = (cluster: SimCluster) => brokerOf(cluster).member.image()

const settingIn = (cluster: SimCluster, topic: string, name: string): string | undefined =>
  imageOf(cluster).topicByName(topic)?.configs.get(name)

/** The users of both clusters. */
export class Users {
  /** The values that only a former source has taken. */
  readonly strays: Set<string> = new Set()
  readonly #clusters: readonly [SimCluster, SimCluster]
  readonly #expectations = new Map<string, Expectation>()
  /** The settings that no user has changed yet, with the values of the first source. */
  readonly #untouched = NAMES.flatMap((topic) =>
    Object.keys(VALUES).map((name) => ({ topic, name })),
  )
  /** The ACLs and the topics that both clusters have, and that a user may remove. */
  readonly #acls: Acl[] = []
  readonly #topics: string[] = []
  readonly #pending: (() => void)[] = []
  #count = 0

  constructor(east: SimCluster, west: SimCluster) {
    this.#clusters = [east, west]
  }

  #otherOf(cluster: SimCluster): SimCluster {
    return must(
      this.#clusters.find((one) => one !== cluster),
      'Another cluster',
    )
  }

  #expect(cluster: SimCluster, subject: string, wanted: unknown, find: () => unknown): void {
    const place = `${cluster === this.#clusters[0] ? 'east' : 'west'}: ${subject}`
    this.#expectations.set(place, () =>
      find() === wanted ? null : `${place} is ${String(find())}, not ${String(wanted)}`,
    )
  }

  /** Writes some keys, most of which exist. */
  async write(cluster: SimCluster, side: Side = 'source'): Promise<void> {
    const { prng, client, clock } = cluster
    for (let left = prng.below(8); left > 0; left--) {
      const topic = pick(prng, [...NAMES, ...this.#topics])
      const isTombstone = topic === 'windows' && prng.chance(0.3)
      const record = {
        key: `k${prng.below(4)}`,
        value: isTombstone ? '' : `v${this.#count++}`,
        isTombstone,
      }
      if (side === 'apart') this.strays.add(record.value)
      await client.produce(topicIn(cluster, topic), encodeBatch([record], clock.wallMs()))
      await cluster.sleep(prng.below(700))
    }
  }

  /** Deletes the keys of `windows`, and writes on until compaction has purged the tombstones. */
  async erase(cluster: SimCluster): Promise<void> {
    for (let at = 0; at < 10; at++) {
      const record = { key: at < 4 ? `k${at}` : 'filler', value: '', isTombstone: true }
      const batch = encodeBatch([record], cluster.clock.wallMs())
      await cluster.client.produce(topicIn(cluster, 'windows'), batch)
      await cluster.sleep(1000)
    }
  }

  /** Makes some changes. Those of a source count once `settle` has been called. */
  async change(cluster: SimCluster, side: Side): Promise<void> {
    const { prng } = cluster
    if (prng.chance(0.6)) await this.#configure(cluster, side)
    if (prng.chance(0.5)) await this.#grant(cluster, side)
    if (side !== 'mirror' && prng.chance(0.5)) await this.#revoke(cluster, side)
    if (side === 'source' && prng.chance(0.3)) await this.#remove(cluster)
    if (side === 'source' && prng.chance(0.4)) await this.#create(cluster)
  }

  /** Notes that the mirror has had the time to follow. */
  settle(): void {
    for (const note of this.#pending.splice(0)) note()
  }

  async #configure(cluster: SimCluster, side: Side): Promise<void> {
    const { prng } = cluster
    if (this.#untouched.length === 0) return
    const [{ topic = '', name = '' } = {}] = this.#untouched.splice(
      prng.below(this.#untouched.length),
      1,
    )
    const [usual = '', value = ''] = VALUES[name as keyof typeof VALUES]
    const other = this.#otherOf(cluster)
    const set = async (at: SimCluster, to: string): Promise<void> => {
      const change = {
        resourceType: 2,
        resourceName: topic,
        steps: [{ name, value: to, operation: 0 }],
      }
      const [outcome] = await brokerOf(at).member.controller.alterConfigs([change], false)
      succeeded({ errorCode: outcome?.code ?? -1 })
      this.#expect(at, `${name} of ${topic}`, to, () => settingIn(at, topic, name))
    }
    // A mirror's choice counts although the source has the same value, and changes it later.
    if (side === 'mirror') await set(cluster, usual).then(() => set(other, value))
    // A former source keeps a longer retention.
    else if (name !== 'retention.bytes' || side === 'apart') await set(cluster, value)
    if (side === 'source' && name !== 'retention.bytes')
      this.#expect(other, `${name} of ${topic}`, value, () => settingIn(other, topic, name))
  }

  #expectAcl(cluster: SimCluster, acl: Acl, exists: boolean): void {
    const has = (): boolean => imageOf(cluster).security.acls.has(aclKey(acl))
    this.#expect(cluster, `the ACL of ${acl.principal}`, exists, has)
  }

  async #grant(cluster: SimCluster, side: Side): Promise<void> {
    const resource = {
      resourceType: ResourceType.TOPIC,
      resourceName: 'orders',
      patternType: PatternType.LITERAL,
    }
    const rule = { host: '*', operation: Operation.READ, permission: Permission.ALLOW }
    const acl = { ...resource, ...rule, principal: `User:${side}${this.#count++}` }
    await brokerOf(cluster).member.controller.createAcls([acl])
    this.#expectAcl(cluster, acl, true)
    // The first direction selects all that the east has.
    if (side === 'source' || cluster !== this.#clusters[0])
      this.#expectAcl(this.#otherOf(cluster), acl, side === 'source')
    if (side === 'source') this.#pending.push(() => this.#acls.push(acl))
  }

  async #revoke(cluster: SimCluster, side: Side): Promise<void> {
    const acl = this.#acls.shift()
    if (acl === undefined) return
    await brokerOf(cluster).member.controller.deleteAcls([acl])
    const other = this.#otherOf(cluster)
    this.#expectAcl(cluster, acl, false)
    if (side === 'source') this.#expectAcl(other, acl, false)
    else this.#expect(other, `the ACL of ${acl.principal}`, true, () => true)
  }

  #expectTopic(cluster: SimCluster, name: string, exists: boolean): void {
    this.#expect(cluster, `the topic ${name}`, exists, () =>
      Boolean(imageOf(cluster).topicByName(name)),
    )
  }

  async #create(cluster: SimCluster): Promise<void> {
    const { name } = await cluster.client.createTopic(`topic${this.#count++}`)
    for (const one of this.#clusters) this.#expectTopic(one, name, true)
    this.#pending.push(() => this.#topics.push(name))
  }

  async #remove(cluster: SimCluster): Promise<void> {
    const name = this.#topics.shift()
    if (name === undefined) return
    await brokerOf(cluster).member.controller.deleteTopics([{ name, topicId: null }])
    for (const one of this.#clusters) this.#expectTopic(one, name, false)
  }

  /** Gives the west a topic that must never change sides. */
  async createOwn(): Promise<void> {
    const [east, west] = this.#clusters
    const { name, topicId } = await west.client.createTopic('local')
    this.#expectTopic(east, name, false)
    this.#expect(west, 'the role of local', undefined, () => roleOf(imageOf(west), topicId)?.state)
  }

  /** The violations, once the mirror has caught up. At home, no untouched setting has changed. */
  problems(isHome: boolean): string[] {
    const [east] = this.#clusters
    const drifted = (isHome ? this.#untouched : []).flatMap(({ topic, name }) => {
      const first = (TOPICS as Record<string, Record<string, string>>)[topic]?.[name]
      const found = settingIn(east, topic, name)
      return found === first ? [] : `east: ${name} of ${topic} has drifted to ${found}`
    })
    return [...drifted, ...[...this.#expectations.values()].flatMap((check) => check() ?? [])]
  }
}
