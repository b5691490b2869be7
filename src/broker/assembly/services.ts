// A broker has about fifteen parts, and each needs earlier ones for as long as it runs. The
// listener needs the groups, the groups need the partitions, and the partitions need the log.
// `Services` keeps the parts in the order in which they were added, and stops them in reverse:
//
//   add, start:    directory ▶ member ▶ log ▶ partitions ▶ groups ▶ listener
//   leave, close:  directory ◀ member ◀ log ◀ partitions ◀ groups ◀ listener
//
// All services leave before the first one closes. A start that fails unwinds in the same way.
import { asError } from '../../base/errors.ts'
import type { ImageDelta } from '../../cluster/image-delta.ts'
import type { Supervisor } from '../../flow/supervisor.ts'
import type { Clock } from '../../ports/clock.ts'

/** A part of a broker. `leave` and `close` must also work if `start` was never called. */
export interface Service {
  /** Begins to work. The broker is registered, and does not serve clients yet. */
  start?(): Promise<void> | void
  /** Follows each metadata change from `start` on. The partitions have already applied it. */
  onMetadata?(delta: ImageDelta): void
  /** Finishes the work that needs the cluster. `isClean` is false once anything has failed. */
  leave?(isClean: boolean): Promise<void> | void
  /** Stops, and waits for its tasks. */
  close?(isClean: boolean): Promise<void> | void
}

/** The time that a halted broker gives each step. A bug may have left a service stuck. */
const HALTED_STEP_MS = 500

/** The life cycle of one broker's services. */
export class Services {
  readonly #clock: Clock
  readonly #supervisor: Supervisor
  readonly #onFailure: (error: Error) => void
  readonly #added: Service[] = []
  readonly #started: Service[] = []
  #state: 'starting' | 'running' | 'stopping' = 'starting'
  #failure: Error | null = null
  #closing: Promise<void> | null = null

  /** `onFailure` is called at most once, and not after `close`. */
  constructor(clock: Clock, supervisor: Supervisor, onFailure: (error: Error) => void) {
    this.#clock = clock
    this.#supervisor = supervisor
    this.#onFailure = onFailure
  }

  get state(): 'starting' | 'running' | 'stopping' {
    return this.#state
  }

  /** The fatal error, or null. */
  get failure(): Error | null {
    return this.#failure
  }

  /** Adds a service that may use all earlier ones, and returns it. */
  add<S extends Service>(service: S): S {
    this.#added.push(service)
    return service
  }

  /** Starts the services one after another. */
  async start(): Promise<void> {
    for (const service of this.#added) {
      this.#started.push(service)
      const starting = service.start?.()
      if (starting !== undefined) await starting
    }
    this.#state = 'running'
  }

  onMetadata(delta: ImageDelta): void {
    for (const service of this.#started) service.onMetadata?.(delta)
  }

  /** Reports a fatal error. The owner of the broker then closes it. */
  fail(error: Error): void {
    if (this.#failure !== null || this.#state === 'stopping') return
    this.#failure = this.#supervisor.bug ?? error
    this.#onFailure(this.#failure)
  }

  /** Stops all services, even after errors, and throws the first new error. Idempotent. */
  close(failure: Error | null = null): Promise<void> {
    this.#failure ??= failure
    this.#state = 'stopping'
    return (this.#closing ??= this.#unwind())
  }

  async #unwind(): Promise<void> {
    let failure = this.#failure
    for (const step of ['leave', 'close'] as const) {
      for (const service of this.#added.toReversed()) {
        if (service[step] === undefined) continue
        try {
          await this.#unlessStuck(service[step](failure === null))
        } catch (error) {
          failure ??= this.#supervisor.bug ?? asError(error)
        }
        failure ??= this.#supervisor.bug
      }
    }
    if (failure !== null && failure !== this.#failure) throw failure
  }

  /** Waits for `step`, but only briefly once the broker has halted. */
  async #unlessStuck(step: Promise<void> | void): Promise<void> {
    const timeUp = Promise.withResolvers<undefined>()
    let cancel = this.#supervisor.onHalt(() => {
      cancel = this.#clock.after(HALTED_STEP_MS, () => timeUp.resolve(undefined))
    })
    await Promise.race([step, timeUp.promise]).finally(() => cancel())
  }
}
