// The purge rule: a log continues a copy only if that copy has missed nothing that the log has
// purged. A purge removes a record that cancels older ones, such as a tombstone. A copy that has
// the older ones and never gets that record would keep them for ever, so it starts again instead.
//
// The rule needs no agreement. A replica purges when it likes, and no absent one holds it back.
//
// A replica that starts again stays whole. Only committed records are purged, so W other members
// have held everything up to the purge offset, and every seal still includes one of them.
import type { Begin } from './messages.ts'
import type { CoreLog, Stream } from './state.ts'

/**
 * Whether the sender of `begin` may continue this log at `end`. A log that ends below its own purge
 * offset is an unfinished copy. It has no record that is cancelled below that offset, and it keeps
 * that property with any sender that has it too.
 */
export function mayContinue({ purgedTo }: CoreLog, sender: Begin, end: number): boolean {
  if (end >= Math.max(purgedTo, sender.purgedTo)) return true
  return sender.purgedTo <= purgedTo && purgedTo <= sender.cleanedTo
}

/** Whether the log has purged records that the stream has yet to send, since the stream began. */
export const isOvertakenByPurge = (log: CoreLog, stream: Stream): boolean =>
  log.purgedTo > stream.purgedTo && log.purgedTo > stream.end
