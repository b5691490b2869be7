// Tests the life cycle of a broker's services, and that unused ones are not loaded.
import { execFileSync } from 'node:child_process'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { Services, type Service } from '../../src/broker/assembly/services.ts'
import { Partitions } from '../../src/broker/partitions/partitions.ts'
import { RestartMarks } from '../../src/broker/partitions/startup.ts'
import { Scrubber } from '../../src/broker/scrub/scrubber.ts'
import { Tiering } from '../../src/broker/tier/tiering.ts'
import type { ImageDelta } from '../../src/cluster/image-delta.ts'
import { Supervisor } from '../../src/flow/supervisor.ts'
import { startBroker } from '../../src/main.ts'
import { createClock } from '../../src/platform/clock.ts'

function open(overrides: Readonly<Record<string, Service>> = {}) {
  const calls: string[] = []
  const supervisor = new Supervisor(() => undefined)
  const services = new Services(createClock(), supervisor, ({ message }) => calls.push(message))
  for (const name of ['a', 'b', 'c']) {
    services.add<Service>({
      start: () => void calls.push(`start ${name}`),
      onMetadata: () => void calls.push(`metadata ${name}`),
      leave: (isClean) => void calls.push(`leave ${name}${isClean ? '' : '!'}`),
      close: (isClean) => void calls.push(`close ${name}${isClean ? '' : '!'}`),
      ...overrides[name],
    })
  }
  return { services, supervisor, calls: () => calls.splice(0).join(', ') }
}

const DELTA = {} as ImageDelta

describe('Services', () => {
  it('starts in order, and leaves and closes in reverse, once', async () => {
    const { services, calls } = open()
    await services.start()
    expect(calls()).toBe('start a, start b, start c')
    await Promise.all([services.close(), services.close()])
    expect(calls()).toBe('leave c, leave b, leave a, close c, close b, close a')
  })

  it('sends metadata only to services that have started', async () => {
    const { services, calls } = open({ b: { start: () => Promise.reject(new Error('no')) } })
    services.onMetadata(DELTA)
    await expect(services.start()).rejects.toThrow('no')
    services.onMetadata(DELTA)
    expect(calls()).toBe('start a, metadata a, metadata b')
  })

  it('closes the rest after an error, not cleanly, and throws it', async () => {
    const { services, calls } = open({ b: { close: () => Promise.reject(new Error('no')) } })
    await expect(services.close()).rejects.toThrow('no')
    expect(calls()).toBe('leave c, leave b, leave a, close c, close a!')
  })

  it('reports the first fatal error once, and does not throw it again', async () => {
    const { services, calls } = open()
    for (const text of ['first', 'second']) services.fail(new Error(text))
    await services.close()
    expect(calls()).toBe('first, leave c!, leave b!, leave a!, close c!, close b!, close a!')
  })

  it('does not wait for a stuck service after a halt', async () => {
    const { services, supervisor, calls } = open({ b: { close: () => new Promise(() => 0) } })
    const closing = services.close()
    supervisor.halt(new Error('bug'))
    await expect(closing).rejects.toThrow('bug')
    expect(calls()).toMatch(/close a!$/)
  })
})

describe('a broker', () => {
  afterEach(() => vi.restoreAllMocks())

  it('stops its scrubs before it hands its partitions over', async () => {
    const broker = await startBroker({ memory: true, logLevel: 'silent' })
    const stop = vi.spyOn(Scrubber.prototype, 'close')
    const handOver = vi.spyOn(Partitions.prototype, 'leave')
    await broker.close()
    expect(stop).toHaveBeenCalledBefore(handOver)
  })

  it.each([
    ['before', () => vi.spyOn(RestartMarks.prototype, 'save')],
    ['after', () => vi.spyOn(Partitions.prototype, 'start')],
  ])('closes the tier once if its start fails %s the partitions exist', async (_, step) => {
    step().mockImplementation(() => Promise.reject(new Error('no')))
    const close = vi.spyOn(Tiering.prototype, 'close')
    const settings = { 'remote.log.storage.system.enable': 'true' }
    await expect(startBroker({ memory: true, logLevel: 'silent', settings })).rejects.toThrow('no')
    expect(close).toHaveBeenCalledOnce()
  })

  it.each([
    [false, ''],
    [true, 'audit-log.ts,partition-tier.ts,recorder.ts'],
  ])('with tiering and the audit log set to %s loads [%s]', (isOn, expected) => {
    const unused =
      /\/(audit-log|partition-tier|recorder)\.ts|\/(jose|ajv|protobufjs|hyparquet|@duckdb)\//
    const script = `
      import { registerHooks } from 'node:module'
      const loaded = []
      registerHooks({ load: (url, context, next) => (loaded.push(url), next(url, context)) })
      const { startBroker } = await import(process.argv[1])
      const settings = {
        listeners: 'PLAINTEXT://127.0.0.1:0',
        'http.listen': '127.0.0.1:0',
        'audit.log.enable': '${isOn}',
        'remote.log.storage.system.enable': '${isOn}',
      }
      await (await startBroker({ memory: true, logLevel: 'error', settings })).close()
      const found = loaded.filter((url) => ${String(unused)}.test(url))
      console.log(found.map((url) => url.split('/').at(-1)).join())
    `
    const main = new URL('../../src/main.ts', import.meta.url).href
    const flags = ['--disable-warning=ExperimentalWarning', '--input-type=module', '-e', script]
    const output = execFileSync(process.execPath, [...flags, main], { encoding: 'utf8' })
    expect(output.trim()).toBe(expected)
  })
})
