// The supervisor of `start --cores N`. It runs one broker process per core and restarts any that
// ends. It serves no requests: clients connect to the core that leads their partition. If a core
// cannot start, all of them stop, so that the service manager or the operator sees the failure.
import { OperatingError } from '../../base/errors.ts'
import type { StartBrokerOptions } from '../../broker/start-options.ts'
import { settingFlags } from '../../broker/start-options.ts'
import type { BrokerSettings } from '../../config/broker-values.ts'
import { sleep } from '../../flow/backoff.ts'
import { createClock } from '../../platform/clock.ts'
import { createLogger } from '../../platform/logger.ts'
import type { RunningBroker } from '../services.ts'
import type { Child } from './child.ts'
import { startChild } from './child.ts'
import { choosePorts } from './free-ports.ts'
import { hasData } from './machine.ts'
import type { CorePlan } from './plan.ts'
import { planCores } from './plan.ts'

/** The delay before a restart. It doubles with each consecutive restart that fails. */
const RESTART_MS = 250
const FAILED_RESTARTS_MAX = 5

/** Starts the brokers and resolves once all are ready. The result has the addresses of core 0. */
export async function startCores(
  machine: BrokerSettings,
  count: number,
  options: StartBrokerOptions & { readonly signal: AbortSignal },
): Promise<RunningBroker> {
  const free = await choosePorts(machine, count)
  const plans = planCores(machine, count, free)
  const supervisor = new CoreSupervisor(options)
  const close = (): Promise<void> => supervisor.close()
  const aborted = new Promise<Error>((resolve) => {
    const onAbort = (): void => resolve(options.signal.reason as Error)
    if (options.signal.aborted) onAbort()
    options.signal.addEventListener('abort', onAbort)
  })
  const failure = await Promise.race([aborted, supervisor.failed, supervisor.start(plans)])
  if (failure !== null) {
    await close().catch(() => undefined)
    throw failure
  }
  const [kafka = { listener: '', host: '', port: 0 }] = machine.listeners
  return {
    kafka: { host: kafka.host, port: kafka.port || free(0, kafka.listener) },
    http: { host: machine.httpListen.host, port: machine.httpListen.port || free(0, 'http') },
    failed: supervisor.failed,
    close,
  }
}

class CoreSupervisor {
  readonly #options: StartBrokerOptions
  readonly #logger = createLogger({ level: 'info' })
  readonly #children = new Map<number, Child>()
  readonly #stop = new AbortController()
  readonly #failure = Promise.withResolvers<Error>()
  readonly failed = this.#failure.promise
  #closing: Promise<void> | null = null

  constructor(options: StartBrokerOptions) {
    this.#options = options
  }

  async start(plans: readonly CorePlan[]): Promise<null> {
    // Existing cores start together, because they may need each other for a quorum. New cores wait
    // for core 0, which may yet refuse the directory or the settings.
    const existing = plans.filter((plan, core) => core === 0 || hasData(plan.dataDir))
    for (const group of [existing, plans.filter((plan) => !existing.includes(plan))]) {
      await Promise.all(group.map((plan) => this.#startCore(plan)))
    }
    return null
  }

  #startCore(plan: CorePlan): Promise<void> {
    return new Promise((onReady) => {
      this.#keepRunning(plan, onReady).catch((error: unknown) => {
        if (!this.#isStopping()) this.#failure.resolve(error as Error)
      })
    })
  }

  async #keepRunning({ nodeId, settings }: CorePlan, onReady: () => void): Promise<void> {
    const { configFile } = this.#options
    const flags = [...settingFlags(this.#options), ...settingFlags({ settings })]
    const args = ['start', '--supervised', ...flags.flatMap((flag) => ['--set', flag])]
    if (configFile !== undefined) args.push('--config', configFile)
    // The first start is not retried.
    let failures = FAILED_RESTARTS_MAX
    while (!this.#isStopping()) {
      const child = startChild(args)
      this.#children.set(nodeId, child)
      if (await child.ready) {
        failures = 0
        const { listeners, 'http.listen': http } = settings
        this.#logger.log('info', 'core ready', {
          nodeId,
          process: child.process.pid,
          listeners,
          http,
        })
        onReady()
      } else failures++
      const exit = await child.ended
      this.#children.delete(nodeId)
      if (this.#isStopping()) return
      if (failures >= FAILED_RESTARTS_MAX) throw exitError(nodeId, 'start', exit)
      this.#logger.log('warn', 'restarting a core', { nodeId, exit })
      await sleep(createClock(), RESTART_MS * 2 ** failures, this.#stop.signal)
    }
  }

  #isStopping(): boolean {
    return this.#stop.signal.aborted
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    this.#stop.abort()
    const stops = [...this.#children].map(async ([nodeId, child]) => {
      child.stop()
      return { nodeId, exit: await child.ended }
    })
    const failed = (await Promise.all(stops)).find(({ exit }) => exit !== 0)
    if (failed !== undefined) throw exitError(failed.nodeId, 'stop cleanly', failed.exit)
  }
}

const exitError = (nodeId: number, action: string, exit: number | string): OperatingError =>
  new OperatingError(
    'refused',
    `Broker ${nodeId} did not ${action} (exit: ${exit}): its log above names the cause`,
  )
