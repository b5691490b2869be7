// Finds the topics that match the patterns of consumer groups. A search runs in short slices with
// pauses between them, so the searches of a broker together use at most a quarter of its thread.
// A costly pattern slows the other searches, but no request.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { compileStepwise } from '../../../../base/regex/regex.ts'
import { sleep } from '../../../../flow/backoff.ts'
import type { GroupCoordinator } from '../coordinator.ts'
import type { ConsumerGroup } from './group.ts'

/** Maximum concurrent searches. A member's next heartbeat asks again. */
const SEARCHES_MAX = 256
const SLICE_MS = 2
/** The pause after a slice, as a multiple of its duration and of the number of searches. */
const PAUSE_FACTOR = 3

/** One pattern of one group. */
export interface Search {
  readonly groupId: string
  readonly group: ConsumerGroup
  /** A valid pattern. */
  readonly pattern: string
  /** Whether the member that asked may see a topic. */
  readonly mayDescribe: (topic: string) => boolean
}

/** The searches of one broker. Each group has one at a time. */
export class PatternSearches {
  readonly #groups: GroupCoordinator
  readonly #running = new Set<string>()

  constructor(groups: GroupCoordinator) {
    this.#groups = groups
  }

  /** Starts a search, unless the group or the broker is busy. */
  start(search: Search): void {
    const { groupId } = search
    if (this.#running.has(groupId) || this.#running.size >= SEARCHES_MAX) return
    this.#running.add(groupId)
    void this.#run(search).finally(() => this.#running.delete(groupId))
  }

  async #run(search: Search): Promise<void> {
    const { groupId, pattern } = search
    const { clock, modern, telemetry } = this.#groups.ports
    // The caller is inside a change of the group, which must end first.
    await sleep(clock, 0)
    const version = modern.topics.version()
    const topics: string[] = []
    const steps = matchAll(search, [...modern.topics.names()], topics)
    let startMs = clock.monotonicMs()
    while (steps.next().done !== true) {
      const usedMs = clock.monotonicMs() - startMs
      if (usedMs < SLICE_MS) continue
      await sleep(clock, Math.min(usedMs, 2 * SLICE_MS) * PAUSE_FACTOR * this.#running.size)
      if (!this.#isWanted(search)) return
      startMs = clock.monotonicMs()
    }
    const resolution = { topics: topics.sort(), version, timestamp: clock.wallMs() }
    const refusal = await this.#groups.change(
      { type: 'consumer', groupId, mode: 'write' },
      (group: ConsumerGroup) => (group.resolve(pattern, resolution), null),
    )
    // No member waits for this result, so only the log can tell.
    if (refusal?.errorCode !== ErrorCode.UNKNOWN_SERVER_ERROR) return
    telemetry.log('warn', 'group.pattern-too-large', { groupId, pattern, topics: topics.length })
  }

  #isWanted({ groupId, group, pattern }: Search): boolean {
    const partition = this.#groups.locate(groupId)
    const isServed = typeof partition !== 'number' && partition.shard.get(groupId)?.group === group
    return isServed && group.usesPattern(pattern)
  }
}

function* matchAll(search: Search, names: readonly string[], found: string[]): Generator<void> {
  const matches = compileStepwise(search.pattern)
  for (const name of names) {
    if ((yield* matches(name)) && search.mayDescribe(name)) found.push(name)
    yield
  }
}
