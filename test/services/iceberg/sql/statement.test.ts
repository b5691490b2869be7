// The times that a query can select. DuckDB itself judges whether they omit a selected record.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { DUCKDB, withEngine } from '../../../../src/services/iceberg/commands/sql/engine.ts'
import { analyse } from '../../../../src/services/iceberg/commands/sql/statement.ts'
import { united } from '../../../../src/services/iceberg/commands/sql/types.ts'
import { testFolder } from '../../../support/scratch.ts'

const T = 'kafka_timestamp'
const DAY = ['2030-01-31', '2030-02-01'] as const

const CASES: readonly (readonly [
  sql: string,
  times: readonly [string | null, string | null] | null,
])[] = [
  [`FROM t WHERE ${T}::DATE = '2030-01-31' AND true`, DAY],
  [`FROM t WHERE CAST(${T}::timestamp AS date) = '2030-01-31'::timestamptz`, DAY],
  [`FROM t WHERE ${T}::TIME > '12:00' AND ${T}::VARCHAR > '2030'`, null],
  [`FROM t c WHERE c.${T} >= '2030-01-31' AND '2030-02-01' > ${T}`, DAY],
  [`FROM t WHERE date_trunc('day', ${T}) BETWEEN '2030-01-31' AND '2030-01-31'`, DAY],
  [`FROM t WHERE date_trunc('month', ${T}) = '2030-01-01'`, ['2030-01-01', '2030-02-01']],
  [`FROM t WHERE ${T}::DATE > '2030-01-30'`, ['2030-01-31', null]],
  [`FROM t WHERE ${T} <= '2030-01-31 00:00:00+13'`, [null, '2030-01-30T11:00:00.001Z']],
  [`FROM t WHERE ${T} > '3000-01-01'`, ['2109-05-15T07:35:11.103Z', null]],
  [`FROM t WHERE ${T} < DATE '2030-01-31' + INTERVAL 1 DAY`, [null, '2030-02-01']],
  [
    `FROM t WHERE ${T}::DATE = '2030-01-31' UNION FROM t WHERE ${T}::DATE = '2030-01-01'`,
    ['2030-01-01', '2030-02-01'],
  ],
  [`FROM t WHERE ${T}::DATE = '2030-01-31' UNION FROM t`, null],
  [`FROM t WHERE ${T}::DATE = '2030-01-31' UNION FROM T`, null],
  [`FROM t WHERE ${T}::DATE = '2030-01-31' UNION FROM query_table('t')`, null],
  [`FROM t WHERE ${T} > '2030-01-31' OR ${T} IS NULL`, null],
  [`FROM t WHERE NOT (${T} > '2030-01-31' AND true)`, null],
  [`FROM t WHERE hour(${T}) = 3 AND ${T} >= ${T} AND ${T} <> '2030-01-31'`, null],
  [`FROM t WHERE ${T} > (SELECT DATE '2030-01-31')`, null],
  [`FROM (SELECT ${T} + INTERVAL 9 DAY AS ${T} FROM t) WHERE ${T} > '2030-01-31'`, null],
]

test(
  'analyse() narrows the times without losing a row',
  () =>
    withEngine(new AbortController().signal, async (engine) => {
      await engine.rows(
        `CREATE TABLE t AS FROM range(TIMESTAMPTZ '2029-12-30',
          TIMESTAMPTZ '2030-02-03', INTERVAL 30 MINUTE) r(${T})`,
      )
      for (const [sql, expected] of CASES) {
        const times = (await analyse(engine, sql)).tables.get('t')
        expect([sql, times === null]).toEqual([sql, expected === null])
        if (!times || !expected) continue
        const [fromMs, toMs] = [
          Date.parse(expected[0] ?? '1970'),
          expected[1] ? Date.parse(expected[1]) : Infinity,
        ]
        expect(times, sql).toEqual({ fromMs, toMs })
        const outside = `epoch_ms(${T}) NOT BETWEEN ${fromMs} AND ${Math.min(toMs, 2 ** 52) - 1}`
        expect(await engine.rows(`FROM (${sql}) WHERE ${outside}`), sql).toEqual([])
      }
      const recent = await analyse(
        engine,
        `FROM t WHERE ${T} > now() - INTERVAL 1 DAY AND ${T} >= current_date`,
      )
      expect(recent.tables.get('t')?.fromMs).toBeGreaterThan(Date.parse('2020'))
      await expect(analyse(engine, 'INSTALL httpfs')).rejects.toThrow('one SELECT statement')
      await expect(analyse(engine, 'WITH x AS (DELETE FROM t RETURNING *) FROM x')).rejects.toThrow(
        'SELECT',
      )
      expect(await engine.rows("SELECT current_setting('autoinstall_known_extensions')")).toEqual([
        [false],
      ])
      // An error aborts the session's transaction, so this comes last.
      await expect(engine.rows("FROM read_xlsx('a')")).rejects.toThrow('in the excel extension')
    }),
  180_000,
)

test('DuckDB is no dependency, and the advice names the tested version', () => {
  const read = (path: string): string =>
    readFileSync(new URL(`../../../../${path}`, import.meta.url), 'utf8')
  const { dependencies, devDependencies } = JSON.parse(read('package.json')) as Record<
    string,
    Record<string, string>
  >
  expect([dependencies?.[DUCKDB.name], devDependencies?.[DUCKDB.name]]).toEqual([
    undefined,
    DUCKDB.version,
  ])
  expect(read('docs/guides/sql.md')).toContain(`${DUCKDB.name}@${DUCKDB.version}`)
})

test('a DuckDB whose syntax tree is unknown is refused', async () => {
  const folder = testFolder()
  mkdirSync(`${folder}/${DUCKDB.name}`, { recursive: true })
  writeFileSync(`${folder}/${DUCKDB.name}/index.js`, "exports.version = () => 'v3.0.0'")
  vi.stubEnv('NODE_PATH', folder)
  onTestFinished(() => void vi.unstubAllEnvs())
  await expect(withEngine(new AbortController().signal, async () => {})).rejects.toThrow(
    /v3.0.0 is unknown.*npm install/,
  )
})

test('analyse() finds the fields of methods, and those that the selected times must have', () =>
  withEngine(new AbortController().signal, async (engine) => {
    expect((await analyse(engine, 'SELECT a.upper() FROM t')).fields).toContain('a')
    expect((await analyse(engine, 'SELECT a.b.upper() FROM t')).fields).toEqual(['a', 'b'])
    const { expected } = await analyse(engine, `SELECT user FROM t WHERE ${T} > '2030-01-31'`)
    expect(expected.get('t')).toEqual(['user'])
  }))

test('analyse() finds the topic of SHOW, as that of DESCRIBE', () =>
  withEngine(new AbortController().signal, async (engine) => {
    for (const sql of ['DESCRIBE "a.b"', 'SHOW "a.b"']) {
      const { tables, fields } = await analyse(engine, sql)
      expect([[...tables], fields], sql).toEqual([[['a.b', null]], null])
    }
  }))

test('united() finds a nested member under another name, and reports a time that it cuts', () =>
  withEngine(new AbortController().signal, async (engine) => {
    const type = { members: new Map([['paid_on', 'DATE']]), aliases: new Map([['day', 'paid_on']]) }
    const found = { sql: 'json', type: { members: new Map([['day', 'VARCHAR']]) }, isFound: true }
    const { sql, changed = 'false' } = united([{ sql: 'own', type }, found], false)
    const rows = await engine.rows(
      `SELECT (${sql}).paid_on::VARCHAR, ${changed} FROM (
        SELECT NULL::STRUCT(paid_on DATE) AS own, {day: day} AS json
        FROM (VALUES ('2030-01-31'), ('2030-01-31T23:00:00Z')) v(day)) ORDER BY 2`,
    )
    expect(rows).toEqual([
      ['2030-01-31', false],
      ['2030-01-31', true],
    ])
  }))
