// Measures "events per page on one day" on an Iceberg table of 30 days, with the broker stopped.
// Before that, it measures how long a record takes to reach the table.
//
//   node test/bench/query.ts [avro|json] [RECORDS]
import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { must } from '../../src/base/assert.ts'
import { services } from '../../src/cli/wiring.ts'
import { startBroker } from '../../src/main.ts'
import { createCompression } from '../../src/platform/compression.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import { buildBatch } from '../../src/record/builder.ts'
import { readTable } from '../../src/services/iceberg/core/reader.ts'
import { compileCodecs } from '../../src/services/schemas/core/codec/compile.ts'
import { JsonEncoder } from '../../src/services/schemas/core/codec/records.ts'
import { newFolder, removeFolder } from '../support/folders.ts'

const [format = 'avro', wanted = '10000000'] = process.argv.slice(2)
const [DAYS, BATCHES, FIRST_DAY, DAY_MS] = [30, 34, 18_262, 86_400_000]
const SQL =
  "SELECT page, count(*) FROM clicks WHERE kafka_timestamp::DATE = '2020-01-15' GROUP BY page"
const FIELDS = Object.entries({ page: 'string', visitor: 'long', ms: 'double' })
const schema = JSON.stringify({
  type: 'record',
  name: 'Click',
  fields: FIELDS.map(([name, type]) => ({ name, type })),
})

const tools = { crypto: createCrypto(), compression: createCompression() }
const encoder = new JsonEncoder(
  1,
  compileCodecs({ type: 'AVRO', text: schema, references: [] }),
  null,
)
const values = Array.from({ length: Math.ceil(Number(wanted) / DAYS / BATCHES) }, (_, n) => {
  const json = Buffer.from(
    JSON.stringify({ page: `/products/${n % 97}`, visitor: n * 7919, ms: n / 8 }),
  )
  return format === 'avro' ? encoder.encode(json) : json
})
const total = values.length * DAYS * BATCHES
const folder = newFolder('query-bench')
const store = pathToFileURL(join(folder, 'bucket')).href
const settings = { 'tier.snapshot.interval.ms': '100' }
const broker = await startBroker({ dataDir: join(folder, 'data'), store, settings })

async function send(
  method: string,
  path: string,
  body: string | Uint8Array,
  type = 'application/json',
): Promise<string> {
  const init = { method, body: body as BodyInit, headers: { 'content-type': type } }
  const response = await fetch(`http://127.0.0.1:${broker.http.port}${path}`, init)
  if (!response.ok) throw new Error(await response.text())
  return response.text()
}

try {
  if (format === 'avro')
    await send('POST', '/subjects/clicks-value/versions', JSON.stringify({ schema }))
  const table = {
    'iceberg.enable': 'true',
    'iceberg.commit.interval.ms': '1000',
    'retention.ms': '-1',
  }
  const { id } = JSON.parse(
    await send('PUT', '/v1/topics/clicks', JSON.stringify({ partitions: 1, settings: table })),
  ) as { id: string }
  for (let day = FIRST_DAY; day < FIRST_DAY + DAYS; day++) {
    const batch = buildBatch(
      values.map((value, n) => ({ timestampMs: day * DAY_MS + n, key: null, value })),
      {},
      tools,
    )
    for (let count = 0; count < BATCHES; count++) {
      await send(
        'POST',
        '/v1/topics/clicks/records?partition=0',
        batch,
        'application/vnd.stratalog.batch',
      )
    }
  }
  const bucket = await must(await services.tier?.(), 'The tier is wired').openStore(store)
  while ((await readTable(bucket, id))?.nextOffsets[0] !== total) await sleep(1000)
  for (let count = 1; count <= 5; count++) {
    const query = format === 'avro' ? '?schema=latest' : ''
    const value = { page: '/', visitor: count, ms: 0 }
    await send('POST', `/v1/topics/clicks/records${query}`, JSON.stringify({ value }))
    const startMs = performance.now()
    while ((await readTable(bucket, id))?.nextOffsets[0] !== total + count) await sleep(20)
    console.log(`In the table after ${Math.round(performance.now() - startMs)} ms; interval 1000`)
  }
  await broker.close()
  const { files = [] } = (await readTable(bucket, id)) ?? {}
  const bytesOf = (some: typeof files): number => some.reduce((sum, { bytes }) => sum + bytes, 0)
  const ofDay = files.filter(({ day }) => day === FIRST_DAY + 14)
  console.log(`${total} records; the day has ${bytesOf(ofDay)} of ${bytesOf(files)} bytes`)
  // The query fails if it opens another day's file.
  for (const file of files) if (!ofDay.includes(file)) rmSync(join(folder, 'bucket', file.key))
  const launcher = fileURLToPath(new URL('../../bin/stratalog', import.meta.url))
  for (let run = 0; run < 3; run++) {
    const script = 'time -p "$0" query "$1" --store "$2" | wc -l'
    execFileSync('bash', ['-c', script, launcher, SQL, store], { stdio: 'inherit' })
  }
} finally {
  await broker.close()
  removeFolder(folder)
}
