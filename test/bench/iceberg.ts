// Measures the conversion of batches to Parquet and the merging of files, in CPU time of one core.
// Run it with `node test/bench/iceberg.ts [PASSES]`.
import { Prng } from '../../src/base/prng.ts'
import { buildBatch } from '../../src/record/builder.ts'
import { FIRST_COLUMNS } from '../../src/services/iceberg/core/format/columns.ts'
import { rewrite } from '../../src/services/iceberg/core/parquet/rewrite.ts'
import { convert, type ConvertJob } from '../../src/services/iceberg/core/rows/convert.ts'
import { avro, serializer } from '../services/iceberg/support.ts'
import { JOB_TOOLS } from '../sim/iceberg-jobs.ts'

const PASSES = Number(process.argv[2] ?? 5)
/** About one pass of a broker. No batch repeats, because that would flatter the compression. */
const [BATCHES, RECORDS] = [100, 1000]
const SCHEMA = avro(
  ...['page', 'agent', 'country'].map((name) => [name, 'string'] as const),
  ['user', 'long'],
  ['ms', 'int'],
  ['price', 'double'],
)
const prng = new Prng(1)
const encoder = new TextEncoder()
const event = (): object => ({
  page: `/products/${prng.below(5000)}`,
  agent: `Mozilla/5.0 (X11; Linux x86_64) Firefox/${prng.below(140)}.0`,
  country: ['de', 'fr', 'us', 'jp'][prng.below(4)],
  user: prng.below(1e9),
  ms: prng.below(2000),
  price: prng.below(10_000) / 100,
})

function measure<T>(name: string, bytes: number, work: () => T): T {
  const result = work()
  const before = process.cpuUsage()
  for (let pass = 0; pass < PASSES; pass++) work()
  const { user, system } = process.cpuUsage(before)
  const seconds = (user + system) / 1e6 / PASSES
  const records = Math.round((BATCHES * RECORDS) / seconds)
  console.log(`${name}: ${records} records/s, ${(bytes / 2 ** 20 / seconds).toFixed(1)} MiB/s`)
  return result
}

const text = (json: object): Uint8Array => encoder.encode(JSON.stringify(json))
for (const [name, encode] of [['Avro', serializer(1, SCHEMA)] as const, ['text', text] as const]) {
  const record = (_: unknown, at: number) => {
    return {
      timestampMs: 1e12 + at,
      key: encoder.encode(`${prng.below(1e6)}`),
      value: encode(event()),
    }
  }
  const views = Array.from({ length: BATCHES }, (_, at) =>
    buildBatch(Array.from({ length: RECORDS }, record), { baseOffset: at * RECORDS }, JOB_TOOLS),
  )
  const bytes = views.reduce((sum, { length }) => sum + length, 0)
  const job: ConvertJob = {
    kind: 'convert',
    slices: views.map((_, at) => ({ partition: at % 10, from: 0 })),
    columns: FIRST_COLUMNS,
    schemas: new Map([[1, SCHEMA]]),
    hasSubject: false,
  }
  const { files } = measure(`convert ${name}`, bytes, () => convert(job, views, JOB_TOOLS))
  if (files[0]?.rows !== BATCHES * RECORDS) throw new Error('Rows are missing')
  console.log(`size ${name}: ${((100 * files[0].bytes) / bytes).toFixed(1)} % of the batches`)
  const checksums = files.map(({ origin }) => origin.crc32c)
  const contents = files.map(({ content }) => content)
  const merge = { kind: 'rewrite', day: 0, checksums, starts: [] } as const
  measure(`merge ${name}`, bytes, () => rewrite(merge, contents, JOB_TOOLS))
}
