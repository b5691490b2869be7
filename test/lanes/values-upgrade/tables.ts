// The two phases of run.sh. Arguments: `before` or `after`, the Kafka address, the URL, the store.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { LAUNCHER } from '../../support/launcher.ts'

const [phase, kafka = '', url = '', store = ''] = process.argv.slice(2)

const cli = async (...words: string[]): Promise<string> =>
  (await promisify(execFile)(LAUNCHER, [...words, '--bootstrap', kafka])).stdout

async function call(method: string, path: string, json?: object): Promise<{ id: number }> {
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(url + path, { method, headers, body: JSON.stringify(json) })
  assert.ok(response.ok, `${method} ${path}: ${await response.clone().text()}`)
  return (await response.json()) as { id: number }
}

const record = (fields: object[], name = 'Row'): object => ({ type: 'record', name, fields })
const long = (name: string, more = {}): object => ({ name, type: 'long', default: 0, ...more })

const register = async (subject: string, schema: object): Promise<number> =>
  (await call('POST', `/subjects/${subject}/versions`, { schema: JSON.stringify(schema) })).id

const rowsOf = async (topic: string, select: string): Promise<string> =>
  cli(
    'query',
    `SELECT ${select} FROM ${topic} ORDER BY kafka_offset`,
    '--format',
    'csv',
    '--url',
    url,
    '--store',
    store,
  )

/** Sends a payload, and waits until the table has its next offset. */
async function send(topic: string, id: number, ...payload: number[]): Promise<void> {
  const base64 = Buffer.of(0, 0, 0, 0, id, ...payload).toString('base64')
  const summary = async (): Promise<string | undefined> => {
    const text = await (await fetch(`${url}/iceberg/v1/namespaces/topics/tables/${topic}`)).text()
    return text.match(/next-offsets":"[^"]*/g)?.at(-1)
  }
  const before = await summary()
  await call('POST', `/v1/topics/${topic}/records`, { value: { base64 } })
  while ((await summary()) === before) await sleep(100)
}

interface Case {
  write(topic: string, subject: string): Promise<void>
  /** A part of the advice, if the table may be wrong. */
  readonly advice?: string
  readonly changesValues?: true
  /** A version that the release has deleted without a record of how. It leaves a doubt. */
  readonly deleted?: number
  /** The columns of a query, and its rows in the end. */
  readonly select: string
  readonly rows: string
}

const CASES: Record<string, Case> = {
  // It comes first, so that both contexts issue the id 1.
  context: {
    async write(topic, subject) {
      await send(topic, await register(`:.staging:${subject}`, record([long('run')])), 2)
      await send(topic, await register(subject, record([long('qty')])), 6)
    },
    advice: 'wrong context',
    changesValues: true,
    // The operator names the default context, which then holds for both records.
    select: 'qty',
    rows: '1 3',
  },
  sound: {
    async write(topic, subject) {
      await send(topic, await register(subject, record([long('a')])), 2)
      await send(topic, await register(subject, record([long('b', { aliases: ['a'] })])), 4)
    },
    select: 'b',
    rows: '1 2',
  },
  withdrawn: {
    async write(topic, subject) {
      await send(topic, await register(subject, record([long('price')])), 2)
      await register(subject, record([long('net', { aliases: ['price'] })]))
      await call('DELETE', `/subjects/${subject}/versions/2`)
      await send(topic, await register(subject, record([long('price'), long('net')])), 4, 6)
    },
    advice: 'renamed a column',
    deleted: 2,
    select: 'price, net',
    rows: '1, 2,3',
  },
  namesakes: {
    async write(topic, subject) {
      const [order = {}, refund] = ['orders', 'refunds'].map((space) =>
        record([long('amount')], `${space}.Created`),
      )
      await send(topic, await register(subject, order), 2)
      const union = await register(subject, [refund, order])
      await send(topic, union, 2, 4)
      await send(topic, union, 0, 6)
    },
    advice: 'different namespaces',
    select: 'amount',
    rows: '1 2',
  },
  scale: {
    async write(topic, subject) {
      const type = { type: 'bytes', logicalType: 'decimal', precision: 9, scale: '2' }
      await send(topic, await register(subject, record([{ name: 'price', type }])), 2, 65)
    },
    advice: 'malformed scale',
    changesValues: true,
    select: 'price',
    rows: 'A',
  },
}

for (const [topic, one] of Object.entries(CASES)) {
  if (phase === 'before') {
    const settings = { 'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '1000' }
    await call('PUT', `/v1/topics/${topic}`, { partitions: 1, settings })
    await one.write(topic, `${topic}-value`)
  } else {
    await sleep(2000)
    const advice = async () => /^Iceberg.*/m.exec(await cli('topic', 'describe', topic))?.[0] ?? ''
    assert.match(await advice(), one.advice ? new RegExp(`${one.advice}.*rebuild it`) : /^$/)
    if (topic === 'context')
      await cli('topic', 'alter', topic, '--config', 'confluent.schema.validation.context.name=.')
    const rebuild = (...flags: string[]) => cli('topic', 'rebuild-iceberg', topic, ...flags)
    if (one.changesValues) {
      await assert.rejects(rebuild(), /would change values/)
      await rebuild('--accept-loss')
    } else if (one.advice) await rebuild()
    if (one.deleted) {
      assert.match(await advice(), /may have values of two fields/)
      await call('DELETE', `/subjects/${topic}-value/versions/${one.deleted}?permanent=true`)
      await rebuild()
    }
    assert.equal(await advice(), '')
    const rows = (await rowsOf(topic, one.select)).trim().split(/\r?\n/).slice(1)
    assert.equal(
      rows
        .filter((row) => row !== '""')
        .join(' ')
        .trim(),
      one.rows,
    )
    await send(topic, 0x7f)
  }
  console.log(`ok    ${phase} ${topic}`)
}
