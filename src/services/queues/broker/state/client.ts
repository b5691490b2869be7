// Sends requests to the queue coordinators of the cluster. The requests of one turn share a call
// for each state partition, and a call is repeated through a failover. Every request is safe to
// repeat. The coordinators' topic is created by the first request that creates a state.
import { ErrorCode, errorName } from '../../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../../base/errors.ts'
import { nextTurn } from '../../../../base/slices.ts'
import { QUEUE_FEATURE } from '../../../../cluster/decide/features.ts'
import { QUEUE_STATE_TOPIC } from '../../../../cluster/topic-name.ts'
import { NO_STATE, outcome, Step } from '../../core/state/shard.ts'
import type { StateRequest, StateResult } from '../../core/state/shard.ts'
import type { QueuePartitionKey, QueueState } from '../../ports/state.ts'
import type { QueueStateDeps } from './context.ts'
import type { QueueCoordinator } from './coordinator.ts'
import { RUN } from './methods.ts'

const { NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE } = ErrorCode
const UNAVAILABLE: readonly number[] = [
  NOT_COORDINATOR,
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
]

/** Maximum requests to the queue coordinators that one job or query has in flight. */
export const CONCURRENCY = 500
/** Maximum requests without a result. Further ones get COORDINATOR_NOT_AVAILABLE. */
const PENDING_MAX = 100_000
/** Maximum requests in a call, and their estimated size after which a call takes no more. */
const CALL_REQUESTS_MAX = 100
const CALL_BYTES_MAX = 1_000_000

interface Call {
  readonly requests: StateRequest[]
  readonly results: Promise<readonly StateResult[]>
  bytes: number
}

/** Throws the codes after which `ClusterLog.route` looks for the coordinator again. */
export function requireCoordinator(code: number): void {
  if (!UNAVAILABLE.includes(code)) return
  throw new KafkaError(code, `The coordinator is unavailable: ${errorName(code)}`)
}

/** Returns the code for a call that did not reach its coordinator. Rethrows a bug. */
export function failureCode(error: unknown): number {
  if (!(error instanceof KafkaError || error instanceof OperatingError)) throw error
  const isRefused = error instanceof KafkaError && error.code === ErrorCode.UNSUPPORTED_VERSION
  return isRefused ? error.code : COORDINATOR_NOT_AVAILABLE
}

/** Reaches the state of any queue partition. */
export class QueueStateClient {
  readonly #deps: QueueStateDeps
  readonly #coordinator: QueueCoordinator
  /** The calls that leave at the end of this turn, by state partition. */
  readonly #open = new Map<number, Call>()
  #pending = 0

  constructor(deps: QueueStateDeps, coordinator: QueueCoordinator) {
    this.#deps = deps
    this.#coordinator = coordinator
  }

  /** Finalizes the feature and creates the coordinators' topic. Throws if that fails. */
  async enable(): Promise<void> {
    const { gates, creator, log } = this.#deps
    const isReady = (): boolean => this.#coordinator.topic !== undefined
    if (isReady()) return
    await gates.open(QUEUE_FEATURE)
    const created = await creator.createOne(QUEUE_STATE_TOPIC)
    if (!isReady()) await log.fresh.catchUp()
    if (isReady()) return
    const text = `Cannot create ${QUEUE_STATE_TOPIC}: ${created?.message ?? 'try again later'}`
    throw new KafkaError(COORDINATOR_NOT_AVAILABLE, text)
  }

  /** Runs one step of shard.ts. A failure to reach the coordinator is a result too. */
  async run(step: number, key: QueuePartitionKey, of?: Partial<QueueState>): Promise<StateResult> {
    if (this.#pending >= PENDING_MAX) return outcome(COORDINATOR_NOT_AVAILABLE)
    const { groupId, topicId, partition } = key
    this.#pending++
    try {
      if (this.#coordinator.topic === undefined) {
        const creates = step === Step.CREATE || step === Step.RESET || step === Step.ADOPT
        await (creates ? this.enable() : this.#deps.log.fresh.catchUp())
      }
      const { topic } = this.#coordinator
      if (topic === undefined) return outcome(ErrorCode.GROUP_ID_NOT_FOUND)
      const request = { ...NO_STATE, ...of, step, groupId, topicId, partition }
      const call = this.#callTo(topic.id, this.#coordinator.partitionFor(key))
      const at = call.requests.push(request) - 1
      call.bytes += 3 * groupId.length + 20 * request.stateBatches.length
      return (await call.results)[at] ?? outcome(COORDINATOR_NOT_AVAILABLE)
    } catch (error) {
      return outcome(failureCode(error))
    } finally {
      this.#pending--
    }
  }

  #callTo(topicId: string, partition: number): Call {
    const open = this.#open.get(partition)
    if (open && open.requests.length < CALL_REQUESTS_MAX && open.bytes < CALL_BYTES_MAX) return open
    const { ports, log } = this.#deps
    const requests: StateRequest[] = []
    const check = ({ results }: { readonly results: readonly StateResult[] }) => {
      // The requests have one shard, so an outage fails them all.
      if (results.every(({ code }) => code !== 0)) requireCoordinator(results[0]?.code ?? 0)
      const known = (one: StateResult): StateResult =>
        UNAVAILABLE.includes(one.code) ? outcome(COORDINATOR_NOT_AVAILABLE) : one
      return { results: results.map(known) }
    }
    const results = nextTurn(ports.clock).then(async () => {
      if (this.#open.get(partition)?.requests === requests) this.#open.delete(partition)
      const at = { topicId, partition }
      return (await log.atLeader(at, RUN, { requests }, 'idempotent write', { check })).results
    })
    const call = { requests, results, bytes: 0 }
    this.#open.set(partition, call)
    return call
  }
}
