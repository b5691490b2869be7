// Tests how Pace delays background work under simulated event-loop lag.
import { describe, expect, it } from 'vitest'
import { asError } from '../../src/base/errors.ts'
import { Pace } from '../../src/flow/pace.ts'
import type { Clock } from '../../src/ports/clock.ts'
import { Scheduler, SimClock } from '../sim/clock.ts'

/** A clock that simulates event-loop lag by firing timers late. */
class Thread {
  readonly scheduler = new Scheduler()
  readonly #clock = new SimClock(this.scheduler)
  lateMs = 0

  readonly clock: Clock = {
    wallMs: () => this.#clock.wallMs(),
    monotonicMs: () => this.#clock.monotonicMs(),
    after: (delayMs, run) => this.#clock.after(delayMs + this.lateMs, run),
    turn: (run) => this.#clock.turn(run),
  }
}

describe('Pace', () => {
  it('does not delay without foreground load', async () => {
    const thread = new Thread()
    thread.lateMs = 50
    const pace = new Pace({ clock: thread.clock, isBusy: () => false })
    for (let i = 0; i < 100; i++) await pace.turn()
    expect(thread.scheduler.nowMs).toBe(0)
  })

  it('admits one step at a time while the event loop is idle', async () => {
    const thread = new Thread()
    const pace = new Pace({ clock: thread.clock, isBusy: () => true })
    const beganMs: number[] = []
    const pieces = [1, 2, 3].map(() => pace.turn().then(() => beganMs.push(thread.scheduler.nowMs)))
    await thread.scheduler.settle(Promise.all(pieces))
    expect(beganMs).toEqual([4, 8, 12])
  })

  it('waits a bounded time while the event loop lags', async () => {
    const thread = new Thread()
    thread.lateMs = 10
    const pace = new Pace({ clock: thread.clock, isBusy: () => true })
    const began = pace.turn().then(() => thread.scheduler.nowMs)
    await thread.scheduler.advance(100)
    thread.lateMs = 0
    expect(await thread.scheduler.settle(began)).toBeLessThan(130)
    thread.lateMs = 10
    const late = pace.turn().then(() => thread.scheduler.nowMs)
    expect(await thread.scheduler.settle(late)).toBeLessThan(1_000)
  })

  it('throws `closed` if the caller has aborted', async () => {
    const thread = new Thread()
    const pace = new Pace({ clock: thread.clock, isBusy: () => true })
    const gone = AbortSignal.abort()
    const error = await thread.scheduler.settle(pace.turn(gone).catch(asError))
    expect(error).toMatchObject({ kind: 'closed' })
  })
})
