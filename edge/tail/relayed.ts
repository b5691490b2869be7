// Bridges a broker's server-sent events to a WebSocket. Each event is read only after the previous
// message has been sent, so a slow client's backpressure reaches the broker.
import type { Context } from 'hono'
import { GOING_AWAY } from '../../src/ports/web-socket.ts'
import type { Socket, SocketHandler } from '../../src/ports/web-socket.ts'
import { SOCKET_FRAMING, encode, eventOf } from './frames.ts'
import { CLOSE_FAILED, CLOSE_UNSUPPORTED, isSocketUpgrade, upgradeToSocket } from './socket.ts'

/** Returns a broker's response, as a WebSocket if the client has asked for one. */
export function relayedStream(context: Context, response: Response): Response {
  const { body, ok } = response
  const isForSocket = ok && body !== null && isSocketUpgrade(context)
  return isForSocket ? upgradeToSocket(context, relayEvents(body)) : response
}

/** Returns a socket handler that forwards `events`, a text/event-stream body, as messages. */
export function relayEvents(events: ReadableStream<Uint8Array>): SocketHandler {
  const reader = events.getReader()
  const messages = messagesOf(reader)
  let problem: string | null = null
  let socket: Socket | null = null
  const cancel = (): void => void reader.cancel().catch(() => undefined)
  const sendNext = async (): Promise<void> => {
    const { done, value } = await messages.next()
    if (done === true) {
      if (problem === null) socket?.close(...GOING_AWAY)
      else socket?.close(CLOSE_FAILED, problem)
      return
    }
    if (value.problem !== null) problem = value.problem
    socket?.send(value.text, pull)
  }
  // If the broker connection fails, close with 1001 so that the client reconnects.
  const pull = (): void => void sendNext().catch(() => socket?.close(...GOING_AWAY))
  return {
    opened: (opened) => {
      socket = opened
      pull()
    },
    received: () => {
      socket?.close(...CLOSE_UNSUPPORTED)
      cancel()
    },
    closed: cancel,
  }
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
