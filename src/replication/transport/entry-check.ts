// Rejects the messages that no correct replica sends and that would break an invariant of the local
// log. A peer's message is input, so it must never reach an assertion.
import { FormatError } from '../../base/errors.ts'
import type { EpochStart, Message } from '../core/messages.ts'

const isLineage = (lineage: readonly EpochStart[]): boolean =>
  lineage.every(({ epoch, start }, i) => {
    const before = lineage[i - 1] ?? { epoch: -1, start: 0 }
    return epoch > before.epoch && start >= before.start
  })

function isPossible(message: Message): boolean {
  if (message.kind === 'append') {
    // Records belong to an epoch.
    const isEmpty = message.to <= message.end && message.parts.every(({ length }) => length === 0)
    return message.lastEpoch >= 0 || isEmpty
  }
  if (message.kind === 'start') return message.started > Math.max(message.lastEpoch, -1)
  if (message.kind === 'begin') return isLineage(message.lineage)
  if (message.kind !== 'reset') return true
  return message.logStart >= 0 && message.logStart <= message.base && isLineage(message.lineage)
}

/** Throws FormatError if `message` contradicts itself. */
export function checkMessage(message: Message): void {
  if (!isPossible(message)) throw new FormatError(`A replication ${message.kind} is impossible`)
}
