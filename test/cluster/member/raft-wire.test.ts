// The wire format of Raft messages and their transport in pieces.
import { expect, test } from 'vitest'
import { FormatError } from '../../../src/base/errors.ts'
import { Prng } from '../../../src/base/prng.ts'
import { term } from '../../../src/base/units.ts'
import { RaftTransport } from '../../../src/cluster/raft/raft-transport.ts'
import { decodeMessage, encodeMessage } from '../../../src/cluster/raft/raft-wire.ts'
import type { ChannelHandler, OpenChannel, Peers } from '../../../src/peer/peers.ts'
import { membership } from '../../../src/raft/membership.ts'
import type { Message } from '../../../src/raft/messages.ts'

const ROUTE = { from: 1, to: 2 }
const HEAD = { ...ROUTE, disk: 0xfffffffe, term: term(7) }
const ENTRY = { index: 4, term: term(7), kind: 'data', data: Uint8Array.of(1, 2) } as const
const APPEND = {
  ...HEAD,
  type: 'append',
  prevIndex: 3,
  prevTerm: term(6),
  commit: 2,
  entries: [ENTRY],
} as const
const SNAPSHOT = {
  index: 9,
  term: term(6),
  membership: membership([{ id: 1, disk: 5 }], [2]),
  data: Uint8Array.of(3),
}

const MESSAGES: readonly Message[] = [
  { ...HEAD, type: 'vote', pre: true, transfer: false, lastIndex: 3, lastTerm: term(6) },
  { ...HEAD, type: 'vote-reply', pre: false, granted: true },
  APPEND,
  { ...HEAD, type: 'append-reply', rejected: true, index: 3, hintIndex: 2, hintTerm: term(5) },
  { ...HEAD, type: 'heartbeat', commit: 3, commitTerm: term(6), round: 1 },
  { ...HEAD, type: 'heartbeat-reply', round: 1 },
  { ...HEAD, type: 'snapshot', snapshot: SNAPSHOT },
  { ...HEAD, type: 'timeout-now' },
  { ...HEAD, type: 'read', id: 2 ** 48 },
  { ...HEAD, type: 'read-reply', id: 1, index: 3 },
]

test.each(MESSAGES)('$type survives the wire, and its prefixes are rejected', (message) => {
  const bytes = encodeMessage(message)
  expect(bytes[0]).toBe(MESSAGES.indexOf(message))
  for (let length = 0; length < bytes.length; length++) {
    expect(() => decodeMessage(bytes.subarray(0, length), ROUTE)).toThrow(FormatError)
  }
  const decoded = decodeMessage(bytes, ROUTE)
  bytes.fill(0)
  expect(decoded).toEqual(message)
})

test('an append has stable bytes', () => {
  const int64s = (...values: number[]): string =>
    values.map((value) => value.toString(16).padStart(16, '0')).join('')
  expect(Buffer.from(encodeMessage(APPEND)).toString('hex')).toBe(
    `02fffffffe${int64s(7, 3, 6, 2)}02${int64s(4, 7)}05646174610301020000`,
  )
})

test.each([{ index: 5 }, { term: term(8) }, { term: term(5) }, { kind: 'membership' as const }])(
  'an entry with %o is rejected',
  (change) => {
    const bytes = encodeMessage({ ...APPEND, entries: [{ ...ENTRY, ...change }] })
    expect(() => decodeMessage(bytes, ROUTE)).toThrow(FormatError)
  },
)

test('RaftTransport carries a snapshot that spans several frames', () => {
  const received: Uint8Array[] = []
  const serve = (_channel: string, accept: OpenChannel): void => {
    const send = (parts: readonly Uint8Array[]): void => {
      const frame = Buffer.concat(parts)
      handler.onFrame(frame)
      frame.fill(0)
    }
    const handler: ChannelHandler = accept({
      peerId: 1,
      version: 0,
      queuedBytes: 0,
      send,
      close: () => undefined,
    })
  }
  const transport = new RaftTransport({ selfId: 0, serve } as Peers, {
    onMessage: (message) => message.type === 'snapshot' && received.push(message.snapshot.data),
    onConnected: () => undefined,
  })
  const data = new Prng(1).bytes(1_200_000)
  transport.start()
  for (let i = 0; i < 2; i++)
    transport.send({ ...HEAD, type: 'snapshot', snapshot: { ...SNAPSHOT, data } })
  expect(received.map((bytes) => Buffer.compare(bytes, data))).toEqual([0, 0])
})
