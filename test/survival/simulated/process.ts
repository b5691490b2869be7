// Puts this whole process into a simulation: its timers, clocks, randomness, sockets and `fetch`.
// The command line and the processors have no ports, and so run unchanged in virtual time.
import { EventEmitter } from 'node:events'
import { syncBuiltinESMExports } from 'node:module'
import net from 'node:net'
import type { Fetch } from '../../../edge/upstream/discovery.ts'
import type { Cancel } from '../../../src/ports/clock.ts'
import type { Address, Connection } from '../../../src/ports/network.ts'
import type { SimCluster } from '../../simulator/cluster.ts'

/** The part of Node's timers that the product uses. */
class Timer {
  cancel: Cancel = () => undefined
  readonly refresh: () => void

  constructor({ clock }: SimCluster, run: () => void, delayMs: number, repeats: boolean) {
    this.refresh = () => {
      this.cancel()
      this.cancel = clock.after(delayMs, () => {
        if (repeats) this.refresh()
        run()
      })
    }
    this.refresh()
  }

  unref(): this {
    return this
  }
}

/** The part of Node's sockets that the command line uses. */
function socketTo({ network }: SimCluster, address: Address): object {
  const socket = new EventEmitter()
  let connection: Connection | null = null
  let isClosed = false
  const destroy = (error?: unknown): void => {
    if (isClosed) return
    isClosed = true
    connection?.destroy()
    queueMicrotask(() => {
      if (error !== undefined) socket.emit('error', error)
      socket.emit('close')
    })
  }
  const onBytes = (bytes: Uint8Array): void => void socket.emit('data', Buffer.from(bytes))
  network
    .host('user')
    .connect(address, () => ({ onBytes, onDrain: () => undefined, onClose: destroy }))
    .then((opened) => {
      connection = opened
      if (isClosed) opened.destroy()
      else socket.emit('connect')
    }, destroy)
  const write = (bytes: Uint8Array, done?: () => void): void => connection?.write([bytes], done)
  return Object.assign(socket, { write, destroy, setNoDelay: () => undefined })
}

/** Replaces the globals, and returns the function that puts them back. */
export function enter(cluster: SimCluster, fetch: Fetch): () => void {
  const { clock } = cluster
  const prng = cluster.prng.fork()
  const { clearTimeout: clearReal } = globalThis
  const clear = (timer?: Timer | number): void =>
    timer instanceof Timer ? timer.cancel() : clearReal(timer)
  const timeout = (delayMs: number): AbortSignal => {
    const controller = new AbortController()
    clock.after(delayMs, () => controller.abort(new DOMException('Timed out', 'TimeoutError')))
    return controller.signal
  }
  const replacements: [object, Record<string, unknown>][] = [
    [
      globalThis,
      {
        setTimeout: (run: () => void, delayMs = 0) => new Timer(cluster, run, delayMs, false),
        setInterval: (run: () => void, delayMs = 0) => new Timer(cluster, run, delayMs, true),
        clearTimeout: clear,
        clearInterval: clear,
        fetch: (url: string | URL, init = {}) => fetch(String(url), init),
      },
    ],
    [AbortSignal, { timeout }],
    [Date, { now: () => clock.wallMs() }],
    [performance, { now: () => clock.monotonicMs() }],
    [Math, { random: () => prng.uint32() / 2 ** 32 }],
    [
      crypto,
      { getRandomValues: (all: Uint32Array) => (all.set(all.map(() => prng.uint32())), all) },
    ],
    [net, { connect: (address: Address) => socketTo(cluster, address) }],
  ]
  const originals = replacements.map(([owner, members]) => {
    const entries = Object.keys(members).map((name) => [name, Reflect.get(owner, name)] as const)
    Object.assign(owner, members)
    return [owner, Object.fromEntries(entries)] as const
  })
  syncBuiltinESMExports()
  return () => {
    for (const [owner, members] of originals) Object.assign(owner, members)
    syncBuiltinESMExports()
  }
}
