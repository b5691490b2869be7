// The Telemetry contract, for implementations that can render their metrics as text.
import { describe, expect, test } from 'vitest'
import * as fc from 'fast-check'
import type { Telemetry } from '../../src/ports/telemetry.ts'
import type { ParsedFamily } from '../platform/exposition-parser.ts'
import { parseMetrics } from '../platform/exposition-parser.ts'

/** A Telemetry under test and its scrape output. */
export interface ReadableTelemetry {
  readonly telemetry: Telemetry
  render(format: 'text' | 'openmetrics'): string
}

/** Declares the suite for one implementation. */
export function telemetryContract(name: string, make: () => ReadableTelemetry): void {
  const read = (from: ReadableTelemetry): Map<string, ParsedFamily> =>
    parseMetrics(from.render('text'), 'text')

  describe(`Telemetry contract: ${name}`, () => {
    test('counter() gives the same counter for the same name and labels, in any order', () => {
      const rig = make()
      const first = rig.telemetry.counter('a_total', 'A.', { x: '1', y: '2' })
      first.value += 2
      rig.telemetry.counter('a_total', 'A.', { y: '2', x: '1' }).value += 3
      rig.telemetry.counter('a_total', 'A.').value++
      expect(rig.telemetry.counter('a_total', 'A.', { x: '1', y: '2' })).toBe(first)
      const family = read(rig).get('a_total')
      expect(family?.type).toBe('counter')
      expect(family?.samples).toEqual([
        { name: 'a_total', labels: { x: '1', y: '2' }, value: 5 },
        { name: 'a_total', labels: {}, value: 1 },
      ])
    })

    test('an unused counter is exported as 0', () => {
      const rig = make()
      rig.telemetry.counter('b_total', 'B.')
      expect(read(rig).get('b_total')?.samples).toEqual([{ name: 'b_total', labels: {}, value: 0 }])
    })

    test('histogram() counts an observation in every bucket at or above it', () => {
      const rig = make()
      const histogram = rig.telemetry.histogram('h_seconds', 'H.', [0.1, 1, 5], { api: 'x' })
      for (const value of [0.1, 0.100001, 1, 7, 5, 0]) histogram.observe(value)
      const samples = read(rig).get('h_seconds')?.samples ?? []
      expect(samples.map(({ name, labels, value }) => [name, labels['le'], value])).toEqual([
        ['h_seconds_bucket', '0.1', 2],
        ['h_seconds_bucket', '1', 4],
        ['h_seconds_bucket', '5', 5],
        ['h_seconds_bucket', '+Inf', 6],
        ['h_seconds_sum', undefined, 13.200001],
        ['h_seconds_count', undefined, 6],
      ])
      expect(samples.every(({ labels }) => labels['api'] === 'x')).toBe(true)
    })

    test('gauge() is computed when scraped, and the last registration wins', () => {
      const rig = make()
      let value = 1
      rig.telemetry.gauge('g', 'Old.', () => -1)
      rig.telemetry.gauge('g', 'New.', () => value)
      value = 2.5
      expect(read(rig).get('g')).toMatchObject({ type: 'gauge', help: 'New.' })
      expect(read(rig).get('g')?.samples).toEqual([{ name: 'g', labels: {}, value: 2.5 }])
    })

    test('gauge() supports many series, no series and non-finite values', () => {
      const rig = make()
      rig.telemetry.gauge('many', 'M.', () => [
        [{ p: '0' }, Infinity],
        [{ p: '1' }, -Infinity],
        [{ p: '2' }, NaN],
        [{ p: '3' }, 1e-9],
        [{ p: '4' }, 2 ** 80],
      ])
      rig.telemetry.gauge('none', 'N.', () => [])
      const values = read(rig)
        .get('many')
        ?.samples.map(({ value }) => value)
      expect(values).toEqual([Infinity, -Infinity, NaN, 1e-9, 2 ** 80])
      expect(read(rig).get('none')?.samples).toEqual([])
    })

    test('a gauge that throws does not affect other metrics', () => {
      const rig = make()
      rig.telemetry.gauge('bad', 'B.', () => {
        throw new Error('no')
      })
      rig.telemetry.gauge('half', 'H.', function* () {
        yield [{ p: '0' }, 1] as const
        throw new Error('no')
      })
      rig.telemetry.gauge('good', 'G.', () => 7)
      const families = read(rig)
      expect(families.has('bad') || families.has('half')).toBe(false)
      expect(families.get('good')?.samples[0]?.value).toBe(7)
    })

    test('arbitrary labels and help texts round-trip', async () => {
      const text = fc.string({ unit: 'binary', maxLength: 12 })
      await fc.assert(
        fc.property(
          fc.array(fc.oneof(text, fc.constantFrom('\\', '"', '\n', '\\n', '{}', ',', '\\"')), {
            minLength: 1,
            maxLength: 4,
          }),
          text,
          (values, help) => {
            const rig = make()
            const labels = Object.fromEntries(values.map((value, i) => [`l${i}`, value]))
            rig.telemetry.counter('c_total', help, labels).value = 1
            rig.telemetry.gauge('d', help, () => [[labels, 2]])
            for (const format of ['text', 'openmetrics'] as const) {
              const families = parseMetrics(rig.render(format), format)
              const counter = families.get(format === 'text' ? 'c_total' : 'c')
              expect(counter).toMatchObject({ help })
              expect(counter?.samples[0]?.labels).toEqual(labels)
              expect(families.get('d')?.samples[0]?.labels).toEqual(labels)
            }
          },
        ),
        { numRuns: 60 },
      )
    })

    test('log() takes any field and never throws', () => {
      const { telemetry } = make()
      const loop: Record<string, unknown> = {}
      loop['loop'] = loop
      const fields = {
        error: new Error('x', { cause: loop }),
        big: 2n,
        f: () => 0,
        loop,
        u: undefined,
      }
      for (const level of ['debug', 'info', 'warn', 'error'] as const) {
        expect(() => telemetry.log(level, 'event', fields)).not.toThrow()
      }
    })
  })
}
