// Tests result order, cancellation and memory retention of Arrivals and orAborted.
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { describe, expect, test } from 'vitest'
import { Arrivals, orAborted } from '../../src/flow/arrivals.ts'
import { forEachLine } from '../../src/cli/records/lines.ts'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void
const MIB = 1024 * 1024

describe('orAborted()', () => {
  test('settles as the work does', async () => {
    const { signal } = new AbortController()
    await expect(orAborted(Promise.resolve(7), signal)).resolves.toBe(7)
    await expect(orAborted(Promise.reject(new Error('no')), signal)).rejects.toThrow('no')
  })

  test('returns null if aborted before or during the wait', async () => {
    const stop = new AbortController()
    const waiting = orAborted(new Promise(() => undefined), stop.signal)
    stop.abort()
    await expect(waiting).resolves.toBeNull()
    await expect(orAborted(new Promise(() => undefined), stop.signal)).resolves.toBeNull()
  })
})

describe('Arrivals', () => {
  test('returns results in order, including those already queued', async () => {
    const { signal } = new AbortController()
    const arrivals = new Arrivals<number>()
    arrivals.add(1)
    arrivals.add(2)
    expect([await arrivals.next(signal), await arrivals.next(signal)]).toEqual([1, 2])
    const third = arrivals.next(signal)
    arrivals.add(3)
    await expect(third).resolves.toBe(3)
  })

  test('returns null when the signal is aborted', async () => {
    const stop = new AbortController()
    const next = new Arrivals<number>().next(stop.signal)
    stop.abort()
    await expect(next).resolves.toBeNull()
  })
})

describe('memory', () => {
  const held = (): number => {
    collect()
    return process.memoryUsage().arrayBuffers / MIB
  }

  test('of consumed lines is freed while the input continues', async () => {
    const before = held()
    let most = 0
    async function* input(): AsyncGenerator<Uint8Array> {
      for (let i = 0; i < 300; i++) {
        yield new Uint8Array(MIB).fill(10, MIB - 1)
        if (i % 50 === 49) most = Math.max(most, held() - before)
        await Promise.resolve()
      }
    }
    const idle = { ms: 1000, onIdle: () => undefined }
    await forEachLine(input(), idle, new AbortController().signal, () => undefined)
    expect(most).toBeLessThan(100)
  })

  test('of consumed results is freed while other work runs', async () => {
    const before = held()
    const { signal } = new AbortController()
    const arrivals = new Arrivals<Uint8Array>()
    for (let i = 0; i < 300; i++) {
      const next = arrivals.next(signal)
      arrivals.add(new Uint8Array(MIB))
      expect((await next)?.length).toBe(MIB)
    }
    expect(held() - before).toBeLessThan(100)
  })
})
