// Tests links, calls and failure detection in virtual time.
import { expect, test } from 'vitest'
import { equalBytes } from '../../src/base/bytes.ts'
import { FormatError, KafkaError, OperatingError } from '../../src/base/errors.ts'
import { failureOf } from '../../src/peer/calls.ts'
import { SameIdError } from '../../src/peer/handshake.ts'
import { ECHO, OTHER, Recorder, Fixture, addressOf } from './fixture.ts'

async function linked() {
  const rig = new Fixture()
  const [one, two] = [await rig.start(1), await rig.start(2)]
  const [near, far] = [new Recorder(), new Recorder()]
  const down: number[] = []
  one.peers.onDown((id) => down.push(id))
  two.peers.serve('raft', far.open)
  const cancel = one.peers.dial('raft', 2, near.open)
  await rig.scheduler.advance(20)
  return { rig, one, two, near, far, down, cancel, time: rig.scheduler }
}

test('A link delivers frames of any size whole and in order', async () => {
  const { near, far, time } = await linked()
  const sizes = [1, 100, 512, 513, 70_000, 900_000, 900_000, 3, 2_000_000, 40_000, 5]
  const frames = sizes.map((size, n) => new Uint8Array(size).map((_, at) => (at + n) % 251))
  let written = 0
  for (const f of frames) near.links[0]?.send([f.subarray(0, 2), f.subarray(2)], () => written++)
  await time.advance(500)
  expect(far.frames.map((frame) => frame.length)).toEqual(sizes)
  expect(far.frames.every((frame, n) => equalBytes(frame, frames[n] as Uint8Array))).toBe(true)
  expect([written, near.links[0]?.peerId, far.links[0]?.peerId]).toEqual([sizes.length, 2, 1])
})

test('An idle link stays open, closes after silence, and reopens after the partition', async () => {
  const { rig, near, far, down, time } = await linked()
  await time.advance(60_000)
  rig.network.cut('b1', 'b2')
  await time.advance(2900)
  expect([near.closes, far.frames]).toEqual([[], []])
  await time.advance(1200)
  expect([near.closes, far.closes]).toEqual([['silent'], ['silent']])
  await time.advance(10_000)
  rig.network.heal()
  await time.advance(300)
  expect([near.links.length, down]).toEqual([2, []])
})

test("A pause of the broker's own timers is not the peer's silence", async () => {
  const { one, two, near, time } = await linked()
  for (const { clock } of [one, two]) clock.stall()
  await time.advance(30_000)
  for (const { clock } of [one, two]) clock.wake()
  await time.advance(5000)
  expect(near.closes).toEqual([])
})

test('onDown() reports a killed process at once, but not a reset connection', async () => {
  const { rig, one, two, near, down, time } = await linked()
  rig.network.reset('b1', 'b2')
  await time.advance(100)
  expect([near.links.length, down]).toEqual([2, []])
  two.clock.kill()
  rig.network.kill('b2', 'killed')
  await time.advance(5)
  expect(down).toEqual([2])
  await time.advance(30_000)
  expect(one.lines).toEqual([expect.stringMatching(/broker 2 at b2:9192: ECONNREFUSED; check/)])
})

test('dial() waits until the channel is served, and a malformed frame closes the link', async () => {
  const { one, two, time } = await linked()
  const near = new Recorder()
  one.peers.dial('replication', 2, near.open)
  await time.advance(10_000)
  expect([near.links, one.lines, two.lines]).toEqual([[], [], []])
  const onFrame = (): void => {
    throw new FormatError('nonsense')
  }
  two.peers.serve('replication', () => ({ onFrame, onClose: () => undefined }))
  await time.advance(260)
  near.links[0]?.send([Uint8Array.of(1)])
  await time.advance(10)
  expect([near.closes, two.lines]).toEqual([['reset'], [expect.stringMatching('nonsense')]])
})

test('A cancelled dial leaves no connection and no timer', async () => {
  const { rig, one, near, cancel, time } = await linked()
  cancel()
  one.peers.dial('raft', 2, near.open)()
  await time.advance(50)
  expect([near.closes, rig.network.openConnections, time.pending]).toEqual([['local'], 0, 0])
})

test('call() reaches a broker by id or address', async () => {
  const { rig, one } = await linked()
  expect(await rig.call(one, 2)).toEqual({ bytes: Uint8Array.of(7) })
  expect(await rig.call(one, addressOf(2))).toEqual({ bytes: Uint8Array.of(7) })
})

test.each([
  [new KafkaError(41, 'moved'), { name: 'KafkaError', code: 41, message: 'moved' }],
  [new OperatingError('fenced', 'old'), { kind: 'fenced', message: 'old' }],
  [new TypeError('bug'), { code: -1 }],
])("call() rethrows the handler's %s", async (error, expected) => {
  const { rig, one, two } = await linked()
  two.peers.handle(OTHER, () => Promise.reject(error))
  expect(await rig.call(one, 2, OTHER)).toMatchObject(expected)
})

test('call() tells an unsent call from an unanswered one, whose handler is aborted', async () => {
  const { rig, one, two, time } = await linked()
  const errors = [await rig.call(one, 3), await rig.call(one, 2, OTHER)]
  const signals: AbortSignal[] = []
  two.peers.handle(OTHER, (_, __, signal) => new Promise(() => signals.push(signal)))
  errors.push(await rig.call(one, 2, OTHER))
  await time.advance(5)
  expect(signals[0]?.aborted).toBe(true)
  time.schedule(10, () => rig.network.reset('b1', 'b2'))
  errors.push(await rig.call(one, 2, OTHER))
  await time.advance(5)
  expect(errors).toMatchObject(Array(4).fill({ kind: 'retry' }))
  expect([errors.map(failureOf), signals[1]?.aborted]).toEqual([
    ['unreachable', 'unserved', 'unanswered', 'unanswered'],
    true,
  ])
  expect(await rig.call(one, 2)).toHaveProperty('bytes')
})

test('call() recognizes the refusal of a released broker, unless a handler passes it on', async () => {
  const { rig, one, two } = await linked()
  const released = 'Cannot call broker 2: it does not serve method 2 yet'
  expect(await rig.call(one, 2, OTHER)).toMatchObject({ message: released, failure: 'unserved' })
  await rig.start(3)
  two.peers.handle(OTHER, (request) => two.peers.call(OTHER, 3, request))
  const passedOn = await rig.call(one, 2, OTHER)
  expect(String(passedOn)).toContain('broker 3: it does not serve')
  expect(failureOf(passedOn)).toBeNull()
})

test('call() runs its own handler without the network', async () => {
  const { peers } = await new Fixture().start(1)
  const request = { bytes: Uint8Array.of(7) }
  expect(await peers.call(ECHO, 1, request, { deadlineMs: -1 })).toBe(request)
  await expect(peers.call(OTHER, 1, request)).rejects.toMatchObject({ failure: 'unserved' })
})

test('call() tells a broker that an address leads back to it', async () => {
  const { rig, one } = await linked()
  const error = (await rig.call(one, addressOf(1))) as Error
  expect([failureOf(error), error.cause instanceof SameIdError]).toEqual(['unreachable', true])
})

test("tryCall() returns null for another broker's trouble, but not for its own", async () => {
  const { one, two, time } = await linked()
  const request = { bytes: Uint8Array.of(7) }
  for (const { peers } of [one, two])
    peers.handle(OTHER, () => Promise.reject(new OperatingError('closed', 'stopping')))
  const calls = [-1, 2, 3].map((id) => one.peers.tryCall(OTHER, id, request))
  expect(await time.settle(Promise.all(calls))).toEqual([null, null, null])
  expect(await time.settle(one.peers.tryCall(ECHO, 2, request))).toEqual(request)
  await expect(one.peers.tryCall(OTHER, 1, request)).rejects.toThrow('stopping')
})

test('callAll() returns the outcome of each broker within the time limit', async () => {
  const { rig, one, two, time } = await linked()
  const [, four] = [await rig.start(3), await rig.start(4)]
  const request = { bytes: Uint8Array.of(7) }
  one.peers.handle(OTHER, (sent) => sent)
  two.peers.handle(OTHER, () => Promise.reject(new KafkaError(41, 'moved')))
  four.peers.handle(OTHER, () => new Promise(() => undefined))
  const startMs = time.nowMs
  const calling = one.peers.callAll(OTHER, [1, 2, 3, 4, 5], request, { timeoutMs: 300 })
  const { responses, errors } = await time.settle(calling)
  expect(time.nowMs - startMs).toBeCloseTo(300)
  expect([...responses]).toEqual([[1, request]])
  expect([...errors]).toMatchObject([
    [2, { code: 41 }],
    [3, { failure: 'unserved' }],
    [4, { failure: 'unanswered' }],
    [5, { failure: 'unreachable' }],
  ])
})

test('call() fails at once while the queue is full, and close() fails the rest', async () => {
  const { rig, one, two, time } = await linked()
  await rig.call(one, 2)
  const request = { bytes: new Uint8Array(33 << 20) }
  const calls = [0, 1, 2].map(() =>
    one.peers.call(ECHO, 2, request, { deadlineMs: 1e9 }).catch((error: unknown) => error),
  )
  await time.settle(Promise.all([one.peers.close(), two.peers.close()]))
  const kinds = ['closed', 'closed', 'retry']
  expect(await Promise.all(calls)).toMatchObject(kinds.map((kind) => ({ kind })))
  await time.advance(5)
  expect([rig.network.openConnections, time.pending]).toEqual([0, 0])
})
