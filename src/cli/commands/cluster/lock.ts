// `cluster lock | unlock` let independent scripts take turns. `maintenance-check` alone is not
// enough, because two brokers can both pass it and then both stop.
//
// The lock is an empty topic: the controller creates a name only once, and every version that forms
// a cluster supports that. The lock is advisory and never expires, so a failed step halts the rest.
import { Command } from 'commander'
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import { isEligible } from '../../../cluster/placement/placer.ts'
import { LOCK_TOPIC } from '../../../cluster/topic-name.ts'
import type { Client } from '../../../manage/client/client.ts'
import { clusterMetadata } from '../../../manage/client/admin/cluster.ts'
import { retrying } from '../../../manage/client/retry.ts'
import { createTopic, deleteTopicById, topicSettings } from '../../../manage/client/admin/topics.ts'
import type { Io } from '../../io.ts'
import { CheckFailedError } from '../../io.ts'
import { wholeNumber } from '../../values.ts'
import type { ClientFlags } from '../common.ts'
import { withBootstrap, withClient } from '../common.ts'

/** This setting stores the holder. It has no effect on a topic that is not compacted. */
const HOLDER_SETTING = 'delete.retention.ms'
/** With fewer replicas, the lock itself would fail `maintenance-check`. */
const REPLICAS = 3

const hasCode = (error: unknown, code: number): boolean =>
  error instanceof KafkaError && error.code === code

/** Makes `retrying` read the lock again. */
const changed = (): OperatingError =>
  new OperatingError('retry', 'The lock keeps changing; try again')

/** Returns null if a client that remembered the name has created the topic automatically. */
async function readHolder(client: Client): Promise<string | null> {
  try {
    const settings = await topicSettings(client, LOCK_TOPIC)
    const setting = settings.find(({ name }) => name === HOLDER_SETTING)
    return setting?.source === 'topic' ? setting.value : null
  } catch (error) {
    throw hasCode(error, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) ? changed() : error
  }
}

async function createLock(client: Client, image: ClusterImage, holder: string): Promise<void> {
  const replicas = Math.min(REPLICAS, image.brokers().filter(({ draining }) => !draining).length)
  if (image.brokers().filter(isEligible).length < replicas)
    throw new CheckFailedError(`The lock needs ${replicas} live brokers; start the stopped ones`)
  const settings = [
    [HOLDER_SETTING, holder],
    ['min.insync.replicas', '1'],
    ['remote.storage.enable', 'false'],
  ] as const
  try {
    await createTopic(client, { name: LOCK_TOPIC, partitions: 1, replicas, settings })
  } catch (error) {
    if (!hasCode(error, ErrorCode.TOPIC_ALREADY_EXISTS)) throw error
  }
}

async function lock(client: Client, holder: string): Promise<string> {
  const { image } = await clusterMetadata(client)
  const topic = image.topicByName(LOCK_TOPIC)
  if (topic === undefined) {
    // After a controller failover, two creators can both see success. Only a read names the winner.
    await createLock(client, image, holder)
    throw changed()
  }
  const current = await readHolder(client)
  if (current === holder) return `${holder} holds the lock`
  if (current === null) {
    await deleteTopicById(client, topic)
    throw changed()
  }
  throw new CheckFailedError(
    `${current} holds the lock; wait, or run 'stratalog cluster unlock ${current}' if it is gone`,
  )
}

async function unlock(client: Client, holder: string): Promise<string> {
  const topic = (await clusterMetadata(client)).image.topicByName(LOCK_TOPIC)
  if (topic === undefined || (await readHolder(client)) !== holder)
    return `${holder} does not hold the lock now`
  // A deletion by name could remove the next holder's topic.
  await deleteTopicById(client, topic)
  throw changed()
}

const holderCommand = (io: Io, name: string, act: typeof lock): Command =>
  withBootstrap(new Command(name))
    .argument('<holder>', "a number: the broker's id, or 0 for an operator")
    .action(async (word: string, flags: ClientFlags) => {
      const holder = String(wholeNumber(word, '<holder>', { min: 0, max: 0x7fffffff }))
      const text = await withClient(flags, io, (client) =>
        retrying(io.stopped, () => act(client, holder)),
      )
      await io.out.write(`${text}\n`)
    })

/** The `cluster lock` command. */
export const lockCommand = (io: Io): Command =>
  holderCommand(io, 'lock', lock).description(
    'take the advisory maintenance lock; exit 3 if another holder has it',
  )

/** The `cluster unlock` command. */
export const unlockCommand = (io: Io): Command =>
  holderCommand(io, 'unlock', unlock).description(
    'release the maintenance lock if this holder has it',
  )
