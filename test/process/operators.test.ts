// The rules of each operator, its types and its errors, through the test driver.
import { describe, expect, expectTypeOf, test } from 'vitest'
import { z } from 'zod'
import { decodeText, encodeText, jsonOf, pack, unpack } from '../../src/process/core/values.ts'
import { processor, testDriver } from '../../src/process/process.ts'
import type { Processor, ProcessorOptions, Stream, Window } from '../../src/process/process.ts'

const YEAR_MS = 365 * 86_400_000

function drive(build: (app: Processor) => unknown, options: Partial<ProcessorOptions> = {}) {
  const app = processor({ name: 'test', ...options })
  build(app)
  const driver = testDriver(app, { now: 50 * YEAR_MS })
  const lines = (topic = 'out'): string[] =>
    driver.read(topic).map((record) => {
      const { key, window } = record
      return `${key}${window ? `@${window.start}-${window.end}` : ''} ${record.text()}`.trim()
    })
  /** Sends one record and returns what it has caused. */
  const at = (timestamp: number, key = 'k', topic = 'in', value: unknown = timestamp): string[] => {
    driver.send(topic, { key, value: value as object, timestamp })
    return lines()
  }
  return { driver, lines, at }
}

const tens = (app: Processor, graceMs = 0): void =>
  app
    .from('in')
    .window({ type: 'tumbling', sizeMs: 10, graceMs, emit: 'final', late: 'late' })
    .count('n')
    .to('out')

describe('windows', () => {
  test('close at end + grace, also for a quiet key, and route late records', () => {
    const { at, driver } = drive((app) => tens(app, 5))
    expect([at(1, 'quiet'), at(14), at(9, 'slow')].flat()).toEqual([])
    expect(at(15)).toEqual(['quiet@0-10 1', 'slow@0-10 1'])
    expect(at(9)).toEqual([])
    const [late] = driver.read('late')
    expect(late).toMatchObject({ key: 'k', value: 9 })
    expect(Object.fromEntries(late?.headers ?? [])).toMatchObject({ 'stratalog-offset': '4' })
    expect(driver.counts.late).toBe(1)
  })

  test('hopping: a record updates those that are still open', () => {
    const { at } = drive((app) =>
      app.from('in').window({ type: 'hopping', sizeMs: 10, everyMs: 5 }).count('n').to('out'),
    )
    expect(at(12)).toEqual(['k@5-15 1', 'k@10-20 1'])
    expect(at(7)).toEqual(['k@5-15 2'])
  })

  test('sliding: the window after a late record takes further records', () => {
    const { at } = drive((app) =>
      app.from('in').window({ type: 'sliding', sizeMs: 15 }).count('n').to('out'),
    )
    at(125)
    at(128, 'other')
    expect(at(124)).toEqual(['k@125-140 1'])
    expect(at(130)).toEqual(['k@115-130 2', 'k@125-140 2', 'k@126-141 1'])
  })

  test('sessions close after end + gap + grace, and a late record merges two', () => {
    const { at, lines } = drive((app) => {
      const options = { type: 'session', gapMs: 10, graceMs: 20 } as const
      app.from('in').window(options).count('updates').to('updates')
      app
        .from('in')
        .window({ ...options, emit: 'final' })
        .count('final')
        .to('out')
    })
    expect([at(100), at(120), at(110)].flat()).toEqual([])
    expect(lines('updates').slice(2)).toEqual(['k@100-100', 'k@120-120', 'k@100-120 3'])
    expect(at(150, 'other')).toEqual([])
    expect(at(151, 'other')).toEqual(['k@100-120 3'])
  })

  test.each([
    ['of the clock', 55 * YEAR_MS],
    ['of old records', 5 * YEAR_MS],
  ])('a timestamp years ahead %s closes none', (_, timestamp) => {
    const { at, driver } = drive(tens)
    expect([at(1), at(timestamp), at(2)].flat()).toEqual([])
    expect(at(10)).toEqual(['k@0-10 2'])
    expect(driver.counts).toMatchObject({ ahead: 1, late: 0 })
  })

  test.each([5 * YEAR_MS, 50 * YEAR_MS])(
    'a first timestamp of %i makes no replay late',
    (first) => {
      const { at, driver } = drive(tens)
      expect([at(first), at(1), at(2)].flat()).toEqual([])
      expect(at(10)).toEqual(['k@0-10 2'])
      expect(driver.counts).toMatchObject({ ahead: 1, late: 0 })
    },
  )

  test('follow the wall clock with delayMsMax', () => {
    const { at, driver, lines } = drive(tens, { delayMsMax: 100 })
    at(driver.now)
    driver.advance(109)
    expect(lines()).toEqual([])
    driver.advance(1)
    expect(lines()).toHaveLength(1)
  })
})

describe('joins', () => {
  test('a record from before a forgotten deletion is late, also if the key has returned', () => {
    const { at, driver } = drive((app) =>
      app.from('in').joinTable('j', app.table('t'), { type: 'left', graceMs: 5 }).to('out'),
    )
    at(10, 'k', 't')
    at(20, 'k', 't', null)
    at(100)
    expect([at(15), at(110, 'k', 't'), at(19)].flat()).toEqual([])
    expect(at(20)).toEqual(['k {"left":20,"right":null}'])
    expect(driver.counts.late).toBe(2)
  })

  test.each([null, 60 * YEAR_MS])('a change to %s that lies ahead hides no later one', (ahead) => {
    const { at, driver } = drive((app) => {
      const table = app.table<number>('t', { time: ({ value }) => value })
      app
        .from('in')
        .joinTable('j', table)
        .map(({ value }) => value.right)
        .to('out')
    })
    for (const value of [10, ahead, 30, 50]) at(driver.now, 'k', 't', value)
    expect([at(20), at(40), at(60)].flat()).toEqual(['k 10', 'k 30', 'k 50'])
  })

  test('a result that the wall clock has caused waits for its table', () => {
    const build = (app: Processor): void => {
      const window = { type: 'tumbling', emit: 'final' } as const
      const slow = app
        .from('in')
        .window({ ...window, sizeMs: 50, graceMs: 70 })
        .count('slow')
      app
        .from('in')
        .window({ ...window, sizeMs: 100 })
        .count('n')
        .joinTable('j', slow)
        .to('out')
    }
    const { at, driver, lines } = drive(build, { delayMsMax: 0 })
    at(driver.now)
    for (let left = 20; left > 0; left--) driver.advance(10)
    expect(lines()).toEqual([expect.stringContaining('{"left":1,"right":1}')])
  })

  test.each([119, 120, 121])('at %i, a record meets its partner or counts as late', (time) => {
    const { at, driver } = drive((app) =>
      app.from('in').join('j', app.from('right'), { withinMs: 10 }).to('out'),
    )
    at(100)
    at(time, 'other')
    expect(at(110, 'k', 'right').length + driver.counts.late).toBe(1)
  })

  test('a table without time gives its newest values, also after a deletion', () => {
    const { at } = drive((app) => {
      const table = app.table('t', { time: () => 0 })
      app.from('in').joinTable('j', table).to('out')
    })
    for (const value of [1, null, 3]) at(500, 'k', 't', value)
    expect(at(7)).toEqual(['k {"left":7,"right":3}'])
  })

  test('an asymmetric outer join emits each side when its own window closes', () => {
    const options = { type: 'outer', beforeMs: 2, afterMs: 10 } as const
    const { at, driver, lines } = drive((app) =>
      app.from('in').join('j', app.from('right'), options).to('out'),
    )
    expect([at(100, 'l'), at(101, 'r', 'right')].flat()).toEqual([])
    const until = (time: number): string[] => (driver.advanceEventTime(time), lines())
    expect([103, 104, 110, 111].map(until)).toEqual([
      [],
      ['r {"left":null,"right":101}'],
      [],
      ['l {"left":100,"right":null}'],
    ])
  })

  test('a table gives the value of the time, and never a wrong one', () => {
    const { at, driver } = drive((app) =>
      app
        .from('in')
        .joinTable('j', app.table('t'), { type: 'left', graceMs: 50 })
        .map(({ value }) => [value.right])
        .to('out'),
    )
    for (const [time, value] of [
      [10, 1],
      [20, 2],
      [30, null],
    ] as const)
      at(time, 'k', 't', value)
    expect([5, 25, 10, 30].flatMap((time) => at(time))).toEqual([
      'k [null]',
      'k [2]',
      'k [1]',
      'k [null]',
    ])
    at(40, 'k', 't', 4)
    expect([at(60 * YEAR_MS), at(100), at(15)]).toEqual([['k [4]'], ['k [4]'], []])
    expect(driver.counts.late).toBe(1)
  })
})

test('timers of the wall clock repeat, and are replaced and cleared', () => {
  const { at, driver, lines } = drive((app) =>
    app
      .from('in')
      .process<number, number>('p', {
        onRecord: ({ value }, key) =>
          value ? key.setTimer('t', key.now + 10, 'wall') : key.clearTimer('t'),
        onTimer(_, key) {
          key.emit((key.state = (key.state ?? 0) + 1))
          key.setTimer('t', key.now + 10, 'wall')
        },
      })
      .to('out'),
  )
  at(1)
  driver.advance(9)
  at(2)
  driver.advance(29)
  expect(lines()).toEqual(['k 1', 'k 2'])
  at(0)
  driver.advance(100)
  expect(lines()).toEqual([])
})

test('a timer that would fire without end is refused', () => {
  const { at } = drive((app) =>
    app
      .from('in')
      .process<number, never>('p', {
        onRecord: (_, key) => key.setTimer('t', 10),
        onTimer(_, key) {
          if ((key.state = (key.state ?? 0) + 1) < 100) key.setTimer('t', 10)
        },
      })
      .to('out'),
  )
  expect(() => [at(5), at(50)]).toThrow(/process\(p\).*without end/)
})

test("a key's context refuses changes after its call", () => {
  const changes: (() => unknown)[] = []
  const { at } = drive((app) =>
    app
      .from('in')
      .process('p', {
        onRecord(_, key) {
          changes.push(
            () => key.emit(1),
            () => (key.state = 1),
          )
          changes.push(
            () => key.setTimer('t', 1),
            () => key.clearTimer('t'),
          )
        },
        onTimer: () => undefined,
      })
      .to('out'),
  )
  at(1)
  expect(changes).toHaveLength(4)
  for (const change of changes) expect(change).toThrow(TypeError)
})

describe('values', () => {
  test('an object without a prototype gains none in the state', () => {
    expect(unpack<object>(pack(Object.create(null))).constructor).toBeUndefined()
  })

  test('a Buffer is written like other bytes', () => {
    expect(jsonOf([Buffer.of(255)])).toBe(jsonOf([Uint8Array.of(255)]))
  })

  test.each([
    [{ a: [1n, new Date(5), undefined], b: new Map([[1, new Set([NaN])]]) }],
    [new Uint8Array([0, 255])],
    [JSON.parse('{"__proto__": ["date", "~1"]}')],
    [-Infinity],
    [1e21],
    ['~\ud800'],
    [null],
  ])('%o survives the state', (value) => expect(unpack(pack(value))).toStrictEqual(value))

  test.each([[[0, 200, 65]], [[0xef, 0xbb, 0xbf]], [[0xed, 0xb2, 0x80]], [[0xc3, 0xa9, 0xff]]])(
    'the bytes %j survive as text',
    (bytes) => expect([...encodeText(decodeText(new Uint8Array(bytes)))]).toEqual(bytes),
  )

  test('an unchanged input keeps its bytes, and a string becomes JSON unless it is text', () => {
    const { at } = drive((app) => {
      app
        .from('in')
        .filter(({ value }) => value)
        .to('out')
      app
        .from('in')
        .map(() => 'a')
        .to('out')
      app
        .from('in')
        .map(() => 'a')
        .to('out', { format: 'text' })
    })
    expect(at(1, 'k', 'in', '[ 9007199254740993 ]')).toEqual([
      'k [ 9007199254740993 ]',
      'k "a"',
      'k a',
    ])
  })

  test('have types from end to end', () => {
    const app = processor({ name: 'types' })
    const orders = app.from('o', { schema: z.object({ at: z.number() }), time: (r) => r.value.at })
    const times = orders.map(({ value }) => value.at)
    const names = app.from('n', { format: 'text' })
    const sessions = { type: 'session', gapMs: 1 } as const
    expectTypeOf(times.merge(names)).toEqualTypeOf<Stream<number | string>>()
    expectTypeOf(times.window(sessions).count('a')).toEqualTypeOf<Stream<number | null, Window>>()
    times.join('b', names, { type: 'left', withinMs: 1 }).forEach(({ value }) => {
      expectTypeOf(value.left).toEqualTypeOf<number>()
      expectTypeOf(value.right).toEqualTypeOf<string | null>()
    })
  })
})

test('the driver returns values in the format of their output', () => {
  const { driver } = drive((app) => {
    const input = app.from('in', { format: 'text' })
    input.toTable('text', { format: 'text' })
    input.to('bytes', { format: 'bytes' })
    input.to('same')
  })
  driver.send('in', { key: 'a', value: 'x' }, { key: 'b', value: '1' })
  expect([...driver.table('text').values()]).toEqual(['x', '1'])
  expect(driver.table('bytes').get('b')).toEqual(encodeText('1'))
  expect(driver.table('same').get('a')).toBe('x')
})

test('a record inside a result keeps its value', () => {
  const { at } = drive((app) =>
    app
      .from('in', { schema: z.number() })
      .map((record) => ({ record }))
      .to('out'),
  )
  expect(at(7)[0]).toContain('"value":7')
})

describe('failures', () => {
  const total = (add: () => unknown) => (input: Stream<unknown>) =>
    input.aggregate('a', { initial: (): unknown => 0, add })
  test.each<[string, RegExp, (input: Stream<unknown>) => unknown]>([
    ['map', /only forEach/, (input) => input.map(() => Promise.resolve())],
    ['map', /not a record/, (input) => input.map((record) => ({ ...record, seen: true }))],
    ['flatMap', /not a record/, (input) => input.flatMap((record) => [record])],
    ['flatMap', /an array/, (input) => input.flatMap(() => 'word')],
    ['flatMap', /an array/, (input) => input.flatMap(() => null as never)],
    ['filter', /format: 'text'/, (input) => input.map(() => '').filter((one) => one.json())],
    ['toTable(out)', /table's key/, (input) => input.groupBy(() => '').toTable('out')],
    ['to(out)', /only forEach/, (input) => input.to('out', { schema: { parse: async () => 1 } })],
    ['to(out)', /^.*expected array.*$/, (input) => input.to('out', { schema: z.null().array() })],
    ['groupBy', /must be a string/, (input) => input.groupBy(() => undefined as never)],
    ['count(n)', /no key/, (input) => input.groupBy(() => null).count('n')],
    ['count(n)', /a hash/, (input) => input.groupBy(() => 'é'.repeat(257)).count('n')],
    ['aggregate(a)', /keep less/, total(() => 'x'.repeat(1e6))],
    ['aggregate(a)', /must return/, total(() => undefined)],
    ['aggregate(a)', /Cannot store a RegExp/, total(() => /x/)],
    ['to(out)', /undefined/, (input) => input.map(() => undefined).to('out')],
    ['to(out)', /NaN/, (input) => input.map(() => [NaN]).to('out')],
    ['to(out)', /Promise/, (input) => input.flatMap(() => [Promise.resolve(1)]).to('out')],
    ['to(out)', /Iterator/, (input) => input.map(() => ({ all: [1].values() })).to('out')],
    ['to(out)', /Invalid Date/, (input) => input.map(() => [new Date(NaN)]).to('out')],
    ['to(out)', /keys/, (input) => input.map(() => new Map([[{}, 1]])).to('out')],
    [
      'map',
      /extensible/,
      (input) => input.count('n').map((r) => (r.headers as unknown[]).push(['a', 'b'])),
    ],
    ['to(out)', /expected string/, (input) => input.to('out', { schema: z.string() })],
  ])('%s stops or writes a dead letter for %s', (step, text, build) => {
    const stopping = drive((app) => build(app.from('in')))
    const message: unknown = expect.stringMatching(text)
    expect(() => stopping.at(1)).toThrow(
      expect.objectContaining({ step, topic: 'in', offset: 0, message }),
    )
    const { driver } = drive((app) => build(app.from('in')), { deadLetters: 'dead' })
    driver.send('in', { key: 'k', value: 1 })
    const notes = driver.read('dead').map(({ headers }) => Object.fromEntries(headers))
    expect(notes).toMatchObject([{ 'stratalog-step': step, 'stratalog-error': message }])
  })

  test("the dead letter of a window's result names the window", () => {
    const { at, lines } = drive(
      (app) =>
        app
          .from('in')
          .window({ type: 'tumbling', sizeMs: 10 })
          .count('n')
          .to('out', { schema: z.string() }),
      { deadLetters: 'dead' },
    )
    at(1)
    expect(lines('dead')).toEqual(['k@0-10 1'])
  })

  test('a function that changes the state and then throws changes nothing', () => {
    const add = (list: number[], { value }: { value: number }): number[] => {
      if (list.push(value) && value === 2) throw new Error('two')
      return list
    }
    const { at } = drive(
      (app) =>
        app
          .from<number>('in')
          .aggregate('a', { initial: (): number[] => [], add })
          .to('out'),
      { deadLetters: 'dead' },
    )
    expect([at(1), at(2), at(3)].flat()).toEqual(['k [1]', 'k [1,3]'])
  })

  test.each<[RegExp, (input: Stream<unknown>) => unknown]>([
    [/Two steps are named/, (input) => input.count('a').count('a')],
    [/map needs a function without 'async'/, (input) => input.map(async () => 1)],
    [/HTTP port/, () => processor({ name: 'b', url: 'broker:1' })],
    [/needs a name/, (input) => input.count(undefined as never)],
    [/sizeMs of count\(a\)/, (input) => input.window({ type: 'sliding', sizeMs: 0 }).count('a')],
    [/not 'grace'/, (input) => input.join('a', input, { withinMs: 1, grace: 1 } as never)],
    [/withinMs/, (input) => input.join('a', input, undefined as never)],
    [/own late records/, (input) => input.join('a', input, { withinMs: 1, late: 'in' })],
    [/same processor/, (input) => input.merge(processor({ name: 'b' }).from('b'))],
  ])('a wrong program is refused: %s', (text, build) => {
    expect(() => drive((app) => build(app.from('in')))).toThrow(text)
  })
})
