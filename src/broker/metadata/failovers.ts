// Adapts Metadata responses to the moments after a broker's process has died. A client asks for the
// new leader as soon as its connection breaks. librdkafka waits up to a second before it asks
// again, so that first response must be usable:
//
// - It waits until the controller has fenced the broker, and therefore names the new leaders.
// - It still lists the dead broker. If a response moves a partition and also removes its old leader
//   from the list, librdkafka 2.16 forgets the new leader, and a consumer can deadlock. The time
//   counts from the fencing, which comes late for a broker that hangs or without a controller.
import type { ImageDelta } from '../../cluster/image-delta.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import { sleep } from '../../flow/backoff.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'

/** Without a controller no broker is fenced, so the wait needs a limit. */
const WAIT_MS_MAX = 500
const LISTED_MS = 2000
/** A client can notice a crash this much earlier than another broker does. */
const NOTICE_MS = 2
const PROBE_WAIT_MS_MAX = 50

interface Death {
  readonly brokerEpoch: number
  readonly atMs: number
}

/** Follows the member's peers and metadata until the member closes. */
export function watchFailovers(clock: Clock, member: ClusterMember): Failovers {
  const failovers = new Failovers(
    clock,
    () => member.image(),
    () => member.isProbing,
  )
  member.peers.onDown((id) => failovers.onDown(id))
  member.subscribe((delta) => failovers.onMetadata(delta))
  return failovers
}

/** The brokers that died before they were fenced. */
export class Failovers {
  readonly #clock: Clock
  readonly #image: () => ClusterImage
  readonly #isProbing: () => boolean
  readonly #deaths = new Map<number, Death>()
  readonly #fencedMs = new Map<number, number>()
  #wait: { readonly done: Promise<void>; readonly end: Cancel } | null = null

  constructor(clock: Clock, image: () => ClusterImage, isProbing: () => boolean) {
    this.#isProbing = isProbing
    this.#clock = clock
    this.#image = image
  }

  /** Takes evidence that a broker's process has died. */
  onDown(id: number): void {
    const broker = this.#image().broker(id)
    if (broker?.fenced !== false || this.#deaths.get(id)?.brokerEpoch === broker.epoch) return
    this.#deaths.set(id, { brokerEpoch: broker.epoch, atMs: this.#clock.monotonicMs() })
  }

  /** Notes a failover in the new metadata, and ends the wait for it. */
  onMetadata({ before, image, brokers, partitions }: ImageDelta): void {
    for (const id of brokers) {
      if (!before.isLive(id) || image.isLive(id)) continue
      const hasFailed =
        this.#deaths.get(id)?.brokerEpoch === before.broker(id)?.epoch ||
        partitions.some(({ topicId, index }) => before.partition(topicId, index)?.leader === id)
      if (hasFailed) this.#fencedMs.set(id, this.#clock.monotonicMs())
    }
    if (this.#waitMs() === 0) this.#wait?.end()
  }

  /** Resolves when the dead brokers are fenced or the wait is over. Null for a single broker. */
  pending(): Promise<void> | null {
    if (this.#image().isAlone) return null
    return this.#awaitEvidence().then(() => this.#awaitFencing() ?? undefined)
  }

  async #awaitEvidence(): Promise<void> {
    const deadlineMs = this.#clock.monotonicMs() + PROBE_WAIT_MS_MAX
    await sleep(this.#clock, NOTICE_MS)
    // A timer can fire before the resets that have already arrived are read.
    do await sleep(this.#clock, 1)
    while (this.#isProbing() && this.#clock.monotonicMs() < deadlineMs)
  }

  #awaitFencing(): Promise<void> | null {
    const waitMs = this.#waitMs()
    if (waitMs === 0) return null
    if (this.#wait === null) {
      const { promise: done, resolve } = Promise.withResolvers<undefined>()
      const end = (): void => {
        cancel()
        this.#wait = null
        resolve(undefined)
      }
      const cancel = this.#clock.after(waitMs, end)
      this.#wait = { done, end }
    }
    return this.#wait.done
  }

  /** Whether the registered process of a broker is known to have died. */
  isDead(id: number): boolean {
    const death = this.#deaths.get(id)
    return death !== undefined && death.brokerEpoch === this.#image().broker(id)?.epoch
  }

  /** Whether a fenced broker stays in the list of brokers. */
  isListed(id: number): boolean {
    return this.#clock.monotonicMs() < (this.#fencedMs.get(id) ?? -Infinity) + LISTED_MS
  }

  #waitMs(): number {
    let waitMs = 0
    for (const [id, { brokerEpoch, atMs }] of this.#deaths) {
      const broker = this.#image().broker(id)
      if (broker?.epoch !== brokerEpoch || broker.fenced) continue
      waitMs = Math.max(waitMs, atMs + WAIT_MS_MAX - this.#clock.monotonicMs())
    }
    return waitMs
  }
}
