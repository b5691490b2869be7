// Test clients for the tail route. WebSocket messages and server-sent events are parsed into one
// shape, so that tests can compare them.
import { onTestFinished } from 'vitest'
import type { WebSocket as NodeWebSocket } from 'ws'
import type { RecordJson } from '../support.ts'

/** An event from either transport. */
export interface Message {
  readonly id: string
  readonly event?: string
  readonly data?: {
    readonly partition: number
    readonly records: readonly RecordJson[]
    readonly nextOffset: number
    readonly type?: string
  }
}

/** How a socket was closed. */
export interface Closed {
  readonly code: number
  readonly reason: string
}

/** A WebSocket that is read message by message; it is closed when the test ends. */
export class Client {
  readonly closed: Promise<Closed>
  readonly #messages: Message[] = []
  #wake: () => void = () => undefined
  #isClosed = false
  readonly #socket: Pick<WebSocket, 'close'>
  /** The id of the last message that was read. */
  id = ''

  constructor(socket: WebSocket | NodeWebSocket) {
    this.#socket = socket
    socket.onmessage = ({ data }: { readonly data: unknown }): void => {
      this.#messages.push(JSON.parse(String(data)) as Message)
      this.#wake()
    }
    this.closed = new Promise((resolve) => {
      socket.onclose = ({ code, reason }: Closed): void => {
        this.#isClosed = true
        this.#wake()
        resolve({ code, reason })
      }
    })
    onTestFinished(() => this.close())
  }

  /** The next message; null when there is none and the socket is closed. */
  async next(): Promise<Message | null> {
    while (this.#messages.length === 0 && !this.#isClosed) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    const message = this.#messages.shift() ?? null
    this.id = message?.id ?? this.id
    return message
  }

  /** Values of the next `count` records, by partition. */
  async values(count: number): Promise<Record<number, unknown[]>> {
    const values: Record<number, unknown[]> = {}
    for (let left = count; left > 0;) {
      const message = await this.next()
      if (message === null) throw new Error(`The socket closed ${left} records early`)
      const { partition = 0, records = [] } = message.data ?? {}
      const list = (values[partition] ??= [])
      list.push(...records.map(({ value }) => value))
      left -= records.length
    }
    return values
  }

  close(): void {
    this.#socket.close()
  }
}

/** Returns the first `count` server-sent events, skipping comments. */
export async function eventsOf(url: string, count: number): Promise<Message[]> {
  const response = await fetch(url)
  const events: Message[] = []
  let text = ''
  for await (const bytes of response.body as ReadableStream<Uint8Array>) {
    text += new TextDecoder().decode(bytes)
    const parts = text.split('\n\n')
    text = parts.pop() ?? ''
    for (const part of parts) {
      const field = (name: string): string | undefined =>
        new RegExp(`^${name}: (.*)$`, 'm').exec(part)?.[1]
      const [id, event, data] = [field('id'), field('event'), field('data')]
      if (id === undefined) continue
      const payload =
        data === undefined ? {} : { data: JSON.parse(data) as Message['data'] & object }
      events.push({ id, ...(event !== undefined && { event }), ...payload })
    }
    if (events.length >= count) return events
  }
  throw new Error('The stream ended early')
}
