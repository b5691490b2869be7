// Tests whom a broker accepts on its internal port, and what both sides log about a rejection.
import { createHmac } from 'node:crypto'
import { expect, test } from 'vitest'
import { concatBytes, hex } from '../../src/base/bytes.ts'
import { Handshake, hmacSha256 } from '../../src/peer/handshake.ts'
import type { PeerNetworkOptions } from '../../src/peer/channel-set.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import { ConnectError } from '../../src/ports/network.ts'
import { Recorder, Fixture, addressOf } from './fixture.ts'

test.each([0, 16, 64, 65])('hmacSha256() matches OpenSSL for a key of %i bytes', (length) => {
  const [key, message] = [new Uint8Array(length).fill(3), new Uint8Array(100).fill(4)]
  const expected = createHmac('sha256', key).update(message).digest('hex')
  expect(hex(hmacSha256(createCrypto(), key, message))).toBe(expected)
})

test.each<[string, Partial<PeerNetworkOptions>, string, string]>([
  ['another key', { key: Uint8Array.of(2) }, 'refused', 'same --cluster-key-file'],
  ['no key', { key: null }, 'refused', 'same --cluster-key-file'],
  ['another cluster', { clusterId: () => 'theirs' }, 'refused', 'belongs to cluster'],
  ['the same node id', { selfId: 1 }, 'refused', 'its own --node-id'],
  ['no common version', { versions: { min: 8, max: 9 } }, 'refused', 'upgrade the older'],
  ['an unexpected id', { selfId: 3 }, 'retry', 'dialed broker 2 but reached broker 3'],
])('A peer with %s is rejected, and each side logs it once', async (_, options, kind, text) => {
  const rig = new Fixture()
  const [one, two] = [await rig.start(1), await rig.start(2, options)]
  const message: unknown = expect.stringContaining(text)
  const recorder = new Recorder()
  two.peers.serve('raft', recorder.open)
  one.peers.dial('raft', 2, recorder.open)
  expect(await rig.call(one, 2)).toMatchObject({ kind, message })
  await rig.scheduler.advance(7000)
  expect([one.lines, two.lines, recorder.links]).toEqual([[message], [message], []])
})

test('Peers use their highest common version until their clusters turn out to differ', async () => {
  const rig = new Fixture()
  let clusterId: string | null = null
  const one = await rig.start(1, { versions: { min: 0, max: 3 }, clusterId: () => clusterId })
  const two = await rig.start(2, { versions: { min: 2, max: 5 } })
  const both = new Recorder()
  two.peers.serve('raft', both.open)
  one.peers.dial('raft', 2, both.open)
  await rig.scheduler.advance(2000)
  clusterId = 'theirs'
  await rig.scheduler.advance(2000)
  expect(both.links.map(({ version }) => version)).toEqual([3, 3])
  expect(both.closes).toEqual(['local', 'reset'])
})

test('A clock that is hours off causes only a warning', async () => {
  const rig = new Fixture()
  const [one, two] = [await rig.start(1), await rig.start(2)]
  two.clock.jumpWall(3 * 3_600_000)
  expect(await rig.call(one, 2)).toHaveProperty('bytes')
  expect([...one.lines, ...two.lines].join()).toMatch(/180 min ahead.*180 min behind/)
})

test.each([
  ['does not resolve', () => Promise.reject(new ConnectError(addressOf(2), 'ENOTFOUND'))],
  ['ETIMEDOUT', () => new Promise<never>(() => undefined)],
])('A call fails within a second with "%s"', async (text, connect) => {
  const rig = new Fixture()
  const one = await rig.start(1, { network: { ...rig.network.host('b1'), connect } })
  expect(String(await rig.call(one, 2))).toContain(text)
  expect(rig.scheduler.nowMs).toBeLessThan(1010)
})

async function stranger(rig: Fixture) {
  const seen = { bytes: 0, isClosed: false }
  const connecting = rig.network.host('x').connect(addressOf(2), () => ({
    onBytes: (view) => void (seen.bytes += view.length),
    onDrain: () => undefined,
    onClose: () => void (seen.isClosed = true),
  }))
  return { seen, connection: await rig.scheduler.settle(connecting) }
}

test.each([
  ['HTTP', new TextEncoder().encode('GET / HTTP/1.1\r\n\r\n')],
  ['a long frame', Uint8Array.of(0, 0, 4, 1)],
  ['a Kafka request', Uint8Array.of(0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0)],
])('A stranger that sends %s is closed without a response', async (_, bytes) => {
  const rig = new Fixture()
  const two = await rig.start(2)
  const { seen, connection } = await stranger(rig)
  connection.write([bytes])
  await rig.scheduler.advance(5)
  expect(seen).toEqual({ bytes: 0, isClosed: true })
  expect(two.lines.join()).toMatch('another protocol')
})

test('Strangers are bounded in number and time, and do not lock out a peer', async () => {
  const rig = new Fixture()
  const [one] = [await rig.start(1), await rig.start(2)]
  const crowd: Awaited<ReturnType<typeof stranger>>[] = []
  for (let n = 0; n < 300; n++) crowd.push(await stranger(rig))
  expect(await rig.call(one, 2)).toHaveProperty('bytes')
  expect(crowd.filter(({ seen }) => !seen.isClosed)).toHaveLength(255)
  for (let n = 0; n < 8; n++) {
    crowd.at(-1)?.connection.write([new Uint8Array(4)])
    await rig.scheduler.advance(500)
  }
  expect(crowd.filter(({ seen }) => !seen.isClosed || seen.bytes > 0)).toEqual([])
})

function side(nodeId: number, nonce: number) {
  const sent: Uint8Array[] = []
  const handshake = new Handshake({
    crypto: { ...createCrypto(), randomBytes: (count) => new Uint8Array(count).fill(nonce) },
    key: Uint8Array.of(1),
    isDialer: nodeId === 1,
    hello: () => ({
      versionMin: 0,
      versionMax: 0,
      nodeId,
      expectedId: -1,
      clusterId: 'c',
      channel: 'raft',
      wallMs: 0,
      incarnation: '',
      brokerEpoch: -1,
      yourEpoch: -1,
    }),
    send: (frame) => void sent.push(frame),
  })
  handshake.start()
  return { sent, step: (frame?: Uint8Array) => handshake.step(frame as Uint8Array) }
}

test('A proof has stable bytes, and is valid only for its own nonces and role', () => {
  const [dialer, acceptor, later] = [side(1, 1), side(2, 2), side(2, 3)]
  for (const each of [acceptor, later]) each.step(dialer.sent[0])
  dialer.step(acceptor.sent[0])
  const proof = dialer.sent[1]
  expect(acceptor.step(proof)).toMatchObject({ channel: 'raft' })
  expect(later.step(proof)).toHaveProperty('message', expect.stringMatching('keys differ'))
  expect(dialer.step(proof)).toHaveProperty('message', expect.stringMatching('keys differ'))
  expect(later.sent[1]).toEqual(Uint8Array.of(1, 1, 0))
  expect(hex(concatBytes(dialer.sent)).match(/.{1,64}/g)).toMatchInlineSnapshot(`
    [
      "534c50521101010101010101010101010101010101001d0000000000000001ff",
      "ffffff02630572616674000000000000000000216cd414deaf482841430dba7a",
      "1ef193b917472277da8e8b8bc331b2b5e1f16eab00",
    ]
  `)
})
