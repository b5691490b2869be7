// Opens the heavy part of a service with its first request, or once the metadata shows that the
// cluster uses it. From then on the part follows the broker's life cycle. A cluster pays nothing
// for a service that it does not use.
//
// A load needs a free file descriptor. After a failure the next request or change of metadata tries
// again. A part that the metadata calls for also retries on a timer, as the cluster may be idle.
import { must } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import type { ImageDelta } from '../../cluster/image-delta.ts'
import { backoffMs } from '../../flow/backoff.ts'
import { LogLimiter } from '../../flow/log-limiter.ts'
import { LOAD_RETRY } from '../../flow/retry-policies.ts'
import type { Supervisor } from '../../flow/supervisor.ts'
import type { Cancel } from '../../ports/clock.ts'
import type { Service } from './services.ts'

/** How and when a part opens. */
interface Plan<Code, Part> {
  /** Names the part in the log. */
  readonly name: string
  /** A loader from `lazy`. */
  readonly code: () => Promise<Code>
  readonly open: (code: Code) => Part & Omit<Service, 'start'> & { start?(): void }
  /** Whether the metadata calls for the part. `delta` is null when the broker starts. */
  readonly isNeeded?: (delta: ImageDelta | null) => boolean
}

/** A part that may not be open yet. */
export interface OnDemand<Part> extends Required<Omit<Service, 'leave'>> {
  /** Returns the part, or null until it is open. */
  readonly loaded: () => Part | null
  /** Opens the part if necessary. Throws `closed` if the broker stops first. */
  readonly service: () => Promise<Part>
  /** Calls `use` with the part, synchronously once it is open. */
  readonly with: <T>(use: (part: Part) => Promise<T>) => Promise<T>
  /** Returns functions that call these asynchronous methods of the part. */
  readonly methods: <Name extends keyof Part>(...names: Name[]) => Pick<Part, Name>
}

/** Returns a part that opens on demand. Add it to the broker's services. */
export function onDemand<Code, Part>(
  supervisor: Supervisor,
  plan: Plan<Code, Part>,
): OnDemand<Part> {
  const clock = must(supervisor.clock, 'The supervisor of a broker has a clock')
  const lines = new LogLimiter()
  let part: ReturnType<typeof plan.open> | null = null
  let opening: Promise<Part> | null = null
  let isClosed = false
  let isDue = false
  let failures = 0
  let cancelRetry: Cancel | undefined
  const service = (): Promise<Part> =>
    (opening ??= plan.code().then(
      (code) => {
        if (isClosed) throw new OperatingError('closed', 'The broker is stopping: retry later')
        cancelRetry?.()
        part = plan.open(code)
        part.start?.()
        return part
      },
      (error: unknown) => {
        opening = null
        cancelRetry?.()
        if (isDue && !isClosed)
          cancelRetry = clock.after(backoffMs(++failures, LOAD_RETRY), () => supervisor.guard(load))
        throw error
      },
    ))
  const load = (): void => {
    if (opening !== null || supervisor.bug !== null) return
    const opened = service().catch((error: unknown) => {
      // A part that has failed to open is not tried again, so that error is always logged.
      if (!isClosed && (opening !== null || lines.admits(clock.monotonicMs()))) throw error
    })
    supervisor.watch(`load ${plan.name}`, opened)
  }
  const follow = (delta: ImageDelta | null): void => {
    if (delta !== null) part?.onMetadata?.(delta)
    if (part === null && (isDue ||= plan.isNeeded?.(delta) === true)) load()
  }
  const using: OnDemand<Part>['with'] = (use) => (part === null ? service().then(use) : use(part))
  const method =
    (name: keyof Part) =>
    (...call: unknown[]): Promise<unknown> =>
      using((open) => (open[name] as (...call: unknown[]) => Promise<unknown>)(...call))
  return {
    loaded: () => part,
    service,
    with: using,
    methods: (...names) => Object.fromEntries(names.map((name) => [name, method(name)])) as never,
    start: () => follow(null),
    onMetadata: follow,
    close(isClean) {
      isClosed = true
      cancelRetry?.()
      return part?.close?.(isClean)
    },
  }
}
