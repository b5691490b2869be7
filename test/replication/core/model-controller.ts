// The bounds of a search, and the controller's two decisions about a partition: it opens an epoch
// and it settles a copyset. The search lets it open an epoch at any time with any member as leader.
import type { Assignment } from '../../../src/replication/core/state.ts'

/** The events that a scenario limits. All other steps follow from them. */
export const LIMITED = [
  'elect',
  'append',
  'break',
  'restart',
  'lose',
  'tear',
  'hide',
  'remove',
  'trim',
  'fail',
  'retry',
  'wait',
  'replace',
  'swap',
  'compact',
] as const

/** A limited event at replica `id`, and the replicas that stand still until the next one. */
export interface ScriptedEvent {
  readonly kind: string
  readonly id: number
  /** Whether the event waits until the running replicas are at rest. */
  readonly waits: boolean
  readonly paused: readonly number[]
}

/** The bounds of a search. Replicas are numbered from 0, and replica 0 leads epoch 1. */
export interface Scenario {
  readonly replicas: number
  /** The copysets that the controller chooses from. Epoch 1 has the first. Others are learners. */
  readonly copysets: readonly (readonly number[])[]
  /** How often each event may happen. The default is 0. */
  readonly limits: Partial<Record<(typeof LIMITED)[number], number>>
  /** The replicas that may be elected. Omitting a symmetric one saves states. Default: all. */
  readonly leaders?: readonly number[]
  /** Fixes the order of the limited events. Progress is not checked. */
  readonly script?: readonly ScriptedEvent[]
  /** The replica whose process `replace` leaves hanging. `swap` switches between the two. */
  readonly replaced?: number
  /** The default is a majority. */
  readonly quorum?: 'strong' | 'available'
  readonly acceptsLoss?: Assignment['acceptsLoss']
  /** Whether only progress is checked. */
  readonly allowsLoss?: boolean
  /** Whether the search begins with the partition's creation instead of an open epoch 1. */
  readonly isNew?: boolean
  /** Local steps that happen at once, which saves states. */
  readonly instant?: readonly ('hold' | 'pump' | 'resume')[]
}

function quorumsOf({ quorum }: Scenario, size: number): { write: number; seal: number } {
  if (quorum === 'available') return { write: 1, seal: 1 }
  const write = quorum === 'strong' ? size : (size >> 1) + 1
  return { write, seal: size - write + 1 }
}

/** The metadata of the epoch after `before`, or of a new partition. */
export function openEpoch(
  scenario: Scenario,
  before: Assignment | null,
  leader: number,
  copyset: readonly number[],
): Assignment {
  const live = Array.from({ length: scenario.replicas }, (_, id) => id)
  const first = copyset.length === 1 ? { copyset, quorum: 1 } : { copyset: [], quorum: 0 }
  const sealing = before === null ? first : before.sealing
  return {
    epoch: (before?.epoch ?? 0) + 1,
    leader,
    copyset,
    write: quorumsOf(scenario, copyset.length).write,
    learners: live.filter((id) => !copyset.includes(id)),
    live,
    sealing,
    isSettled: sealing.copyset.join() === copyset.join(),
    isAvailable: scenario.quorum === 'available',
    acceptsLoss: scenario.acceptsLoss ?? 'never',
  }
}

/** Whether the controller grants a request to settle epoch `asked`. */
export const maySettle = ({ epoch, isSettled }: Assignment, asked: number): boolean =>
  !isSettled && asked === epoch

/** The metadata after the copyset has been settled. */
export function settle(scenario: Scenario, before: Assignment): Assignment {
  const { copyset } = before
  const sealing = { copyset, quorum: quorumsOf(scenario, copyset.length).seal }
  return { ...before, sealing, isSettled: true }
}
