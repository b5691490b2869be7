// Passes a broker's server-sent events on, also to a WebSocket. Each is read only after the
// previous one has been sent, so a slow client's backpressure reaches the broker.
import type { Context } from 'hono'
import type { SocketHandler } from '../../src/ports/web-socket.ts'
import type { Caller } from '../auth/caller.ts'
import { SOCKET_FRAMING, encode, eventOf } from './frames.ts'
import { isSocketUpgrade, socketHandler, upgradeToSocket } from './socket.ts'
import type { PushStream } from './stream.ts'
import type { Opener } from './tail.ts'

/** Returns a broker's response, as a WebSocket if the client has asked for one. */
export function relayedStream(context: Context, response: Response): Response {
  const { body, ok } = response
  const isForSocket = ok && body !== null && isSocketUpgrade(context)
  return isForSocket ? upgradeToSocket(context, relayEvents(body)) : response
}

/** Returns a socket handler that forwards `events`, a text/event-stream body, as messages. */
const relayEvents = (events: ReadableStream<Uint8Array>): SocketHandler =>
  socketHandler((outlet) => relayOpener(events)(outlet, SOCKET_FRAMING, () => undefined))

/** Opens a stream of `events`. If the broker's connection fails, it ends as if it had expired. */
export const relayOpener =
  (events: ReadableStream<Uint8Array>, caller?: Caller): Opener =>
  (outlet, framing, closed) => {
    const reader = events.getReader()
    const messages = framing === SOCKET_FRAMING ? messagesOf(reader) : null
    let problem: string | undefined
    let isOpen = true
    const sendNext = async (): Promise<void> => {
      const { value } = await (messages?.next() ?? reader.read())
      if (value === undefined) stream.finish()
      else if (!isOpen) return
      else if (value instanceof Uint8Array) outlet.enqueue(value)
      else {
        problem = value.problem ?? problem
        outlet.enqueue(value.text)
      }
    }
    const stream: PushStream = {
      sentMs: 0,
      // The broker sends the heartbeats and checks the rights, but does not know this auth file.
      heartbeat: () => undefined,
      review: () => void caller?.confirm().catch(() => stream.finish()),
      pull: () => void sendNext().catch(() => stream.finish()),
      finish: () => {
        if (isOpen) outlet.close(problem)
        stream.close()
      },
      close: () => {
        isOpen = false
        reader.cancel().catch(() => undefined)
        closed(stream)
      },
    }
    return stream
  }

interface Message {
  readonly text: Uint8Array
  /** The problem's title, if this is a `problem` event. */
  readonly problem: string | null
}

async function* messagesOf(
  reader: ReadableStreamDefaultReader<Uint8Array>,
): AsyncGenerator<Message, void> {
  const decoder = new TextDecoder()
  let text = ''
  let id = ''
  for (;;) {
    const { done, value } = await reader.read()
    if (done) return
    // Search only the new text and one character before it, since the delimiter may be split.
    const from = Math.max(0, text.length - 1)
    text += decoder.decode(value, { stream: true })
    for (let end = text.indexOf('\n\n', from); end >= 0; end = text.indexOf('\n\n')) {
      const lines = text.slice(0, end).split('\n')
      text = text.slice(end + 2)
      const field = (name: string): string =>
        lines.find((line) => line.startsWith(`${name}: `))?.slice(name.length + 2) ?? ''
      id = field('id') || id
      const [data, name] = [field('data'), field('event')]
      const isRetry = data === '' && field('id') === '' && field('retry') !== ''
      if (isRetry) continue
      const message =
        data === ''
          ? encode(SOCKET_FRAMING.position(id))
          : eventOf(SOCKET_FRAMING, id, name, encode(data))
      yield { text: message, problem: name === 'problem' ? titleOf(data) : null }
    }
  }
}

const titleOf = (data: string): string => (JSON.parse(data) as { readonly title: string }).title
