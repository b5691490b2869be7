// Tests the idle timeout and cleanup of response bodies that a Worker relays.
import { Hono } from 'hono'
import { expect, test } from 'vitest'
import { Brokers } from '../../edge/upstream/brokers.ts'
import { Relay, type RelayRule } from '../../edge/upstream/relay.ts'
import { ManualClock } from '../services/groups/fakes.ts'

const EVENTS: RelayRule = {
  parameters: [],
  headers: [],
  expectedHeader: ['content-type', 'text/event-stream'],
}

/** A relay whose broker responds with an endless body of the given type. */
function open(type = 'text/event-stream') {
  const clock = new ManualClock()
  const state = { isOpen: true }
  let send: (text: string) => void = () => undefined
  const body = new ReadableStream<Uint8Array>({
    start: (controller) => {
      send = (text) => controller.enqueue(new TextEncoder().encode(text))
    },
    cancel: () => {
      state.isOpen = false
    },
  })
  const fetch = async (): Promise<Response> =>
    new Response(body, { headers: { 'content-type': type } })
  const relay = new Relay(
    new Brokers({ urls: ['http://broker'], fetch, clock, hasFallback: true }),
    null,
  )
  const app = new Hono()
  app.get('/', async (context) => (await relay.get(context, EVENTS)) ?? context.text('none', 503))
  return { clock, state, send, ask: async () => app.request('/') }
}

test('Relay ends a stream whose broker has stopped sending', async () => {
  const { clock, state, send, ask } = open()
  const reader = (await ask()).body?.getReader()
  send('one')
  expect(new TextDecoder().decode((await reader?.read())?.value)).toBe('one')
  const next = reader?.read()
  const outcome = expect(next).rejects.toMatchObject({ kind: 'retry' })
  await clock.pass(60_000)
  expect(state.isOpen).toBe(true)
  await clock.pass(30_000)
  await outcome
  expect(state.isOpen).toBe(false)
})

test('Relay does not mistake a slow client for a hung broker', async () => {
  const { clock, send, ask } = open()
  const reader = (await ask()).body?.getReader()
  for (const text of ['one', 'two']) {
    send(text)
    await clock.pass(600_000)
    expect(new TextDecoder().decode((await reader?.read())?.value)).toBe(text)
  }
  expect(clock.timers.size).toBe(0)
})

test('Relay cancels a response of the wrong type', async () => {
  const { state, ask } = open('text/html')
  expect((await ask()).status).toBe(503)
  expect(state.isOpen).toBe(false)
})
