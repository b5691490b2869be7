// Finds the records that a program has begun and not finished. Another program must not meet them:
// its steps may expect other values, or be gone. The shuffle topic and the group's offsets tell,
// so the answer does not depend on how the workers have ended.
import type { GroupOffset } from '../../../client/transact.ts'
import { ProcessorError, START_OVER } from '../../core/error.ts'
import type { Message } from '../../core/shuffle.ts'
import { Feed } from '../feed.ts'
import { refusalOf, type Gateway } from '../gateway.ts'
import { SUFFIX, shuffleTopicOf, stateTopicOf, type Layout } from '../layout.ts'

const PAGE_BYTES = 64 << 10
const WAIT_MS = 100

/** Reads the offsets of a processor's group. */
export const offsetsOf = (gateway: Gateway, name: string): Promise<GroupOffset[]> =>
  gateway.json(`/v1/groups/${name}${SUFFIX}/offsets`, {
    purpose: `read the offsets of the group '${name}${SUFFIX}'`,
  })

/** Returns a step to which a record is under way, '' if there are only times, or else null. */
async function unfinished(
  gateway: Gateway,
  { name, tasks }: Layout,
  offsets: readonly GroupOffset[],
): Promise<string | null> {
  const topic = shuffleTopicOf(name)
  const finds = Array.from({ length: tasks }, async (_, partition) => {
    const found = offsets.find((one) => one.topic === topic && one.partition === partition)
    let step = /, held by (\S+)/.exec(found?.metadata ?? '')?.[1] ?? null
    const place = { topic, partition, position: found?.offset }
    const feed = new Feed(gateway, { ...place, pageBytes: PAGE_BYTES, skipsGaps: true })
    for (const end = await feed.probe(); !step && feed.position < end;) {
      await feed.fetch(WAIT_MS)
      for (let record = feed.peek(); record !== null && !step; record = feed.peek()) {
        const message = JSON.parse(record.text() ?? 'null') as Message | null
        if (message !== null) step = message.routes[0]?.name ?? ''
        feed.position = record.offset + 1
      }
    }
    return step
  })
  const steps = await Promise.all(finds)
  return steps.find(Boolean) ?? (steps.includes('') ? '' : null)
}

/** Whether all tasks have committed all that they have sent each other. */
export async function isAtRest(gateway: Gateway, layout: Layout): Promise<boolean> {
  const textOf = (all: GroupOffset[]): string => all.map(({ offset }) => offset).join()
  const before = await offsetsOf(gateway, layout.name)
  if ((await unfinished(gateway, layout, before)) !== null) return false
  return textOf(before) === textOf(await offsetsOf(gateway, layout.name))
}

/** Throws if a record is under way. Fences all tasks, or returns false after a later commit. */
export async function fenceAtRest(
  gateway: Gateway,
  layout: Layout,
  version: string,
): Promise<boolean> {
  const { name, tasks } = layout
  const known = await offsetsOf(gateway, name)
  const step = await unfinished(gateway, layout, known)
  if (step) {
    throw new ProcessorError(
      `The last program of '${name}' has left records under way to ` +
        `'${step}'. Start it again and stop it. If this one can finish them, set ` +
        `continues: ['${version}']. Or ${START_OVER}`,
    )
  }
  const offsets = Array.from({ length: tasks }, (_, task) => {
    const topic = stateTopicOf(name, task)
    const { offset = null, metadata } = known.find((one) => one.topic === topic) ?? {}
    return { topic, partition: 0, offset: (offset ?? 0) + 1, expected: offset, metadata }
  })
  const call = { json: { group: name + SUFFIX, offsets }, purpose: 'fence the last program' }
  return gateway.send('/v1/transactions', call).then(Boolean, (error: unknown) => {
    if (refusalOf(error, 409) === undefined) throw error
    return false
  })
}
