// Offers the controller's methods on every broker. A call goes to the current controller, and is
// repeated when that one fails or changes, until one deadline. It resolves once the local image
// shows its result. Without a quorum it fails with REQUEST_TIMED_OUT.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError, asError } from '../../../base/errors.ts'
import { backoffMs } from '../../../flow/backoff.ts'
import type { ControllerApi } from '../../controller-api.ts'
import { CONTROLLER_METHODS } from '../../controller-api.ts'
import type { Author } from '../../security/revoked.ts'
import type { MemberContext } from '../context.ts'
import { FORWARD } from '../methods.ts'
import type { Quorum } from '../quorum.ts'
import { voterIds } from '../quorum.ts'
import { FAILOVER_RETRY } from '../../../flow/retry-policies.ts'
import type { ControllerService, MethodName } from './controller-service.ts'
import { decodeValues, encodeValues } from './plain-data.ts'
import { correctRetried } from './retried-results.ts'

/**
 * A call fails after this many sessions without a controller, so clients get the reason in time.
 */
const LEADERLESS_SESSIONS = 4
/** Maximum calls in progress. Further calls get NOT_CONTROLLER, which clients retry. */
const CALLS_MAX = 10_000

/** Whether a call failed because of the network or a change of controller. */
export const isTransient = (error: unknown): boolean =>
  error instanceof KafkaError
    ? error.code === ErrorCode.NOT_CONTROLLER || error.code === ErrorCode.REQUEST_TIMED_OUT
    : error instanceof OperatingError

/** The limits of one attempt. */
type Limits = Readonly<{ deadlineMs: number; signal: AbortSignal }>

/** The client of a call. The controller judges its login, and this broker its rights. */
interface Sender {
  readonly author?: Author | undefined
  readonly verify?: (() => void) | undefined
}

const timedOut = (text: string): KafkaError => new KafkaError(ErrorCode.REQUEST_TIMED_OUT, text)

/** Runs `verify` before an attempt. After the first, its refusal counts like the controller's. */
function judge(verify: () => void, attempt: number): void {
  try {
    verify()
  } catch (error) {
    if (attempt === 1) throw error
    throw new KafkaError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, asError(error).message)
  }
}

/** Sends calls to the controller. */
export class Forwarder {
  readonly #context: MemberContext
  readonly #quorum: Quorum
  readonly #service: ControllerService
  #calls = 0
  readonly api: ControllerApi

  constructor(context: MemberContext, quorum: Quorum, service: ControllerService) {
    this.#context = context
    this.#quorum = quorum
    this.#service = service
    this.api = this.apiFor()
  }

  /** Returns the methods for a client. They fail once its login or a right has ended. */
  apiFor(sender: Sender = {}): ControllerApi {
    const methods = CONTROLLER_METHODS.map((name) => [
      name,
      (...args: unknown[]) => this.#call(name, args, sender),
    ])
    return Object.fromEntries(methods) as ControllerApi
  }

  async #call(method: MethodName, args: readonly unknown[], sender: Sender): Promise<unknown> {
    const { author, verify } = sender
    const { peers, crypto, conditions, clock, options } = this.#context
    if (options.store.member === null) return this.#service.run(method, args, author)
    const { node } = this.#quorum
    const before = node.image()
    const id = crypto.uuid()
    let attempts = 0
    const result = await this.atController(async (controllerId, limits) => {
      if (verify !== undefined) {
        await this.#quorum.driver.read()
        limits.signal.throwIfAborted()
      }
      attempts += 1
      if (verify !== undefined) judge(verify, attempts)
      if (controllerId === peers.selfId) return this.#service.run(method, args, author)
      const request = {
        id,
        method,
        body: encodeValues(args),
        author: author ? JSON.stringify(author) : '',
      }
      const { version, body } = await peers.call(FORWARD, controllerId, request, limits)
      const leftMs = limits.deadlineMs - clock.monotonicMs()
      if (await conditions.wait(() => node.image().version >= version, leftMs))
        return decodeValues(body)[0]
      throw timedOut('The change is committed, but this broker has not received it')
    }).catch((error: unknown) => {
      // An earlier attempt may have been committed before the access ended.
      const { CLUSTER_AUTHORIZATION_FAILED: ENDED } = ErrorCode
      const isUnknown = attempts > 1 && error instanceof KafkaError && error.code === ENDED
      throw isUnknown ? timedOut(`The change may be committed. ${error.message}`) : error
    })
    return attempts === 1
      ? result
      : correctRetried(method, args, result, { before, after: node.image() })
  }

  /** Repeats `attempt` until it succeeds. Its signal aborts when the controller changes. */
  async atController<T>(
    attempt: (controllerId: number, limits: Limits) => Promise<T>,
    deadlineMs: number = this.#context.clock.monotonicMs() + this.#context.options.requestTimeoutMs,
  ): Promise<T> {
    const { clock, conditions, signal } = this.#context
    if (this.#calls >= CALLS_MAX) {
      throw new KafkaError(ErrorCode.NOT_CONTROLLER, 'Too many calls wait for the controller')
    }
    this.#calls += 1
    try {
      for (let number = 1; ; number++) {
        const waitMs = backoffMs(number, FAILOVER_RETRY)
        const controllerId = await this.#findController(deadlineMs)
        try {
          return await this.#attempt(attempt, controllerId, deadlineMs)
        } catch (error) {
          if (!isTransient(error)) throw error
          if (signal.aborted || clock.monotonicMs() + waitMs >= deadlineMs) {
            throw timedOut(`Cannot reach the controller: ${asError(error).message}`)
          }
        }
        await conditions.wait(() => this.#quorum.leaderId !== controllerId, waitMs)
      }
    } finally {
      this.#calls -= 1
    }
  }

  async #findController(deadlineMs: number): Promise<number> {
    const { clock, conditions, options, signal } = this.#context
    const untilMs = Math.min(
      deadlineMs,
      clock.monotonicMs() + LEADERLESS_SESSIONS * options.sessionMs,
    )
    const isKnown = (): boolean => this.#quorum.leaderId !== -1
    while (!isKnown() && (await conditions.wait(isKnown, untilMs - clock.monotonicMs()))) continue
    if (signal.aborted) throw new KafkaError(ErrorCode.NOT_CONTROLLER, 'This broker is stopping')
    if (isKnown()) return this.#quorum.leaderId
    const voters = voterIds(this.#quorum.driver.members).join(', ')
    throw timedOut(`The cluster has no controller: start a majority of brokers ${voters}`)
  }

  async #attempt<T>(
    attempt: (controllerId: number, limits: Limits) => Promise<T>,
    controllerId: number,
    deadlineMs: number,
  ): Promise<T> {
    const { clock, conditions } = this.#context
    const abort = new AbortController()
    const work = attempt(controllerId, { deadlineMs, signal: abort.signal })
    const hasChanged = (): boolean => this.#quorum.leaderId !== controllerId
    if (await conditions.race(work, hasChanged, deadlineMs - clock.monotonicMs())) return work
    const error = new OperatingError('retry', `Broker ${controllerId} did not respond`)
    abort.abort(error)
    throw error
  }
}
