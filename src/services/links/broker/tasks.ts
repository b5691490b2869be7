// Runs the work of links on the broker that leads a partition. Arguments and results are JSON.
//
// A task starts only once its broker has the caller's metadata. A leader that reports the end of a
// frozen topic therefore appends to it no more, and neither does any later leader.
import { ErrorCode } from '../../../base/error-codes.ts'
import { FormatError, KafkaError, OperatingError } from '../../../base/errors.ts'
import type { Target } from '../../../broker/cluster-log/partition-lookup.ts'
import type { ControllerApi } from '../../../cluster/controller-api.ts'
import type { Outcome } from '../../../cluster/decision.ts'
import type { LinkChange } from '../../../cluster/links/decide.ts'
import { decodeValues, encodeValues } from '../../../cluster/member/forward/plain-data.ts'
import { RUN_TASK, type LinkDeps } from './context.ts'

const CALL_MS = 3000

/** Runs a task on a broker, which may be this one. */
export type Task<Q, R> = (brokerId: number, request: Q) => Promise<R>

/** Returns an error of the environment, and throws a bug. */
export function expected(error: unknown): Error {
  if (error instanceof OperatingError || error instanceof KafkaError) return error
  if (error instanceof FormatError) return error
  throw error
}

/** Resolves to null if the environment fails the work. */
export const orNull = <T>(work: Promise<T>): Promise<T | null> =>
  work.catch((error: unknown) => {
    expected(error)
    return null
  })

/** Returns the error for work that the caller repeats. */
export const later = (text: string): OperatingError => new OperatingError('retry', text)

/** Commits a change, and waits until this broker's image has it. */
export async function commit(
  deps: LinkDeps,
  change: LinkChange,
  controller: ControllerApi = deps.member.controller,
): Promise<readonly Outcome[]> {
  return controller.alterLink(change).finally(() => deps.log.fresh.catchUp())
}

/** Like `commit`, but throws if a topic is refused. */
export async function commitAll(
  deps: LinkDeps,
  change: LinkChange,
  controller?: ControllerApi,
): Promise<void> {
  const failure = (await commit(deps, change, controller)).find(
    ({ code }) => code !== ErrorCode.NONE,
  )
  if (failure !== undefined) throw new KafkaError(failure.code, failure.message ?? '')
}

/** The tasks of one broker. */
export class Tasks {
  readonly #deps: LinkDeps
  readonly #handlers = new Map<unknown, (request: never) => unknown>()

  constructor(deps: LinkDeps) {
    this.#deps = deps
  }

  /** Serves a task under a name that all brokers share, and returns its caller. */
  define<Q, R>(
    name: string,
    handle: (request: Q) => Promise<R> | R,
    timeoutMs = CALL_MS,
  ): Task<Q, R> {
    const { member } = this.#deps
    this.#handlers.set(name, handle)
    return async (brokerId, request) => {
      if (brokerId === member.peers.selfId) return handle(request)
      if (!member.image().isLive(brokerId)) throw later('A partition of this cluster has no leader')
      const body = encodeValues([name, member.image().version, request])
      const response = await member.peers.call(RUN_TASK, brokerId, { body }, { timeoutMs })
      return decodeValues(response.body)[0] as R
    }
  }

  /** Runs the task of another broker. */
  async serve(body: Uint8Array): Promise<Uint8Array> {
    const [name, version, request] = decodeValues(body)
    if (this.#deps.member.image().version < Number(version)) await this.#deps.log.fresh.catchUp()
    const handle = this.#handlers.get(name)
    if (handle === undefined) throw later(`This broker lacks the task ${String(name)}`)
    return encodeValues([await handle(request as never)])
  }

  /** Gives each leader its partitions, and joins the results. Throws only after all have ended. */
  async atLeaders<Item extends Target, R>(
    items: readonly Item[],
    task: Task<Item[], readonly R[]>,
  ): Promise<R[]> {
    const image = this.#deps.member.image()
    const led = Map.groupBy(
      items,
      ({ topicId, partition }) => image.partition(topicId, partition)?.leader ?? -1,
    )
    const calls = Array.from(led, ([id, own]) => task(id, own))
    await Promise.allSettled(calls)
    return (await Promise.all(calls)).flatMap((results) => results)
  }
}
