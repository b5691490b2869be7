// A processor whose table, group or inputs no longer agree with its state, and the end of a step.
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, describe, expect, test, vi } from 'vitest'
import { StratalogError } from '../../src/client/error.ts'
import { startBroker } from '../../src/main.ts'
import { Item, NO_ORIGIN } from '../../src/process/core/record.ts'
import type { Processor } from '../../src/process/process.ts'
import type { ProgramInfo } from '../../src/process/runtime/control/roster.ts'
import { layoutOf, type Layout } from '../../src/process/runtime/layout.ts'
import { Outbox } from '../../src/process/runtime/outbox.ts'
import { ZERO_UUID } from '../../src/wire/schema.ts'
import { SMALL, Fixture, type Options } from './fixture.ts'

vi.setConfig({ testTimeout: 120_000, hookTimeout: 60_000 })
const broker = await startBroker({ memory: true, settings: SMALL })
afterAll(() => broker.close())

const drain = (app: Processor) => app.step({ budgetMs: 60_000 })
const count = (stage: Fixture, version: string, options?: Options) =>
  drain(stage.counter({ tasks: 1, version, ...options }))
const remove = ({ url }: Fixture, path: string) => fetch(`${url}/v1/${path}`, { method: 'DELETE' })
const post = async ({ url }: Fixture, path: string, json: object): Promise<void> => {
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(url + path, { method: 'POST', headers, body: JSON.stringify(json) })
  expect(response.status, await response.text()).toBe(200)
}

/** Version 1 sends a word on its way, and dies. */
async function abandon(stage: Fixture): Promise<void> {
  await stage.words('a')
  const dying: Options['fetch'] = async (url, init) => {
    const [position] = await stage.log.offsets(`${stage.name}.processor`, stage.input)
    return url.includes('shuffle/partitions') && position?.offset
      ? Response.json({ detail: 'The worker is dead' }, { status: 403 })
      : fetch(url, init)
  }
  await expect(count(stage, '1', { fetch: dying })).rejects.toThrow(/dead/)
}

describe('records under way', () => {
  test('stay with their program if a restore keeps the entry of a later one', async () => {
    const stage = new Fixture(broker)
    const table = stage.log.table<ProgramInfo>(`${stage.name}.processor`)
    await stage.log.createTopic(stage.input)
    await count(stage, '2')
    const later = await table.get('program')
    await abandon(stage)
    await table.put('program', later?.value as ProgramInfo)
    await expect(count(stage, '2')).rejects.toThrow("continues: ['1']")
    expect(await count(stage, '1')).toMatchObject({ written: 1 })
    await count(stage, '2')
  })

  test("are found after a change of the group's offsets", async () => {
    const stage = new Fixture(broker)
    const group = `${stage.name}.processor`
    await abandon(stage)
    const offsets = [{ topic: `${group}.shuffle`, partition: 0, offset: 2 }]
    await post(stage, '/v1/transactions', { group, offsets })
    await expect(count(stage, '2')).rejects.toThrow('under way')
  })

  test('are not invented after the offsets have expired, which then return', async () => {
    const stage = new Fixture(broker)
    const group = `${stage.name}.processor`
    await stage.words('a')
    await count(stage, '1')
    await remove(stage, `admin/groups/${group}`)
    await count(stage, '2')
    expect(await stage.log.offsets(group, `${group}.shuffle`)).toHaveLength(1)
  })
})

test('only the last program gets the state after the table is lost', async () => {
  const stage = new Fixture(broker)
  await stage.words('a')
  await count(stage, '1')
  await remove(stage, `tables/${stage.name}.processor`)
  await expect(count(stage, '2')).rejects.toThrow("version '1'")
  await count(stage, '1')
  await count(stage, '2')
})

describe('in another cluster', () => {
  /** Shows all topics but `local` as mirrors. */
  const abroad = (local?: string): Options => ({
    async fetch(url, init) {
      const response = await fetch(url, init)
      if (!response.ok || !/topics\/[^/]+$/.test(url)) return response
      const topic = (await response.json()) as { id: string; name: string }
      const originalId = topic.name === local ? undefined : topic.id
      return Response.json({ ...topic, id: `${topic.id}-west`, originalId })
    },
  })

  test('a position holds only in a copy of its topic, and again at home', async () => {
    const stage = new Fixture(broker)
    await stage.words('a')
    const reads: number[] = []
    for (const place of [{}, abroad(), abroad(stage.input), {}])
      reads.push((await count(stage, '1', place)).read)
    expect(reads).toEqual([1, 0, 1, 0])
    expect(stage.warnings).toEqual(Array(2).fill(expect.stringContaining('was made anew')))
  })

  test('the mirror of a changelog from before a reset is refused', async () => {
    const stage = new Fixture(broker)
    await stage.words('a')
    await count(stage, '1')
    const stale = abroad(`${stage.name}.processor.state-0`)
    await expect(count(stage, '1', stale)).rejects.toThrow(/deleted or not restored.*reset/)
    await count(stage, '1', abroad())
  })

  test("a reset's position holds, also for a stream whose topic is a table too", async () => {
    const stage = new Fixture(broker)
    await stage.words('a')
    const copy = (options?: Options) => {
      const app = stage.app({ tasks: 1, ...options })
      app.from(stage.input).to(stage.output)
      app.table(stage.input).to(`${stage.name}-rows`)
      return drain(app)
    }
    await copy()
    await stage.admin.reset(stage.name, 'end')
    expect(await copy(abroad())).toMatchObject({ written: 1 })
  })
})

describe('a mirror that is copied again', () => {
  const readOnly = 'The topic is a mirror'

  function copier(stage: Fixture, read: 'from' | 'table', originalId: string) {
    const asMirror: Options['fetch'] = async (url, init) => {
      const response = await fetch(url, init)
      if (!url.endsWith(`topics/${stage.input}`)) return response
      return Response.json({ ...((await response.json()) as object), originalId, readOnly })
    }
    return async (...values: string[]) => {
      await remove(stage, `topics/${stage.input}`)
      await stage.words(...values)
      const app = stage.app({ tasks: 1, fetch: asMirror })
      app[read](stage.input).to(stage.output)
      return app
    }
  }

  async function reread(read: 'from' | 'table', originalId: string) {
    const stage = new Fixture(broker)
    const copy = copier(stage, read, originalId)
    await drain(await copy('a'))
    return [(await drain(await copy('a', 'b'))).read, stage.warnings.length]
  }

  test('gives a stream no record twice, and warns since its source may have diverged', async () => {
    expect(await reread('from', 'east-1')).toEqual([1, 1])
  })

  test('lets a stream wait until the copy has reached its position', async () => {
    const stage = new Fixture(broker)
    const copy = copier(stage, 'from', 'east-1')
    await drain(await copy('a', 'b'))
    const app = await copy('a')
    await expect(app.step({ budgetMs: 3000 })).rejects.toBeInstanceOf(StratalogError)
    await stage.words('b', 'c')
    await drain(app)
    expect(await stage.lines(3)).toEqual([' a', ' b', ' c'])
  })

  test('gives a table all rows, with a warning', async () => {
    expect(await reread('table', 'east-1')).toEqual([2, 1])
  })

  test('is another topic if its source has no ids', async () => {
    expect(await reread('from', ZERO_UUID)).toEqual([2, 1])
  })
})

test.each(['from', 'table'] as const)(
  '%s warns once if a link removes read records',
  async (read) => {
    const stage = new Fixture(broker)
    const rewinds: { partition: number; end: number }[] = []
    const asMirror: Options['fetch'] = async (url, init) => {
      const response = await fetch(url, init)
      if (!url.endsWith(`topics/${stage.input}`)) return response
      return Response.json({ ...((await response.json()) as object), rewinds })
    }
    const warningsAfter = async (...added: typeof rewinds): Promise<string[]> => {
      rewinds.push(...added)
      await stage.words('a')
      const app = stage.app({ tasks: 1, fetch: asMirror })
      app[read](stage.input).to(stage.output)
      await drain(app)
      return stage.warnings.splice(0)
    }
    expect(await warningsAfter({ partition: 0, end: 0 })).toEqual([])
    expect(await warningsAfter({ partition: 0, end: 1 }, { partition: 1, end: 0 })).toEqual([])
    expect(await warningsAfter({ partition: 0, end: 1 })).toEqual([
      expect.stringContaining('was truncated by a link'),
    ])
    expect(await warningsAfter()).toEqual([])
  },
)

describe('a step', () => {
  test('follows its records through a topic that it writes and reads', async () => {
    const stage = new Fixture(broker)
    await stage.words('a')
    const app = stage.app({ tasks: 1 })
    app.from(stage.input).to(`${stage.name}-middle`)
    app.from(`${stage.name}-middle`).to(stage.output)
    expect(await drain(app)).toMatchObject({ written: 2, done: true })
  })

  test('keeps its lease during a slow call', async () => {
    const stage = new Fixture(broker)
    await stage.words('a')
    const app = stage.app({ tasks: 1, leaseMs: 1000 })
    app.from(stage.input).forEach(async () => {
      await sleep(1100)
      const workers = async () => (await stage.admin.describe(stage.name)).workers
      await expect.poll(workers, { timeout: 7000 }).toHaveLength(1)
    })
    await drain(app)
  })
})

test('outputs that take turns in a partition fill a commit before it has 5,000 batches', () => {
  const topic = layoutOf({ id: '', name: 'out', partitions: 1, settings: {} })
  const outbox = new Outbox({ topic: () => topic } as unknown as Layout)
  const origin = new Item(null, 1, 0, NO_ORIGIN)
  const record = { key: null, value: '1', timestamp: 0, headers: [], origin }
  for (let schema = 0; schema < 5000; schema++)
    outbox.write({ label: '', topic: 'out', registry: { schema, message: undefined } }, record)
  expect(outbox.bytes).toBeGreaterThan(9 << 20)
})
