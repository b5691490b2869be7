// Tests the bench's load generator, counting, bare server and checks. No test asserts a speed.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { p99Between } from './cluster/stability.ts'
import { startBareServer } from '../../src/cli/limits/bare-server.ts'
import type { BareServer } from '../../src/cli/limits/bare-server.ts'
import { createNetwork } from '../../src/platform/network.ts'
import { BatchVerdict, validateBatch } from '../../src/record/validate.ts'
import { BrokerFixture } from '../broker/fixture.ts'
import { createTopic } from '../broker/requests.ts'
import { RULES, tools } from '../record/support.ts'
import { testFolder } from '../support/scratch.ts'
import { comparisonLines } from './compare.ts'
import { openLoadClient, type LoadClient } from './load/client.ts'
import { encodeBatch, encodeProduce } from './load/frames.ts'
import { Histogram } from './load/histogram.ts'
import { LOAD_DEFAULTS, loadArgs, parseLoadArgs } from './load/options.ts'
import { runProduce } from './load/produce.ts'
import { exists } from './process.ts'
import { atLeast, atMost, holds, markdown, median } from './report.ts'

const hasCompiler = process.platform === 'linux' && (await exists('cc', '--version'))
let compiled: Promise<LoadClient> | null = null
const nativeClient = (): Promise<LoadClient> => (compiled ??= openLoadClient('native'))

describe('the load generator', () => {
  test('sends batches that a broker accepts', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 60 }), fc.nat(300), (records, bytes) => {
        const rules = { ...RULES, maxBytes: 1 << 20, nowMs: Date.now() }
        const verdict = new BatchVerdict()
        expect(validateBatch(encodeBatch({ records, bytes }), rules, tools, verdict)).toBe(true)
        expect(verdict.lastOffsetDelta).toBe(records - 1)
      }),
      { numRuns: 20 },
    )
  })

  test('parses its command-line arguments', () => {
    const options = {
      ...LOAD_DEFAULTS,
      port: 9092,
      topic: 'a',
      loop: true,
      maxBytes: 77,
      rate: 0.5,
    }
    expect(parseLoadArgs(loadArgs(options))).toEqual(options)
    expect(() => parseLoadArgs(['--depth=deep'])).toThrow('--depth takes a number')
  })
})

test.each([
  ['--row one-write --row nope', "No row starts with 'nope'"],
  ['--systems ours,kafak', 'kafak'],
  ['--rounds 0', '--rounds takes a number above 0'],
  ['one-write', 'Unexpected argument'],
])('npm run bench refuses %s', (words, message) => {
  const argv = [join(import.meta.dirname, 'run.ts'), '--list', ...words.split(' ')]
  const { status, stderr } = spawnSync(process.execPath, argv, { encoding: 'utf8' })
  expect(status).toBe(2)
  expect(stderr).toContain(message)
  expect(stderr).not.toContain('    at ')
})

test('comparisonLines() shows a worse median as a ratio below 100 %', () => {
  const report = (rate: number, ms: number) => ({
    name: 'row',
    title: '',
    figures: {},
    checks: [atLeast('rate', rate, 0, '/s'), atMost('time', ms, 0, 'ms')],
  })
  const ours = [report(1, 40), report(90, 20), report(500, 1)]
  expect(comparisonLines(ours, [report(100, 10)])).toEqual([
    '| `row` | rate | 90 | 100 | 90 % |',
    '| `row` | time | 20 | 10 | 50 % |',
  ])
})

describe('Histogram', () => {
  test('reports quantiles within two percent after a merge', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.double({ min: 0.001, max: 1e5, noNaN: true }), { minLength: 1 }),
        (ms) => {
          const half = new Histogram()
          const whole = new Histogram()
          ms.forEach((latency, index) => (index % 2 === 0 ? half : whole).add(latency))
          whole.merge(half.toJSON())
          const sorted = [...ms].sort((a, b) => a - b)
          const exact = (sorted[Math.floor(sorted.length / 2)] ?? 0) * 1000
          expect(Math.abs(whole.quantileUs(0.5) - exact)).toBeLessThanOrEqual(exact * 0.02)
        },
      ),
    )
  })
})

describe('the bare server', () => {
  let directory = ''
  let server: BareServer | null = null
  const serve = async (ackAfter: 'write' | 'fsync'): Promise<number> => {
    const listen = { host: '127.0.0.1', port: 0 }
    server = await startBareServer({ directory, listen, ackAfter })
    return server.address.port
  }

  beforeEach(async () => {
    directory = testFolder()
  })
  afterEach(async () => {
    await server?.close()
  })

  test.each(['write', 'fsync'] as const)('responds to every request after %s', async (ackAfter) => {
    const port = await serve(ackAfter)
    const load = { ...LOAD_DEFAULTS, port, connections: 3, partitions: 5, warmup: 0, seconds: 0.2 }
    // The generator checks the order and error code of each response.
    const share = { first: 0, count: 3, rate: 0 }
    const histogram = new Histogram()
    const produced = await runProduce(load, share, histogram)
    expect(produced.requests).toBeGreaterThan(24)
    expect(histogram.quantileUs(0.5)).toBeGreaterThan(0)
  })

  test.skipIf(!hasCompiler)('serves the native generator', async () => {
    const port = await serve('write')
    const client = await nativeClient()
    const load = { port, connections: 3, depth: 2, records: 1, warmup: 0, seconds: 0.2 }
    const result = await client.run('produce', load)
    expect(result.requests_per_s).toBeGreaterThan(0)
    expect(result.max_us).toBeGreaterThanOrEqual(result.p50_us)
  })

  test('disconnects a peer whose batch fails its checksum', async () => {
    const port = await serve('write')
    const { bytes } = encodeProduce(LOAD_DEFAULTS, encodeBatch({ records: 2, bytes: 9 }))
    bytes[bytes.length - 1] = (bytes.at(-1) ?? 0) ^ 1
    const responded = await new Promise<boolean>((resolve, reject) => {
      const handler = {
        onBytes: () => resolve(true),
        onDrain: () => undefined,
        onClose: () => resolve(false),
      }
      const address = { host: '127.0.0.1', port }
      createNetwork()
        .connect(address, () => handler)
        .then((connection) => connection.write([bytes]), reject)
    })
    expect(responded).toBe(false)
  })
})

test.skipIf(!hasCompiler)('the workload fails unless its groups get what was sent', async () => {
  const [lab, generator] = await Promise.all([BrokerFixture.disk(), nativeClient()])
  const run = async (configs: Record<string, string>) => {
    const { name } = await createTopic(await lab.client(), { partitions: 5, configs })
    const load = { partitions: 5, connections: 2, records: 3, rate: 400, warmup: 0, seconds: 0.1 }
    return generator.run('workload', { ...load, topic: name, port: lab.broker.kafka.port })
  }
  try {
    expect((await run({})).requests_per_s).toBeGreaterThan(0)
    await expect(run({ 'message.timestamp.type': 'LogAppendTime' })).rejects.toThrow('wrong batch')
  } finally {
    await lab.close()
  }
})

describe('the report', () => {
  test('judges targets on medians and names the missed ones', () => {
    expect(median([5, 1, 3])).toBe(3)
    expect(median([4, 1, 3, 2])).toBe(2.5)
    const check = { what: 'of bare', value: 0.65, bound: 'least', limit: 0.7, unit: '%' } as const
    expect(holds(check)).toBe(false)
    expect(holds({ ...check, bound: 'most' })).toBe(true)
    const table = markdown([{ name: 'one-write', title: '16 KiB', figures: {}, checks: [check] }])
    expect(table).toContain('MISSED of bare 65 % (≥ 70 %)')
  })
})

test('p99Between() ignores the samples before the first scrape', () => {
  const buckets = (...counts: number[]) =>
    new Map([0.01, 0.1, Infinity].map((bound, at) => [bound, counts[at] ?? 0]))
  expect(p99Between(buckets(0, 500, 500), buckets(99, 600, 600))).toBe(0.01)
  expect(p99Between(buckets(9000, 9000, 9000), buckets(9098, 9100, 9100))).toBe(0.1)
  expect(() => p99Between(buckets(1, 1, 1), buckets(1, 1, 1))).toThrow('no new samples')
})
