// The two ends of the lane: a sender of webhooks, and the receiver of a push. Both use the
// reference library of Standard Webhooks.
import { randomBytes } from 'node:crypto'
import { createServer, type Server } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { Webhook } from 'standardwebhooks'
import { Prng } from '../../../src/base/prng.ts'

/** The events of a key have the same number modulo this. */
export const KEYS = 512
const SENDERS = 32
const REPEAT_CHANCE = 0.1
/** A server may close an idle connection just as a request is sent on it. */
const BROKEN_SHARE_MAX = 0.001
/** The receiver refuses every such event once. */
const REFUSED_EVERY = 997

interface Accepted {
  readonly receipt?: string
  readonly duplicate: boolean
}

const newSecret = (): string => `whsec_${randomBytes(32).toString('base64')}`

/** The body of an event. Its spacing would not survive a parser. */
export const bodyOf = (event: number): string =>
  `{ "type":"order.paid",  "key": "k${event % KEYS}", "event": ${event}, "note": "é😀" }\n`

/** Returns the event that has exactly this body, or -1. */
export function eventOf(body: string): number {
  const event = Number(/"event": (\d+)/.exec(body)?.[1])
  return body === bodyOf(event) ? event : -1
}

/** Delivers events until they get 2xx. Those of a key go one after another. */
export class Sender {
  readonly secret: string = newSecret()
  /** The number of each outcome, by the name of the entrance. */
  readonly outcomes: Record<string, Record<string, number>> = {}
  /** The events that a broker had not confirmed when the next one of their key was sent. */
  readonly deferred: Set<number> = new Set()
  readonly receipts: string[] = []
  /** Events below this number may be sent. */
  limit = 0
  accepted = 0
  repeats = 0
  #broken = 0
  readonly #webhook = new Webhook(this.secret)
  readonly #prng = new Prng(1)

  /** Sends `events` events through the URLs of `entrances`. */
  async run(events: number, entrances: Readonly<Record<string, string>>): Promise<void> {
    const all = Object.entries(entrances)
    const deliver = (event: number): Promise<string> => this.#deliver(event, all)
    const send = async (first: number): Promise<void> => {
      for (let event = first; event < events; event += SENDERS) {
        while (event >= this.limit) await pause(20)
        // One kind of repeat races with the first delivery, and the other comes any time later.
        const copies = this.#prng.chance(REPEAT_CHANCE) ? [event, event] : [event]
        const outcomes = await Promise.all(copies.map(deliver))
        if (outcomes.every((outcome) => outcome === 'intake')) this.deferred.add(event)
        this.accepted++
        const isRepeated = this.#prng.chance(REPEAT_CHANCE)
        if (isRepeated)
          await deliver(event - SENDERS * this.#prng.below((event - first) / SENDERS + 1))
        this.repeats += copies.length - 1 + Number(isRepeated)
      }
    }
    await Promise.all(Array.from({ length: SENDERS }, (_, first) => send(first)))
  }

  /** Resolves to `stored`, `duplicate` or `intake`. */
  async #deliver(event: number, entrances: readonly [string, string][]): Promise<string> {
    const [id, body] = [`evt_${event}`, bodyOf(event)]
    for (;;) {
      const [name = '', url] = entrances[this.#prng.below(entrances.length)] ?? []
      const now = new Date()
      const headers = {
        'content-type': 'application/json',
        // Miniflare closes an idle connection after 5 s without announcing that, and `fetch` keeps
        // one for 4 s. A stall of a second would break the requests on all of them at once.
        ...(name === 'worker' && { connection: 'close' }),
        'webhook-id': id,
        'webhook-timestamp': String(Math.floor(now.getTime() / 1000)),
        'webhook-signature': this.#webhook.sign(id, now, body),
      }
      const init = { method: 'POST', headers, body }
      const response = await fetch(`${url}/v1/in/shop`, init).catch((error: unknown) => {
        if (++this.#broken > this.accepted * BROKEN_SHARE_MAX)
          throw new Error(`The ${name} has broken a request`, { cause: error })
        return null
      })
      if (response === null) continue
      const [{ status }, text] = [response, await response.text()]
      const { receipt, duplicate } = (response.ok ? JSON.parse(text) : {}) as Accepted
      const accepted = receipt !== undefined ? 'intake' : duplicate ? 'duplicate' : 'stored'
      const outcome = response.ok ? accepted : String(status)
      const counts = (this.outcomes[name] ??= {})
      counts[outcome] = (counts[outcome] ?? 0) + 1
      if (receipt !== undefined) this.receipts.push(receipt)
      if (response.ok) return outcome
      if (status < 502) throw new Error(`The ${name} responds with ${status}: ${text}`)
      await pause(100)
    }
  }
}

/** Verifies pushes, and records them. */
export class Receiver {
  readonly secret: string = newSecret()
  /** The accepted events, in the order of their first acceptance. */
  readonly accepted: Set<number> = new Set()
  /** The id of each event's first attempt. */
  readonly ids: Map<number, unknown> = new Map()
  readonly faults: string[] = []
  requests = 0
  readonly #webhook = new Webhook(this.secret)

  readonly server: Server = createServer((request, response) => {
    buffer(request).then(
      (body) => response.writeHead(this.#take(body, request.headers)).end(),
      () => undefined, // The broker has died.
    )
  })

  #take(body: Buffer, headers: Readonly<Record<string, unknown>>): number {
    this.requests++
    const [event, id] = [eventOf(body.toString()), headers['webhook-id']]
    try {
      this.#webhook.verify(body, headers as Record<string, string>)
      if (headers['stratalog-key'] !== `k${event % KEYS}`) throw new Error('wrong key or body')
      if ((this.ids.get(event) ?? id) !== id) throw new Error('another id')
    } catch (error) {
      this.faults.push(`${String(id)}: ${String(error)}`)
    }
    const isRefused = event % REFUSED_EVERY === 0 && !this.ids.has(event)
    this.ids.set(event, id)
    if (!isRefused) this.accepted.add(event)
    return isRefused ? 500 : 204
  }
}
