// The programs that may follow each other, and what a worker tells and offers its operator.
import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, describe, expect, test, vi } from 'vitest'
import { startBroker } from '../../src/main.ts'
import { Processor } from '../../src/process/processor.ts'
import type { ProgramInfo } from '../../src/process/runtime/control/roster.ts'
import { successorOf, warningsAtStart } from '../../src/process/runtime/control/succession.ts'
import type { Stream } from '../../src/process/stream.ts'
import { runCli } from '../support/cli.ts'
import { eventually } from '../support/wait.ts'
import { SMALL, Fixture, countsUpTo, isCommit, type Options } from './fixture.ts'

vi.setConfig({ testTimeout: 120_000, hookTimeout: 60_000 })
const broker = await startBroker({ memory: true, settings: SMALL })
afterAll(() => broker.close())

const drain = (app: Processor) => app.step({ budgetMs: 60_000 })
const cli = ({ url, name }: Fixture, command: string) =>
  runCli(['processor', command, name, '--url', url])

describe('successorOf()', () => {
  type Build = (app: Processor) => unknown
  let warnings: string[] = []
  const follow = (...releases: (Build | [Build, ...string[]])[]): unknown =>
    releases.reduce<ProgramInfo | undefined>((stored, release) => {
      const [build, ...retired] = Array.isArray(release) ? release : [release]
      const app = new Processor({ name: 'test' })
      build(app)
      const identity = { name: 'test', version: '', tasks: undefined, retired, continues: [] }
      const next = successorOf(stored, Processor.programOf(app), identity, 1, {})
      warnings = warningsAtStart(Processor.programOf(app), next, stored)
      return next
    }, undefined)
  const counting = (app: Processor) => app.from('in').count('n')
  const regrouping: Build = (app) =>
    counting(app)
      .groupBy(({ value }) => value)
      .count('sizes')
  const joining =
    (step: string, table: string): Build =>
    (app) =>
      counting(app).joinTable(step, app.table(table))

  test('lets a program come back, and go forward again', () => {
    expect(() => follow(counting, joining('j', 't'), counting, joining('j', 't'))).not.toThrow()
    expect(() => follow(joining('j', 't'), [counting, 'j'], joining('j', 't'))).not.toThrow()
  })

  const other: Build = (app) => app.from('other').count('m').toTable('out')
  const writing: Build = (app) => counting(app).toTable('out')
  const nothing: Build = (app) => app.from('in').to('copy')

  test.each<[number, Parameters<typeof follow>]>([
    [1, [(app) => [counting(app), other(app)], (app) => [writing(app), other(app)]]],
    [1, [writing, counting, [nothing, 'n'], writing]],
    [0, [writing, [nothing, 'n'], writing]],
    [0, [writing, writing]],
  ])('warns %i times of an output that has missed rows', (count, releases) => {
    follow(...releases)
    expect(warnings.filter((text) => text.includes('has missed rows'))).toHaveLength(count)
  })

  const tables: Build = (app) => app.table('t').joinRows('j', app.table('u'))

  test.each<[string[], Parameters<typeof follow>]>([
    [['Step count(n)'], [nothing, counting, nothing, counting]],
    [['Step count(n)'], [counting, [(app) => app.from('in').count('m'), 'n'], counting]],
    [[], [nothing, counting, nothing, counting, counting]],
    [[], [nothing, counting]],
    [[], [nothing, tables, nothing, tables]],
  ])('warns of a returning step that has missed records: %j', (steps, releases) => {
    follow(...releases)
    expect(warnings.flatMap((text) => /.*(?= returns, and lacks)/.exec(text) ?? [])).toEqual(steps)
  })

  test('warns of a table that keeps the rows of earlier functions', () => {
    follow(
      (app) => app.table('t').toTable('out'),
      (app) => app.table('t').where(Boolean).toTable('out'),
    )
    expect(warnings).toEqual([expect.stringContaining('The rows in toTable(out) stay')])
  })

  test.each<[string, (rows: Stream<unknown>, app: Processor) => unknown]>([
    ['toTable(out)', (rows) => rows.toTable('out')],
    ['joinTable(j)', (rows, app) => app.from('in').map(Boolean).joinTable('j', rows)],
    ['joinRows(j)', (rows, app) => rows.joinRows('j', app.table('u'))],
  ])('warns that a removed filter leaves its gaps in %s', (label, build) => {
    const plain: Build = (app) => build(app.table('t'), app)
    follow((app) => build(app.table('t').where(Boolean), app), plain)
    expect(warnings).toEqual([expect.stringContaining(`The rows in ${label} stay`)])
    follow(plain, (app) => [plain(app), nothing(app)])
    expect(warnings).toEqual([])
  })

  test('warns that a rollback leaves the rows of a join in the output', () => {
    const plain: Build = (app) => app.table('t').toTable('out')
    follow(plain, (app) => app.table('t').joinRows('j', app.table('u')).toTable('out'), plain)
    expect(warnings).toEqual([expect.stringContaining('The rows in toTable(out) stay')])
  })

  const direct: Build = (app) => app.table('t').count('n')
  const indirect: Build = (app) => app.table('t').process('p', { onRecord: Boolean }).count('n')

  test.each<[RegExp, Parameters<typeof follow>]>([
    [/count\(n\) would get the records of table\(t\) again/, [direct, indirect]],
    [/count\(n\) would get the records of table\(t\) again/, [indirect, [direct, 'p']]],
    [/retired: \['j'\]/, [joining('j', 't'), counting]],
    [/a retired step/, [joining('j', 't'), [counting, 'j'], joining('j', 'u')]],
    [/rows of 'u'.*rows of 't'/, [joining('j', 't'), joining('j', 'u')]],
    [/would lack rows of count\(n\).*leave it out/, [counting, regrouping]],
    [/would lack rows of count\(n\)/, [regrouping, [counting, 'sizes'], regrouping]],
    [/has come from from\(in\)/, [counting, (app) => app.table('in').count('n')]],
    [
      /never emit/,
      (['final', 'updates'] as const).map(
        (emit): Build =>
          (app) =>
            app.from('in').window({ type: 'tumbling', sizeMs: 1, emit }).count('n'),
      ),
    ],
    [/rows of count\(n\)/, [regrouping, (app) => counting(app).count('sizes')]],
  ])('refuses with %s', (text, releases) => expect(() => follow(...releases)).toThrow(text))
})

describe('a changed program', () => {
  test('finds no record under way after a step whose budget has ended', async () => {
    const stage = new Fixture(broker)
    await stage.words('a').then(() => drain(stage.counter()))
    await stage.words(...Array.from({ length: 5000 }, (_, at) => `word ${at % 50}`))
    expect(await stage.counter().step({ budgetMs: 1 })).toMatchObject({ done: false })
    await drain(stage.counter({ version: '2' }))
    await stage.expectCounted()
  })

  test('finishes the records of a killed one only if it says that it can', async () => {
    const stage = new Fixture(broker)
    await stage.words('a', 'a')
    const dying: Options['fetch'] = async (url, init) => {
      if (
        url.includes('shuffle/partitions') &&
        (await stage.log.offsets(`${stage.name}.processor`, stage.input)).some(
          (one) => one.offset > 0,
        )
      )
        return Response.json({ detail: 'The worker is dead' }, { status: 403 })
      return fetch(url, init)
    }
    await expect(drain(stage.counter({ version: '1', fetch: dying }))).rejects.toThrow(/dead/)
    await expect(drain(stage.counter({ version: '2' }))).rejects.toThrow(/'totals'.*\['1'\]/)
    await drain(stage.counter({ version: '2', continues: ['1'] }))
    await stage.expectCounted()
  })

  test('gives a new join all rows, and an old one none twice', async () => {
    const stage = new Fixture(broker)
    const table = `${stage.name}-rows`
    await stage.log.produce(table, [{ key: 'k', value: 7 }])
    const release = async (...joins: string[]): Promise<void> => {
      const app = stage.app()
      const [input, rows] = [app.from(stage.input), app.table(table)]
      rows.count('changes').to(`${stage.name}-changes`)
      for (const name of joins) rows.to(`${stage.name}-${name}`)
      for (const name of joins) input.joinTable(name, rows).to(stage.output)
      await stage.log.produce(stage.input, [{ key: 'k', value: joins.length }])
      await drain(app)
    }
    await release()
    await release('j')
    expect(await stage.lines(1)).toEqual(['k {"left":1,"right":7}'])
    expect(await stage.lines(1, `${stage.name}-j`)).toEqual(['k 7'])
    expect(await stage.lines(1, `${stage.name}-changes`)).toEqual(['k 1'])
  })

  test('meets no record that waits for the time of a joined stream', async () => {
    const stage = new Fixture(broker)
    const visits = `${stage.name}-visits`
    for (const topic of [visits, stage.input])
      await stage.log.produce(
        topic,
        [1, 2].map((value) => ({ key: 'k', value, timestamp: topic === visits ? 1 : 50 })),
      )
    const release = (version: string, idleMs: number): Processor => {
      const app = stage.app({ version, idleMs })
      app.from(stage.input).joinTable('j', app.from(visits).count('n')).to(stage.output)
      return app
    }
    await drain(release('1', 3_600_000))
    await expect(drain(release('2', 0))).rejects.toThrow("under way to 'j'")
    const first = stage.start(release('1', 1000))
    await eventually(async () =>
      expect((await stage.admin.describe(stage.name)).state).toBe('running'),
    )
    await first.stop()
    expect(await drain(release('2', 0))).toMatchObject({ written: 0 })
    expect(await stage.lines(2)).toHaveLength(2)
  })

  test('hears which steps keep rows that the functions of another have made', async () => {
    const stage = new Fixture(broker)
    await stage.log.produce(stage.input, [{ key: 'k', value: 1 }])
    const release = async (version: string): Promise<string[]> => {
      const app = stage.app({ version })
      const rows = app.table(stage.input)
      const kept = rows.where(() => true)
      rows.groupBy(() => version).count('grouped')
      rows.joinRows('plain', rows)
      rows.joinRows('filtered', kept)
      rows.joinRows('foreign', rows, { foreignKey: () => 'k' })
      app.from(stage.input).groupBy(String).joinTable('direct', rows, { type: 'left' })
      if (version === '2') rows.groupBy(() => version).count('fresh')
      await drain(app)
      return stage.warnings.splice(0)
    }
    expect([await release('1'), await release('1')]).toEqual([[], []])
    expect(await release('2')).toEqual([
      expect.stringMatching(/ count\(grouped\), joinRows\(filtered\), joinRows\(foreign\) .*name/),
    ])
    expect(await release('2')).toEqual([])
  })

  test.each([
    ['worker', 1],
    ['worker', 2],
    ['step', 2],
  ])('follows a %s with a slow call after %i states and a backlog', async (kind, states) => {
    const stage = new Fixture(broker)
    await stage.log.createTopic(stage.input, { partitions: 4 })
    await stage.words(...Array<string>(8000).fill('1'))
    const calls: number[] = []
    const release = (version: string, callMs: number): Processor => {
      const app = stage.app({ version, tasks: 4 })
      let counts = app.from<number>(stage.input)
      for (let at = 0; at < states; at++)
        counts = counts
          .toStream()
          .groupBy(() => 'ad'[at] ?? null)
          .count(`n${at}`)
      counts.forEach(({ value }) => (calls.push(value), callMs && sleep(callMs)))
      return app
    }
    if (kind === 'step') await release('1', 20).step({ budgetMs: 3000 })
    else {
      const first = stage.start(release('1', 20))
      await eventually(() => expect(calls.length).toBeGreaterThan(150))
      await first.stop()
    }
    expect(await drain(release('2', 0))).toMatchObject({ done: true })
    expect(calls).toEqual(Array.from({ length: 8000 }, (_, at) => at + 1))
    expect(stage.warnings).toEqual([])
  })

  test('gives a new window its own time', async () => {
    const stage = new Fixture(broker)
    const release = async (hasOwnTime: boolean) => {
      const app = stage.app()
      const window = { type: 'tumbling', sizeMs: 10 } as const
      app.from(stage.input).window(window).count('arrivals')
      const events = hasOwnTime && app.from<number>(stage.input, { time: ({ value }) => value })
      if (events) events.window(window).count('events').to(stage.output)
      await stage.log.produce(
        stage.input,
        [1, 2].map((value) => ({ key: 'k', value })),
      )
      return drain(app)
    }
    await release(false)
    expect(await release(true)).toMatchObject({ late: 0, written: 2 })
  })
})

describe('an operator', () => {
  const skipped = (stage: Fixture): Promise<string[]> =>
    stage.lines(1, `${stage.name}.processor.skipped`)

  test.each(['throws', 'is too large'])('gets past a record that %s, and keeps it', async (how) => {
    const stage = new Fixture(broker)
    await stage.words('a', 'bad', 'a')
    const app = stage.app()
    app
      .from(stage.input, { format: 'text' })
      .groupBy(() => 'a')
      .process<number, unknown>('n', {
        onRecord({ value }, key) {
          if (value === 'bad' && how === 'throws') throw new Error('no')
          for (let left = value === 'bad' ? 20 : 0; left > 0; left--) key.emit('x'.repeat(6e5))
          key.emit((key.state = (key.state ?? 0) + 1))
        },
      })
      .to(stage.output)
    await expect(drain(app)).rejects.toThrow(/processor skip/)
    expect((await cli(stage, 'skip')).out).toContain('process(n) at offset 1')
    await drain(app)
    expect([await stage.lines(2), await skipped(stage)]).toEqual([countsUpTo('a', 2), ['a bad']])
    expect(await cli(stage, 'skip')).toMatchObject({ code: 1 })
  })

  test('skips a record in each step at which it fails, and only its failing part', async () => {
    const stage = new Fixture(broker)
    const rows = [{ city: 'Oslo', n: 1 }, { city: 'Rome' }, { city: 'Rome', n: 2 }]
    await stage.log.produce(
      stage.input,
      rows.map((value) => ({ key: 'ada', value })),
    )
    const app = stage.app({ tasks: 1 })
    for (const name of ['a', 'b']) {
      app
        .table<{ city: string; n: number }>(stage.input)
        .groupBy(({ value }) => String(value?.city))
        .aggregate(name, {
          initial: () => 0,
          add: (sum, { value }) => sum + Number(value?.n),
          subtract: (sum, { value }) => sum - Number(value?.n),
        })
        .to(`${stage.output}-${name}`)
    }
    for (const _ of 'ab') {
      await expect(app.run()).rejects.toThrow(/NaN/)
      await stage.admin.skip(stage.name)
    }
    stage.start(app)
    expect(await stage.lines(3, `${stage.output}-b`)).toEqual(['Oslo 1', 'Oslo 0', 'Rome 2'])
  })

  test('skips only the one result that fails among those with the same key and time', async () => {
    const stage = new Fixture(broker)
    await stage.words('[1,2,3]')
    const app = stage.app({ tasks: 1 })
    app
      .from<number[]>(stage.input)
      .flatMap(({ value }) => value)
      .map(({ value }) => BigInt(value === 2 ? 0.5 : value))
      .to(stage.output)
    await expect(drain(app)).rejects.toThrow(/Step map failed/)
    await stage.admin.skip(stage.name)
    expect(await drain(app)).toMatchObject({ written: 2, deadLetters: 1 })
  })

  test('can skip a call that hangs in a step, and slow calls fit the budget', async () => {
    const stage = new Fixture(broker)
    await stage.words('0', ...Array<string>(100).fill('400'))
    const app = stage.app({ tasks: 1 })
    const call = ({ value }: { value: number }) =>
      value ? sleep(value) : new Promise(() => undefined)
    app.from<number>(stage.input).forEach(call, { concurrency: 1 })
    await expect(app.step({ budgetMs: 3000 })).rejects.toThrow(/forEach at offset 0.*hangs/)
    await stage.admin.skip(stage.name)
    expect(await app.step({ budgetMs: 2000 })).toMatchObject({ deadLetters: 1, done: false })
  })

  test('hears of a table that was made anew, and of tables that match nothing', async () => {
    const stage = new Fixture(broker)
    const fill = (topic: string) =>
      stage.log.produce(
        topic,
        Array.from({ length: 20 }, (_, at) => ({ key: topic + at, value: 1 })),
      )
    await Promise.all([stage.input, stage.output].map(fill))
    const app = stage.app()
    app.table(stage.input).joinRows('j', app.table(stage.output))
    await drain(app)
    await fetch(`${stage.url}/v1/topics/${stage.input}`, { method: 'DELETE' })
    await stage.log.createTopic(stage.input)
    await drain(app)
    expect(stage.warnings).toEqual([
      expect.stringMatching(/joinRows\(j\) has matched nothing/),
      expect.stringMatching(/made anew/),
    ])
  })

  test('needs no command for lookups that are too large only together', async () => {
    const stage = new Fixture(broker)
    await stage.words(...Array<string>(60).fill('1'))
    const app = stage.app({ tasks: 1 })
    app
      .from(stage.input)
      .mapAsync(() => sleep(50, 'x'.repeat(3e5)))
      .to(stage.output)
    expect(await drain(app)).toMatchObject({ written: 60 })
  })

  test('needs no command for a record that is too large if there are dead letters', async () => {
    const stage = new Fixture(broker)
    await stage.words('20', '1', '30')
    const app = stage.app({ deadLetters: `${stage.name}-dead` })
    app
      .from<number>(stage.input)
      .flatMap(({ value }) => Array<string>(value).fill('x'.repeat(6e5)))
      .to(stage.output)
    stage.start(app)
    expect(await stage.lines(2, `${stage.name}-dead`)).toEqual([' 20', ' 30'])
    expect(await stage.lines(1)).toHaveLength(1)
  })

  test('hears of an effect that hangs and of a time that stands still', async () => {
    const [stage, still] = [new Fixture(broker), new Fixture(broker)]
    await stage.words('hang', 'next')
    const done: string[] = []
    const app = stage.app({ leaseMs: 2000 })
    app
      .from(stage.input, { format: 'text' })
      .groupBy(() => 'k')
      .forEach(({ value }) => (value === 'hang' ? new Promise(() => undefined) : done.push(value)))
    stage.start(app)
    await still.log.produce(
      still.input,
      [1, 2].map((timestamp) => ({ key: 'k', timestamp })),
    )
    const windows = still.app()
    windows.from(still.input).window({ type: 'tumbling', sizeMs: 10, emit: 'final' }).count('n')
    still.start(windows)
    await eventually(() => expect(stage.warnings.join()).toMatch(/forEach at offset 0.*hangs/))
    await eventually(async () => expect(await cli(stage, 'skip')).toMatchObject({ code: 0 }))
    expect([await skipped(stage), done]).toEqual([['k hang'], ['next']])
    await eventually(() =>
      expect(still.warnings.join()).toMatch(/count\(n\) stands.*-in-0.*delayMs/),
    )
    expect((await cli(still, 'describe')).out).toMatch(/count\(n\) +1970-\S+002Z +p\d+-in-0 +20/)
    expect(windows.metrics()).toMatch(/step_time_seconds\{.*step="count\(n\)"\} 0.002\n/)
  })

  test('hears of late records, and of a join that finds no rows', async () => {
    const stage = new Fixture(broker)
    await stage.log.produce(`${stage.name}-rows`, [{ key: 'other', value: 1 }])
    await stage.log.produce(
      stage.input,
      [50, 51, 1].map((timestamp) => ({ key: 'k', timestamp })),
    )
    const app = stage.app()
    const input = app.from(stage.input)
    input.window({ type: 'tumbling', sizeMs: 10 }).count('n')
    input.joinTable('j', app.table(`${stage.name}-rows`))
    await drain(app)
    await drain(app)
    expect(stage.warnings).toEqual([
      expect.stringMatching(/count\(n\) has late records.*graceMs/),
      expect.stringMatching(/joinTable\(j\) finds no rows/),
    ])
  })
})

describe('time', () => {
  const counter = (stage: Fixture, options: Options): Processor => {
    const app = stage.app(options)
    const window = { type: 'tumbling', sizeMs: 10, emit: 'final' } as const
    app
      .from<number>(stage.input, { time: ({ value }) => value })
      .window(window)
      .count('n')
      .to(stage.output)
    return app
  }
  const events = (stage: Fixture, partition: number, ...times: number[]) =>
    stage.log.produce(
      stage.input,
      times.map((value) => ({ key: 'k', partition, value })),
    )

  test('waits for a producer that is less than idleMs behind, after a quiet time too', async () => {
    const stage = new Fixture(broker)
    await stage.log.createTopic(stage.input, { partitions: 2 })
    for (const partition of [0, 1]) await events(stage, partition, 1, 11)
    stage.start(counter(stage, { idleMs: 3000 }))
    await stage.lines(1).then(() => sleep(3200))
    await events(stage, 0, 21, 31)
    await stage.hasRead(6).then(() => sleep(200))
    await events(stage, 1, 22, 32)
    expect(await stage.lines(3)).toEqual(['k 2', 'k 2', 'k 2'])
  })

  test('passes a partition that has only timestamps from the future', async () => {
    const stage = new Fixture(broker)
    await stage.log.createTopic(stage.input, { partitions: 2 })
    await events(stage, 0, 1, 11)
    stage.start(counter(stage, { idleMs: 2000 }))
    await eventually(async () => {
      await events(stage, 1, Date.now() + 300_000)
      expect(await stage.lines()).toEqual(['k 1'])
    })
    expect(stage.warnings.join()).toContain('aheadMsMax')
  })

  test("does not follow another step's input", async () => {
    const stage = new Fixture(broker)
    const other = `${stage.name}-other`
    await stage.log.produce(
      other,
      [900, 901].map((timestamp) => ({ key: 'k', timestamp })),
    )
    const release = async (timestamp: number) => {
      const app = stage.app({ idleMs: 0 })
      const input = app.from(stage.input)
      input.window({ type: 'tumbling', sizeMs: 10 }).count('n')
      input.join('j', app.from(other), { withinMs: 1000, graceMs: 1000 })
      await stage.log.produce(stage.input, [{ key: 'k', timestamp }])
      return (await drain(app)).late
    }
    expect([await release(1), await release(20), await release(40)]).toEqual([0, 0, 0])
  })

  test('lets a step rest until a window is due', async () => {
    const stage = new Fixture(broker)
    await stage.log.createTopic(stage.input)
    const step = async (): Promise<number | null> =>
      (await drain(counter(stage, { idleMs: 0, delayMsMax: 60_000 }))).wakeInMs
    expect(await step()).toBeNull()
    await events(stage, 0, Date.now())
    expect(await step()).toSatisfy((ms: number) => ms > 30_000 && ms <= 61_000)
  })
})

test('a step rests once its timer is cleared', async () => {
  const stage = new Fixture(broker)
  await stage.log.produce(
    stage.input,
    [1, 0].map((value) => ({ key: 'k', value })),
  )
  const app = stage.app({ idleMs: 0, delayMsMax: 60_000 })
  app.from(stage.input).process('alarm', {
    onRecord: ({ value, timestamp }, key) =>
      value ? key.setTimer('t', timestamp + 1) : key.clearTimer('t'),
    onTimer: () => undefined,
  })
  expect(await drain(app)).toMatchObject({ read: 2, wakeInMs: null })
})

test('encoded keys join plain ones, and leave in the partition of their encoding', async () => {
  const stage = new Fixture(broker)
  const rows = `${stage.name}-rows`
  const subjects = [rows, stage.output].flatMap((topic) => [`${topic}-key`, `${topic}-value`])
  for (const subject of subjects) {
    const [headers, body] = [{ 'content-type': 'application/json' }, '{"schema":"\\"string\\""}']
    await fetch(`${stage.url}/subjects/${subject}/versions`, { method: 'POST', headers, body })
  }
  const schemas = { schema: 'latest', keySchema: 'latest' } as const
  const keys = ['a', 'b', 'c', '"d"']
  const records = keys.map((key) => ({ key: JSON.stringify(key), value: 'row' }))
  await stage.log.createTopic(stage.output, { partitions: 5 })
  for (const topic of [rows, stage.output]) await stage.log.produce(topic, records, schemas)
  await stage.log.produce(
    stage.input,
    keys.map((key) => ({ key, value: 1 })),
  )
  const app = stage.app()
  app
    .from(stage.input)
    .joinTable('j', app.table(rows, { format: 'registry' }))
    .map(({ value }) => value.right)
    .to(stage.output, { format: 'registry' })
  await drain(app)
  await stage.lines(8)
  const places = (await stage.records()).map(({ key, partition }) => `${String(key)} ${partition}`)
  expect(new Set(places).size).toBe(4)
})

test('a worker makes its state directory again', async () => {
  const stage = new Fixture(broker)
  let fails = false
  const flaky: Options['fetch'] = (url, init) =>
    isCommit(url) && fails && !(fails = false) ? Promise.reject(new Error('no')) : fetch(url, init)
  await stage.words('a')
  stage.start(stage.counter({ stateDir: `${stage.folder}/cache`, fetch: flaky }))
  await stage.lines(1)
  rmSync(`${stage.folder}/cache`, { recursive: true })
  fails = true
  await stage.words('a')
  await stage.expectCounted()
})
