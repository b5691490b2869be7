// Checks access to the data that a fork inherits. The fork's own log names its sources, and any
// writer of that topic can forge the entry. Unchecked, it would let that writer read every topic.
import type { Caller } from '../auth/caller.ts'
import type { StreamState } from './log/state.ts'
import type { Streams } from './log/streams.ts'
import { isStreamTopic } from './names.ts'

/** Maximum length of a chain of forks that is followed. */
const ANCESTORS_MAX = 64

/**
 * Throws a 403 problem unless the caller may read all inherited pieces. Under ACLs that takes Read
 * on each source. A grant on the fork is enough otherwise, if the sources have recorded the fork.
 */
export async function checkInherited(
  streams: Streams,
  caller: Caller | undefined,
  fork: { readonly topicId: string; readonly state: StreamState },
): Promise<void> {
  if (caller === undefined) return
  let { topicId, state } = fork
  // A forged name may be any JSON value. It would evade a deny, and become a string in a URL.
  const pieces: readonly { readonly topic: unknown }[] = state.created?.pieces ?? []
  const unproven = new Set(Array.from(pieces, ({ topic }) => String(topic)))
  const needsProof = (): boolean =>
    caller.authorizer === null && [...unproven].some((topic) => !caller.may('read', topic))
  for (let depth = 0; depth < ANCESTORS_MAX && needsProof(); depth++) {
    const name = state.created?.source ?? null
    const source = name !== null && isStreamTopic(name) ? await streams.openTopic(name) : null
    if (source?.follower.state.forks.has(topicId) !== true) break
    unproven.delete(source.follower.topic.name)
    topicId = source.follower.topic.id
    state = source.follower.state
  }
  for (const topic of unproven) caller.check('read', topic)
}
