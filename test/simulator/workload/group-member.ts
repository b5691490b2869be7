// The only member of a consumer group. It joins, commits increasing offsets and reads them back. It
// also commits with its previous generation, which every coordinator must reject.
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { OFFSETS_TOPIC } from '../../../src/cluster/topic-name.ts'
import { Api } from '../../broker/requests.ts'
import { Violation } from '../../support/violation.ts'
import { succeeded } from '../client.ts'
import type { Partition, Run } from '../run.ts'
import { ignoreRefusal } from './admin.ts'
import { Route } from './route.ts'

const GROUP = 'readers'
const NO_BYTES = new Uint8Array(0)
const REJOIN: readonly number[] = [
  ErrorCode.UNKNOWN_MEMBER_ID,
  ErrorCode.ILLEGAL_GENERATION,
  ErrorCode.REBALANCE_IN_PROGRESS,
]

/** Commits offsets for one partition. */
export class GroupMember {
  readonly #run: Run
  readonly #partition: Partition
  readonly #route: Route
  #coordinator = -1
  #memberId = ''
  #generation = 0
  #isJoined = false
  #offset = 0

  constructor(run: Run, partition: Partition) {
    this.#run = run
    this.#partition = partition
    this.#route = new Route(run, partition)
  }

  start(): void {
    this.#run.spawn(
      GROUP,
      this.#route.repeat(GROUP, () => this.#step()),
    )
  }

  async #step(): Promise<void> {
    const { prng } = this.#run
    const cached = this.#coordinator
    this.#coordinator = -1
    const broker = cached >= 0 ? cached : await this.#route.client.coordinatorOf(GROUP)
    await this.#readOffset(broker)
    if (!this.#isJoined || prng.chance(0.1)) await this.#join(broker)
    if (prng.chance(0.1) && (await this.#commit(broker, this.#generation - 1)) === ErrorCode.NONE) {
      this.#violate('INV-50: a commit of an older generation succeeded')
    }
    this.#check({ errorCode: await this.#commit(broker, this.#generation) })
    this.#run.count('commit')
    // A former coordinator must refuse instead of returning what it remembers.
    if (prng.chance(0.15))
      await this.#readOffset(this.#route.client.anyBroker()).catch(ignoreRefusal)
    this.#coordinator = broker
  }

  async #join(broker: number): Promise<void> {
    const { client } = this.#route
    this.#isJoined = false
    const joined = await client.call(broker, Api.joinGroup, 3, {
      groupId: GROUP,
      memberId: this.#memberId,
      sessionTimeoutMs: 30_000,
      rebalanceTimeoutMs: 500,
      protocolType: 'simulated',
      protocols: [{ name: 'all', metadata: NO_BYTES }],
    })
    this.#check(joined)
    const { memberId, generationId } = joined
    this.#memberId = memberId
    const assignments = [{ memberId, assignment: NO_BYTES }]
    this.#check(
      await client.call(broker, Api.syncGroup, 2, {
        groupId: GROUP,
        memberId,
        generationId,
        assignments,
      }),
    )
    if (generationId <= this.#generation)
      this.#violate(`INV-51: generation ${generationId} follows ${this.#generation}`)
    this.#generation = generationId
    this.#isJoined = true
  }

  async #commit(broker: number, generation: number): Promise<number> {
    const { topic, index, name } = this.#partition
    const offset = ++this.#offset
    const commit = this.#run.history.invoke(GROUP, name, { kind: 'commit', group: GROUP, offset })
    const { topics } = await this.#route.client.call(broker, Api.offsetCommit, 8, {
      groupId: GROUP,
      generationIdOrMemberEpoch: generation,
      memberId: this.#memberId,
      topics: [
        { name: topic.name, partitions: [{ partitionIndex: index, committedOffset: offset }] },
      ],
    })
    const code = topics[0]?.partitions[0]?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR
    if (code === ErrorCode.NONE) commit.ok()
    else if (REJOIN.includes(code)) commit.fail()
    return code
  }

  async #readOffset(broker: number): Promise<void> {
    const run = this.#run
    const { topic, index, name } = this.#partition
    const isCurrent = run.watchEpoch(broker, run.image.topicByName(OFFSETS_TOPIC)?.id ?? '', 0)
    const read = run.history.invoke(GROUP, name, { kind: 'committed', group: GROUP })
    const body = { groupId: GROUP, topics: [{ name: topic.name, partitionIndexes: [index] }] }
    const { topics } = succeeded(await this.#route.client.call(broker, Api.offsetFetch, 7, body))
    const offset = succeeded(topics[0]?.partitions[0]).committedOffset
    read.ok({ offset, mayBeStale: !isCurrent() || this.#isExcused })
  }

  #check(response: { readonly errorCode: number }): void {
    if (response.errorCode === ErrorCode.UNKNOWN_MEMBER_ID) this.#memberId = ''
    if (REJOIN.includes(response.errorCode)) {
      this.#isJoined = false
      throw new OperatingError('retry', 'The member must join again')
    }
    succeeded(response)
  }

  get #isExcused(): boolean {
    const offsets = this.#run.topics.find(({ name }) => name === OFFSETS_TOPIC)
    return this.#partition.topic.isDeleted || offsets?.isBeyondAtlas === true
  }

  #violate(message: string): void {
    if (!this.#isExcused) throw new Violation(message)
  }
}
