// The part of `tier skip` for diskless topics. Only a partition's leader knows the packs of the
// records that are not archived, so it finds and skips them.
import { OperatingError } from '../../../base/errors.ts'
import { offset } from '../../../base/units.ts'
import type { OffsetRange } from '../../../tier/repair/survey.ts'
import { ClusterAction, type LossQuery, type LossReport } from '../../../wire/cluster-admin.ts'
import { alterCluster } from '../../../manage/client/apis.ts'
import type { Client } from '../../../manage/client/client.ts'
import { check, leaderCode, pause, retrying } from '../../../manage/client/retry.ts'

const POLL_MS = 1_000
/** An archive that has failed tries again within about a minute. */
const POLLS_MAX = 300

function ask(client: Client, losses: LossQuery): Promise<LossReport | null> {
  const { topic, index } = losses
  return retrying(client.stopped, async () => {
    client.invalidate(topic)
    const leader = await client.leaderOf(topic, index)
    const response = await leader.call(alterCluster, { action: ClusterAction.FIND_LOSSES, losses })
    const action = `Cannot check the packs of ${topic}-${index}`
    check(leaderCode(response.errorCode), action, response.errorMessage)
    return response.losses
  })
}

/** Returns the offsets that are neither archived nor in a pack. Adjacent ranges are joined. */
export async function lostInPacks(client: Client, query: LossQuery): Promise<OffsetRange[]> {
  const ranges: OffsetRange[] = []
  for (let next = query.from; next >= 0;) {
    const report = await ask(client, { ...query, from: next })
    for (const { from, to } of report?.lost ?? []) {
      const before = ranges.at(-1)?.to === from ? ranges.pop() : undefined
      ranges.push({ from: before?.from ?? offset(from), to: offset(to) })
    }
    next = report?.next ?? -1
  }
  return ranges
}

/** Resolves once the archive has a gap for each range. */
export async function skipInPacks(
  client: Client,
  place: Pick<LossQuery, 'topic' | 'index'>,
  ranges: readonly OffsetRange[],
): Promise<void> {
  for (let poll = 0; poll < POLLS_MAX; poll++) {
    let left = 0
    for (const range of ranges)
      left += (await lostInPacks(client, { ...place, ...range, skips: true })).length
    if (left === 0) return
    await pause(POLL_MS, client.stopped)
  }
  throw new OperatingError(
    'retry',
    `The archive of ${place.topic}-${place.index} has not passed the lost offsets yet: look for ` +
      "an open transaction or an error in the leader's log, and repeat this command",
  )
}
