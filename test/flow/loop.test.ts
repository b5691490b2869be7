// Tests the schedule of background rounds, their failures and their end.
import { describe, expect, it } from 'vitest'
import { sleep } from '../../src/flow/backoff.ts'
import { AT_ONCE, Loop, type LoopOptions } from '../../src/flow/loop.ts'
import { Supervisor } from '../../src/flow/supervisor.ts'
import { Scheduler, SimClock } from '../sim/clock.ts'

/** Each round takes 10 ms and then ends with the next of `outcomes`. The usual pause is 100 ms. */
function make(outcomes: (number | Error)[] = [], options: Partial<LoopOptions> = {}) {
  const scheduler = new Scheduler()
  const clock = new SimClock(scheduler)
  const starts: number[] = []
  const reported: string[] = []
  const supervisor = new Supervisor((name, error) => reported.push(`${name}: ${String(error)}`))
  const round = async (): Promise<number | undefined> => {
    starts.push(scheduler.nowMs)
    await sleep(clock, 10)
    const outcome = outcomes.shift()
    if (outcome instanceof Error) throw outcome
    return outcome
  }
  const loop = new Loop(
    { clock, background: (name, work) => supervisor.watch(name, work) },
    { name: 'sweep', pauseMs: 100, round, ...options },
  )
  const until = (atMs: number) => scheduler.settle(sleep(clock, atMs - scheduler.nowMs))
  return { scheduler, loop, starts, reported, until }
}

describe('Loop', () => {
  it('pauses for the time that a round names, or else for the usual time', async () => {
    const { loop, starts, until } = make([5, AT_ONCE])
    loop.start()
    await until(250)
    expect(starts).toEqual([100, 115, 125, 235])
  })

  it('has no timer in an endless pause, and none for AT_ONCE', async () => {
    const { scheduler, loop, starts, until } = make([Infinity])
    loop.start(AT_ONCE)
    expect(starts).toEqual([0])
    await until(20)
    expect(scheduler.pending).toBe(0)
  })

  it('reports a failed round by name, and goes on', async () => {
    const { loop, starts, reported, until } = make([new Error('no space')])
    loop.start(0)
    await until(115)
    expect([starts, reported]).toEqual([[0, 110], ['sweep: Error: no space']])
  })

  it('backs off until a round succeeds, and reports only what its handler throws', async () => {
    const [busy, bug] = [new Error('busy'), new TypeError('bug')]
    const onFailure = (error: unknown): void => {
      if (error === bug) throw bug
    }
    const backoff = { firstMs: 20, waitMsMax: 50 }
    const { loop, starts, reported, until } = make([busy, bug, busy], { backoff, onFailure })
    loop.start(0)
    await until(100)
    expect([loop.failures, loop.failure]).toEqual([3, busy])
    await until(255)
    expect([starts, reported]).toEqual([[0, 30, 80, 140, 250], ['sweep: TypeError: bug']])
    expect([loop.failures, loop.failure]).toEqual([0, null])
  })

  it('start() replaces a pause, but never adds a round to a running one', async () => {
    const { loop, starts, until } = make()
    loop.start(10)
    loop.start(50)
    await until(55)
    loop.start(AT_ONCE)
    await until(165)
    expect(starts).toEqual([50, 160])
  })

  it('hasten() only shortens a pause, and never a backoff', async () => {
    const { loop, starts, until } = make([new Error('busy')])
    loop.hasten(1)
    await until(10)
    loop.start()
    loop.hasten(20)
    loop.hasten(50)
    await until(50)
    loop.hasten(1)
    await until(145)
    expect(starts).toEqual([30, 140])
  })

  it('wake() ends the current or the next pause, once for many calls', async () => {
    const { loop, starts, until } = make([new Error('busy')])
    loop.wake()
    await until(10)
    loop.start()
    loop.wake()
    loop.wake()
    expect(starts).toEqual([])
    await until(15)
    loop.wake()
    await until(135)
    expect(starts).toEqual([10, 20, 130])
  })

  it('close() waits for the running round, even one that fails, and starts no other', async () => {
    const { scheduler, loop, starts, reported, until } = make([new Error('late')])
    loop.start(0)
    await until(5)
    loop.wake()
    await scheduler.settle(loop.close())
    loop.start(0)
    expect([scheduler.nowMs, scheduler.pending, starts]).toEqual([10, 0, [0]])
    expect(reported).toEqual(['sweep: Error: late'])
  })

  it('stop() cancels the pause, and a wake that has not taken effect', async () => {
    const { scheduler, loop, starts, until } = make()
    loop.start()
    loop.wake()
    loop.stop()
    await until(1)
    expect([loop.isClosed, scheduler.pending, starts]).toEqual([true, 0, []])
  })
})
