// Ends a run with diskless topics. Each topic is archived, expired or deleted, and no pack may
// stay.
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { Api } from '../../broker/requests.ts'
import { PROMPT } from '../../services/diskless/support.ts'
import { Violation } from '../../support/violation.ts'
import { readBucket } from '../checks/bucket.ts'
import { withinBound } from '../checks/liveness.ts'
import { succeeded } from '../client.ts'
import { alter } from '../directed/support.ts'
import { pick } from '../plan.ts'
import type { FetchedRecord } from '../records.ts'
import { type Partition, type Run } from '../run.ts'
import type { PackChecker } from './packs.ts'

const ENDINGS = {
  archived: ({ cluster }, name) => alter(cluster, name, PROMPT),
  // Retention spares the active segment of a tiered topic until the upload lag has passed.
  expired: ({ cluster }, name) => alter(cluster, name, { ...PROMPT, 'retention.ms': '1' }),
  deleted: ({ cluster: { client } }, name) =>
    client.retry(async () => {
      const body = { topicNames: [name], timeoutMs: 5000 }
      const [result] = (await client.call(client.anyBroker(), Api.deleteTopics, 5, body)).responses
      if (result?.errorCode !== ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) succeeded(result)
    }),
} satisfies Record<string, (run: Run, topic: string) => Promise<unknown>>

/** Throws a Violation if a pack stays, or if an archive then differs from `contents`. */
export async function checkCollection(
  run: Run,
  packs: PackChecker,
  contents: ReadonlyMap<Partition, readonly FetchedRecord[]>,
): Promise<void> {
  const archived = new Set<string>()
  for (const topic of run.topics) {
    if (topic.plan.storageMode === undefined || !run.image.topicByName(topic.name)) continue
    // A marker from a clock that was ahead does not expire.
    const expired = run.plan.faults.includes('clockJump') ? 'deleted' : 'expired'
    const ending = pick(run.prng, ['archived', 'archived', expired, 'deleted'] as const)
    run.note(`${ending} diskless topic`, { name: topic.name })
    if (ending === 'archived') archived.add(topic.name)
    topic.isDeleted ||= ending === 'deleted'
    await ENDINGS[ending](run, topic.name)
  }
  await withinBound(run, () => packs.leftovers())
  for (const [partition, records] of contents)
    if (archived.has(partition.topic.name)) await compareArchive(run, partition, records)
}

async function compareArchive(
  run: Run,
  { topic, index, name }: Partition,
  expected: readonly FetchedRecord[],
): Promise<void> {
  const { cluster } = run
  const identity = { topicId: topic.topicId, partition: index }
  const [first, last] = [expected[0]?.offset ?? Infinity, expected.at(-1)?.offset ?? -1]
  await withinBound(run, async () => {
    const read = () => readBucket(cluster, cluster.bucket, identity)
    const { records, end } = await cluster.client.retry(read)
    if (end <= last) return [`${name} is archived only below ${end}`]
    const kept = records.filter(({ offset }) => offset >= first && offset <= last)
    if (JSON.stringify(kept) === JSON.stringify(expected)) return []
    throw new Violation(`INV-22: the archive of ${name} differs from its log`)
  })
}
