// Tells live transactions from hanging ones, for the command line and the console (KIP-664). A
// transaction hangs if a partition has it open but its coordinator does not. Both sides change
// while they are asked, so the order of the questions matters. The caller asks them.
import type { TopicPartitions } from './state.ts'

/** The message with which DescribeProducers marks a partition of a mirror. */
export const MIRRORED = 'The producers of a mirror belong to its source'

/** DescribeProducers has no field for a mirror, so brokers mark one with these words. */
export const isMirror = (errorMessage: string | null): boolean => errorMessage === MIRRORED

/** A transaction that is open in one partition. */
export interface OpenBranch {
  readonly topic: string
  readonly partition: number
  readonly producerId: number
  readonly currentTxnStartOffset: number
  /** Set in a mirror. The source ends it, and an equal id here is another producer. */
  readonly isMirrored?: boolean
}

/** A coordinator's view of a producer. */
export interface Owner {
  readonly producerId: number
  readonly topics: readonly TopicPartitions[]
}

/** An open transaction and its coordinator's view, which is null if none was found. */
export type Blocker<Open, Known> = Open & {
  readonly owner: Known | null
  readonly isHanging: boolean
}

const keyOf = (open: OpenBranch): string =>
  `${open.topic}/${open.partition}/${open.currentTxnStartOffset}`

/** Asks the leaders, then the coordinators, and the leaders again if one seems to hang. */
export async function blockersOf<Open extends OpenBranch, Known extends Owner>(
  askLeaders: () => Promise<readonly Open[]>,
  askCoordinators: (open: readonly Open[]) => Promise<readonly Known[]>,
): Promise<Blocker<Open, Known>[]> {
  const open = await askLeaders()
  if (open.length === 0) return []
  const found = await askCoordinators(open)
  const owners = new Map(found.map((one) => [one.producerId, one]))
  const blockers = open.map((one) => {
    if (one.isMirrored === true) return { ...one, owner: null, isHanging: false }
    const owner = owners.get(one.producerId) ?? null
    const isKnown = owner?.topics.some(
      ({ topic, partitions }) => topic === one.topic && partitions.includes(one.partition),
    )
    return { ...one, owner, isHanging: isKnown !== true }
  })
  if (!blockers.some(({ isHanging }) => isHanging)) return blockers
  // A transaction that has ended between the two requests only seems to hang.
  const still = new Set((await askLeaders()).map(keyOf))
  return blockers.filter((one) => still.has(keyOf(one)))
}
