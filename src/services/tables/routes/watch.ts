// Streams a watch as server-sent events or over a WebSocket. The next step is read only after the
// client has taken the previous one, so a client that never reads holds one step at most. Another
// gateway relays the request in its user's name, and the broker checks the rights as time passes.
import type { Context } from 'hono'
import type { Caller } from '../../../../edge/auth/caller.ts'
import { callerOf } from '../../../../edge/auth/guard.ts'
import type { GatewayDeps } from '../../../../edge/deps.ts'
import { EVENTS_TYPE } from '../../../../edge/media-types.ts'
import { encode, eventOf, type Framing } from '../../../../edge/tail/frames.ts'
import { relayOpener, relayedStream } from '../../../../edge/tail/relayed.ts'
import { endWith, type Outlet, type PushStream } from '../../../../edge/tail/stream.ts'
import type { Tail } from '../../../../edge/tail/tail.ts'
import { Relay, type RelayRule } from '../../../../edge/upstream/relay.ts'
import { OperatingError } from '../../../base/errors.ts'
import type { WatchStep } from '../ports/tables.ts'
import { noBroker, type TableDeps } from './forward.ts'
import { entriesMember } from './json-out.ts'
import { rangeOf, readOf } from './parameters.ts'
import { tableError } from './responses.ts'

const RELAY_RULE: RelayRule = {
  parameters: ['prefix', 'from', 'to', 'encoding', 'consistency', 'cursor'],
  headers: ['last-event-id'],
  expectedHeader: ['content-type', EVENTS_TYPE],
}

/** Handles `GET …/watch`. */
export async function watch(
  { deps, tail }: TableDeps & { readonly tail: Tail },
  context: Context,
): Promise<Response> {
  const { tables, forwarder } = deps
  const [call, range] = [readOf(context), rangeOf(context)]
  if (tables === undefined) {
    if (forwarder === undefined) throw noBroker()
    const response = await new Relay(forwarder, null).get(context, RELAY_RULE)
    if (response === null) {
      throw new OperatingError('retry', 'No broker can serve the watch now: try again later')
    }
    const { ok, body } = response
    // A Worker passes the body on without running code for each event.
    if (!ok || body === null || deps.isolated === true) return relayedStream(context, response)
    try {
      return tail.serve(context, relayOpener(body, callerOf(context)))
    } catch (error) {
      await body.cancel()
      throw error
    }
  }
  const cursor = context.req.header('last-event-id') || context.req.query('cursor') || null
  // An unknown table gets a status. The port reports other failures only once it is read.
  await tables.get(call, [])
  return tail.serve(context, (outlet, framing, closed) => {
    const stop = new AbortController()
    const steps = tables.watch({ ...call, signal: stop.signal }, range, cursor)
    const source = { steps: steps[Symbol.asyncIterator](), stop, cursor: cursor ?? '' }
    return new WatchStream(deps, source, { caller: callerOf(context), outlet, framing, closed })
  })
}

interface Source {
  readonly steps: AsyncIterator<WatchStep>
  readonly stop: AbortController
  /** The position that the client has, or an empty string. */
  cursor: string
}

interface Client {
  readonly caller: Caller | undefined
  readonly outlet: Outlet
  readonly framing: Framing
  closed(stream: PushStream): void
}

/** Delivers the steps of one watch to one client. */
class WatchStream implements PushStream {
  readonly #deps: GatewayDeps
  readonly #source: Source
  readonly #client: Client
  #hasStarted = false
  /** Whether the client is waiting for the next event. */
  #hasDemand = false
  #isReading = false
  /** The step that was read while the client was taking a heartbeat. */
  #ready: { readonly cursor: string; readonly data: Uint8Array } | null = null
  sentMs: number

  constructor(deps: GatewayDeps, source: Source, client: Client) {
    this.#deps = deps
    this.#source = source
    this.#client = client
    this.sentMs = deps.clock.monotonicMs()
  }

  get #isClosed(): boolean {
    return this.#source.stop.signal.aborted
  }

  pull(): void {
    const { first } = this.#client.framing
    const isFirst = !this.#hasStarted && first !== ''
    this.#hasStarted = this.#hasDemand = true
    if (isFirst) this.#send(encode(first))
    else this.#deliver()
  }

  heartbeat(): void {
    if (this.#hasDemand) this.#send(encode(this.#client.framing.heartbeat(this.#source.cursor)))
  }

  review(): void {
    this.#client.caller?.confirm().catch((error: unknown) => this.#fail(error))
  }

  finish(last: Uint8Array = encode(this.#client.framing.last), problem?: string): void {
    if (this.#isClosed) return
    if (last.length > 0) this.#client.outlet.enqueue(last)
    this.#client.outlet.close(problem)
    this.close()
  }

  close(): void {
    if (this.#isClosed) return
    this.#source.stop.abort()
    this.#source.steps.return?.().catch(() => undefined)
    this.#client.closed(this)
  }

  #send(bytes: Uint8Array): void {
    if (this.#isClosed) return
    this.#hasDemand = false
    this.sentMs = this.#deps.clock.monotonicMs()
    this.#client.outlet.enqueue(bytes)
  }

  #deliver(): void {
    const ready = this.#ready
    if (!this.#hasDemand || this.#isReading || this.#isClosed) return
    if (ready === null) return void this.#read().catch((error: unknown) => this.#fail(error))
    this.#ready = null
    this.#source.cursor = ready.cursor
    this.#send(eventOf(this.#client.framing, ready.cursor, '', ready.data))
  }

  async #read(): Promise<void> {
    this.#isReading = true
    const next = await this.#source.steps.next()
    if (next.done === true) {
      this.finish()
      return
    }
    const { entries, isCurrent, cursor } = next.value
    // A line break would end the event. In JSON it can only be white space.
    const member = entriesMember(entries).replaceAll(/[\r\n]/g, ' ')
    const data = encode(`{${member},"current":${isCurrent},"cursor":"${cursor}"}`)
    await this.#client.caller?.pace(data.length, this.#source.stop.signal)
    this.#ready = { cursor, data }
    this.#isReading = false
    this.#deliver()
  }

  #fail(error: unknown): void {
    if (this.#isClosed) return
    const event = (data: Uint8Array): Uint8Array =>
      eventOf(this.#client.framing, this.#source.cursor, 'problem', data)
    endWith(this, tableError(error, false), event, (bug) => this.#deps.failed(bug, 'GET', 'watch'))
  }
}
