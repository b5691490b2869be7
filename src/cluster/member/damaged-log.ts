// Decides whether a broker may replace a metadata log that it cannot read. That is safe once
// another broker is the controller, because the quorum then has every committed entry without this
// log. Until then the broker changes nothing.
import { OperatingError } from '../../base/errors.ts'
import { sleep } from '../../flow/backoff.ts'
import { RETRY_MS } from '../../flow/retry-policies.ts'
import type { AddressBook } from './address-book.ts'
import type { MemberContext } from './context.ts'
import { reminders } from './discovery.ts'
import { IDENTIFY, QUORUM_STATUS } from './methods.ts'

/** If all peers respond for this many sessions and elect no controller, they need this log. */
const ELECTION_SESSIONS = 20

const advice = (book: AddressBook): string =>
  book.isClustered
    ? 'restore the data directory from a backup. If another broker has the metadata, follow its ' +
      '"no controller" log line, and then start this broker with an empty directory and --join'
    : 'restore the data directory from a backup, or rebuild it with ' +
      '"stratalog tier restore --store URL --data-dir DIR"'

/** Resolves once another broker is the controller. Throws `corrupt` if none can be. */
export async function awaitOtherController(
  context: MemberContext,
  book: AddressBook,
  damage: Error,
): Promise<void> {
  const { peers, clock, options, signal, telemetry } = context
  let allUpMs = clock.monotonicMs()
  const isReminderDue = reminders(context)
  while (
    book.isClustered &&
    clock.monotonicMs() - allUpMs < ELECTION_SESSIONS * options.sessionMs
  ) {
    const limits = { deadlineMs: clock.monotonicMs() + options.sessionMs }
    const known = [...book.peers(), ...options.listed, ...options.join]
    const targets = known.map(({ host, port }) => ({ host, port }))
    const calls = targets.map((to) => peers.call(QUORUM_STATUS, to, {}, limits))
    if (await Promise.any(calls).then(Boolean, () => false)) return
    const greetings = targets.map((to) => peers.call(IDENTIFY, to, {}, limits))
    if (!(await Promise.all(greetings).then(Boolean, () => false))) allUpMs = clock.monotonicMs()
    if (isReminderDue()) {
      telemetry.log('warn', 'waiting for other brokers', {
        reasons: [damage.message],
        advice: `start the other brokers. If they are lost, ${advice(book)}`,
      })
    }
    await sleep(clock, RETRY_MS.start, signal)
  }
  const text = `${damage.message}. No other broker can replace the metadata: ${advice(book)}`
  throw new OperatingError('corrupt', text, damage)
}
