// The pushes that one broker runs: those whose queue group it coordinates. One owner keeps the
// concurrency and the rate of a push exact. A former owner does no harm, because every record is
// leased from its leader. This file also stores the number of lost records.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { leaderOf } from '../../../broker/cluster-log/partition-lookup.ts'
import type { ImageDelta } from '../../../cluster/image-delta.ts'
import { topicsAmong } from '../../../cluster/json-values.ts'
import { PUSHES, PUSH_GROUPS, offsetIn, pushOf, pushesOf } from '../../../cluster/pushes.ts'
import { bothLost, type Lost } from '../../../cluster/pushes.ts'
import { OFFSETS_TOPIC } from '../../../cluster/topic-name.ts'
import { within } from '../../../flow/backoff.ts'
import { Loop } from '../../../flow/loop.ts'
import { SERVICE_RETRY } from '../../../flow/retry-policies.ts'
import type { PushStatus } from '../ports/pushes.ts'
import type { Attempts } from './attempt.ts'
import type { PushDeps } from './context.ts'
import type { CourierDeps } from './courier.ts'
import { registerGauges } from './gauges.ts'
import { forget, hurry, lostIn, measure, pin } from './progress.ts'
import { Run } from './run.ts'
import { expected, homeOf, type Tasks } from './tasks.ts'

/** A listing waits this long for the pushes that have just started. */
const LOOK_MS = 1000

/** The runs of one broker. */
export class Owner {
  readonly tasks: Tasks
  readonly #deps: CourierDeps
  readonly #runs = new Map<string, Run>()
  readonly #closing = new Set<Promise<void>>()
  /** By push: the offsets that this broker's leaders have lost, until they are stored. */
  readonly #losses = new Map<string, Lost>()
  readonly #storing: Loop

  constructor(broker: PushDeps, attempts: Attempts) {
    const { ports, supervisor, member } = broker
    this.#deps = { ...broker, attempts, memory: { bytes: 0, couriers: 0 } }
    this.#storing = new Loop(
      { clock: ports.clock, background: (name, work) => supervisor.watch(name, work) },
      {
        name: 'store the losses of pushes',
        round: () => this.#storeLosses(),
        pauseMs: Infinity,
        backoff: SERVICE_RETRY,
        onFailure: expected,
      },
    )
    this.tasks = {
      list: async () => {
        const looks = Array.from(this.#runs.values(), (run) => run.looked)
        await within(ports.clock, LOOK_MS, Promise.all(looks))
        return this.#statuses()
      },
      measure: (input) => measure(broker, input),
      pin: (input) => pin(broker, input),
      describe: async ({ name }) => {
        const run = this.#runOf(name)
        return run.status(true, await run.measure().catch(expected))
      },
      replay: ({ name, ...jobs }) => {
        this.#runOf(name).replayed.add(jobs)
        return Promise.resolve(null)
      },
      hurry: (input) => hurry(broker, input),
      wake: async ({ endsOrder, ...key }) => {
        await leaderOf(broker.partitions, key)
        await broker.queueLeader.loaded()?.queues[endsOrder ? 'reset' : 'hurry'](key)
        return null
      },
      forget: async ({ name, topic, revision }) => {
        if (revision !== (pushOf(member.image(), name)?.revision ?? 0))
          throw new KafkaError(ErrorCode.OPERATION_NOT_ATTEMPTED, 'The push has just changed.')
        return forget(broker, name, topic)
      },
    }
  }

  start(): void {
    const { ports, member, queueLeader, settings } = this.#deps
    this.#storing.start()
    queueLeader.onGone((at, { from, to }, cause) => {
      const [name] = topicsAmong([at.groupId], PUSH_GROUPS)
      const push = name === undefined ? undefined : pushOf(member.image(), name)
      if (push === undefined) return
      const topic = member.image().topicById(at.topicId)
      const isCompacted = cause === 'absent' && topic && settings.topic(topic.configs).isCompacting
      const first = isCompacted ? Math.max(from, offsetIn(push.past, at)) : from
      this.#lose(push.name, lostIn(member.image(), push, at, { from: first, to }))
    })
    registerGauges(ports.telemetry, () => this.#statuses())
    this.follow(null)
  }

  /** Starts and ends runs to match the metadata, and lets the others follow it. */
  follow(delta: ImageDelta | null): void {
    if (this.#storing.isClosed) return
    const { member, memory } = this.#deps
    const image = member.image()
    const mayMove = delta?.before.topicByName(OFFSETS_TOPIC) !== image.topicByName(OFFSETS_TOPIC)
    const changed = topicsAmong(delta?.scopedConfigs ?? [], PUSHES)
    for (const name of changed.concat(mayMove ? pushesOf(image).map((one) => one.name) : [])) {
      const { topicId, partition } = homeOf(image, name)
      const isOwn = image.partition(topicId, partition)?.leader === member.peers.selfId
      const push = isOwn ? pushOf(image, name) : undefined
      const former = this.#runs.get(name)?.push
      if (former?.createdMs !== push?.createdMs || former?.topic !== push?.topic) this.#end(name)
      if (push && !this.#runs.has(name)) this.#runs.set(name, new Run(this.#deps, push))
    }
    memory.couriers = this.#runs.size
    for (const run of this.#runs.values()) run.follow()
  }

  async close(): Promise<void> {
    this.#storing.stop()
    for (const name of this.#runs.keys()) this.#end(name)
    await Promise.all(this.#closing)
  }

  #runOf(name: string): Run {
    const run = this.#runs.get(name)
    if (run !== undefined) return run
    throw new KafkaError(ErrorCode.NOT_COORDINATOR, 'The push is moving')
  }

  #end(name: string): void {
    const closing = this.#runs.get(name)?.close()
    if (closing === undefined) return
    this.#runs.delete(name)
    this.#closing.add(closing)
    this.#deps.supervisor.watch(
      'end a push',
      closing.finally(() => this.#closing.delete(closing)),
    )
  }

  #statuses(): PushStatus[] {
    return Array.from(this.#runs.values(), (run) => run.status(false))
  }

  #lose(name: string, lost: Lost): void {
    if (lost === 0) return
    this.#losses.set(name, bothLost(this.#lostOf(name), lost))
    this.#storing.wake()
  }

  #lostOf(name: string): Lost {
    const lost = this.#losses.get(name)
    return lost === undefined ? 0 : lost
  }

  async #storeLosses(): Promise<void> {
    for (const [name, lost] of this.#losses) {
      await this.#deps.member.controller.alterPush({ name, lost })
      const all = this.#lostOf(name)
      this.#losses.delete(name)
      if (all !== lost) this.#losses.set(name, all === null ? null : all - (lost ?? 0))
    }
  }
}
