// Tests the history of one broker's traffic against real metrics, with a clock that the test turns.
import { expect, test } from 'vitest'
import { trafficOf } from '../../../src/broker/http-admin/cluster.ts'
import { requestLatency } from '../../../src/broker/telemetry/path-metrics.ts'
import { SAMPLES_MAX, TrafficHistory } from '../../../src/broker/telemetry/traffic-history.ts'
import { createTelemetry } from '../../../src/platform/telemetry.ts'
import type { Clock } from '../../../src/ports/clock.ts'

function recording() {
  const time = { nowMs: 0, skewMs: 100_000, step: (): void => undefined }
  const clock = {
    monotonicMs: () => time.nowMs,
    wallMs: () => time.nowMs + time.skewMs,
    after: (ms: number, run: () => void) => {
      time.step = () => {
        time.nowMs += ms
        run()
      }
      return () => undefined
    },
  } as Clock
  const telemetry = createTelemetry({ level: 'silent', processMetrics: false })
  const history = new TrafficHistory({ clock, telemetry })
  history.record()
  return { time, history, latency: requestLatency(telemetry, 0) }
}

test('a quantile covers the requests of all brokers in its step alone', () => {
  const [fast, slow] = [recording(), recording()]
  for (let n = 0; n < 98; n++) fast.latency.observe(0.0009)
  for (let n = 0; n < 2; n++) slow.latency.observe(0.4)
  for (const { time } of [fast, slow, fast, slow]) time.step()
  const samples = [fast, slow].flatMap(({ history }) => history.since(0))
  expect(trafficOf(samples, { sinceMs: 100_000, untilMs: 110_000 })).toMatchObject({
    timesMs: [105_000, 110_000],
    produceP50Ms: [0.755, null],
    produceP99Ms: [375, null],
  })
})

test('the history is bounded, and has each step once after the clock is set back', () => {
  const { time, history } = recording()
  for (let n = 0; n < SAMPLES_MAX + 5; n++) time.step()
  expect(history.since(0)).toHaveLength(SAMPLES_MAX)
  time.skewMs -= 60_000
  for (let n = 0; n < 3; n++) time.step()
  const ends = history.since(0).map(({ endMs }) => endMs)
  expect(ends).toEqual([...new Set(ends)].sort((a, b) => a - b))
})
