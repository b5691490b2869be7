// Measures the CPU time of the codecs, and of a batch's validation, for records of six fields.
//
//   node test/bench/payloads.ts
import { createCompression } from '../../src/platform/compression.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import { buildBatch } from '../../src/record/builder.ts'
import type { Task } from '../../src/services/schemas/broker/payloads/tasks.ts'
import { PayloadWorker } from '../../src/services/schemas/broker/payloads/worker.ts'
import { compileCodecs } from '../../src/services/schemas/core/codec/compile.ts'
import { JsonEncoder } from '../../src/services/schemas/core/codec/records.ts'
import type { SchemaType } from '../../src/services/schemas/ports/schemas.ts'

const ROUNDS = 100
const FIELDS = {
  user: 'long',
  page: 'string',
  country: 'string',
  ms: 'double',
  status: 'int',
  cached: 'boolean',
}
const PROTOBUF_TYPES: Record<string, string> = { long: 'int64', int: 'int32', boolean: 'bool' }
const JSON_TYPES: Record<string, string> = { long: 'integer', int: 'integer', double: 'number' }
const fields = Object.entries(FIELDS)
const numbered = fields.map(([name, type], at) => {
  return `${PROTOBUF_TYPES[type] ?? type} ${name} = ${at + 1};`
})
const TEXTS: Record<SchemaType, string> = {
  AVRO: JSON.stringify({
    type: 'record',
    name: 'Click',
    fields: fields.map(([name, type]) => ({ name, type })),
  }),
  PROTOBUF: `syntax = "proto3"; message Click { ${numbered.join(' ')} }`,
  JSON: JSON.stringify({
    properties: Object.fromEntries(
      fields.map(([name, type]) => [name, { type: JSON_TYPES[type] ?? type }]),
    ),
  }),
}

const tools = { crypto: createCrypto(), compression: createCompression() }
const lines = Array.from({ length: 1000 }, (_, n) =>
  JSON.stringify({
    user: 1e12 + n,
    page: `/products/${n % 97}`,
    country: 'NZ',
    ms: n / 8,
    status: 200,
    cached: n % 2 === 0,
  }),
)

/** Returns the thousands of records a CPU second. `work` handles all lines. */
function rate(work: () => unknown): number {
  for (let round = 0; round < ROUNDS / 2; round++) work()
  const start = process.cpuUsage()
  for (let round = 0; round < ROUNDS; round++) work()
  const { user, system } = process.cpuUsage(start)
  return Math.round((ROUNDS * lines.length * 1000) / (user + system))
}

for (const [type, text] of Object.entries(TEXTS) as [SchemaType, string][]) {
  const source = { type, text, references: [], id: 1, guid: '' }
  const encoder = new JsonEncoder(1, compileCodecs(source), null)
  const { codec } = encoder
  const payloads = lines.map((line) => codec.fromJson(line))
  const records = lines.map((line) => ({
    timestampMs: 0,
    key: null,
    value: encoder.encode(Buffer.from(line)),
  }))
  const batch = buildBatch(records, {}, tools)
  const plans = { key: { isChecked: false, json: null }, value: { isChecked: true, json: null } }
  const task: Task = {
    kind: 'admit',
    era: 0,
    scope: '',
    plans,
    decompressedMax: 0,
    schemas: new Map([[1, source]]),
  }
  const worker = new PayloadWorker(tools)
  console.log(type, 'in thousands of records a CPU second:', {
    decode: rate(() => payloads.map((payload) => codec.decode(payload))),
    toJson: rate(() => payloads.map((payload) => codec.toJson(payload))),
    fromJson: rate(() => lines.map((line) => codec.fromJson(line))),
    validate: rate(() => worker.runEach([task], [batch])),
  })
}
