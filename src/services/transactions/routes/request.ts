// Parses the body of a transaction. Records and offsets have the same form as in their own routes:
//
//   {"records": {"invoices": [{"key": "ada", "value": "…"}]},
//    "group": "billing",
//    "offsets": [{"topic": "orders", "partition": 0, "offset": 18, "expected": 17}]}
//
// A binary body is one such line with `batches` in place of `records`, and then those batches.
import { endsStep } from '../../../../edge/json/json-lines.ts'
import { JsonReader } from '../../../../edge/json/json-reader.ts'
import { jsonText } from '../../../../edge/json/json-text.ts'
import { readRecord, type IncomingRecord } from '../../../../edge/json/records-in.ts'
import { badRequest } from '../../../../edge/problems.ts'
import { PARTITION_MAX } from '../../../../edge/query.ts'
import type { Steps } from '../../../base/slices.ts'
import { readInteger, readOffset } from '../../groups/routes/routes.ts'
import type { ConditionalOffset } from '../ports/transactor.ts'
import { splitBatches, type SentBatch } from './batches.ts'

/** Maximum number of partitions that a transaction writes, and of offsets that it commits. */
export const PARTITIONS_MAX = 256
const RECORDS_MAX = 100_000
const BATCHES_MAX = 5000
const NEWLINE = 10
const GROUP_LENGTH_MAX = 1024

/** The content of a request. */
export interface TransactionRequest {
  /** By topic. No list is empty, and the records borrow from the body. */
  readonly records: ReadonlyMap<string, readonly IncomingRecord[]>
  /** Those of a binary body, which they borrow from. */
  readonly batches: readonly SentBatch[]
  /** Empty only if there are no offsets. */
  readonly group: string
  readonly offsets: readonly ConditionalOffset[]
}

/** Creates the problem for a transaction with too many partitions. */
export const tooWide = (): Error =>
  badRequest(`A transaction can write ${PARTITIONS_MAX} partitions and commit as many offsets.`)

/** Throws a 400 problem if the body is invalid. `timestampMs` is the default of the records. */
export function* parseTransaction(
  body: Uint8Array,
  timestampMs: number,
  isBinary = false,
): Steps<TransactionRequest> {
  const jsonEnd = (isBinary && body.indexOf(NEWLINE) + 1) || body.length
  const reader = new JsonReader(jsonText(body.subarray(0, jsonEnd)))
  const content = isBinary ? 'batches' : 'records'
  const places: Omit<SentBatch, 'batch'>[] = []
  const defaults = { timestampMs, key: null, recordsMax: RECORDS_MAX }
  const records = new Map<string, IncomingRecord[]>()
  const offsets: ConditionalOffset[] = []
  let group = ''
  let count = 0
  function* readTopic(topic: string): Steps<void> {
    const list = records.get(topic) ?? []
    for (let more = reader.enter('array'); more; more = reader.next('array')) {
      if (++count > RECORDS_MAX)
        throw reader.problem(`A transaction can hold at most ${RECORDS_MAX} records`)
      const from = reader.position()
      list.push(readRecord(reader, defaults))
      if (endsStep(from, reader.position())) yield
    }
    if (list.length > 0) records.set(topic, list)
  }
  const readBatch = (): void => {
    if (++count > BATCHES_MAX)
      throw reader.problem(`A transaction can hold at most ${BATCHES_MAX} batches`)
    places.push(readPlace(reader))
  }
  for (let more = reader.enter('object'); more; more = reader.next('object')) {
    const at = reader.position()
    const member = reader.name()
    if (member === content && isBinary) reader.array(readBatch)
    else if (member === content)
      for (let any = reader.enter('object'); any; any = reader.next('object'))
        yield* readTopic(reader.name())
    else if (member === 'group') group = reader.string()
    else if (member === 'offsets') reader.array(() => offsets.push(readOffset(reader, true)))
    else throw reader.problem(`A transaction allows only '${content}', 'group' and 'offsets'`, at)
  }
  reader.finish()
  if (records.size > PARTITIONS_MAX || offsets.length > PARTITIONS_MAX) throw tooWide()
  if (count + offsets.length === 0) throw badRequest('There are no records or offsets in the body.')
  if (offsets.length > 0 && (group === '' || group.length > GROUP_LENGTH_MAX)) {
    throw badRequest(`Offsets need a 'group' of 1 to ${GROUP_LENGTH_MAX} characters.`)
  }
  if (new Set(offsets.map((one) => `${one.partition} ${one.topic}`)).size < offsets.length) {
    throw badRequest('A partition can have only one offset.')
  }
  const parts = splitBatches(body.subarray(jsonEnd), places.length)
  const batches = places.map((place, at) => ({ ...place, batch: parts[at] as Uint8Array }))
  return { records, batches, group: offsets.length === 0 ? '' : group, offsets }
}

function readPlace(reader: JsonReader): Omit<SentBatch, 'batch'> {
  const members =
    "A batch needs 'topic' and 'partition', and may have 'schema', 'message' and 'keySchema'"
  const place = { topic: '', partition: -1 }
  const schemas: Partial<Record<'schema' | 'keySchema', number | 'latest'>> = {}
  let message: string | null = null
  reader.object((member, at) => {
    if (member === 'topic') place.topic = reader.string()
    else if (member === 'partition') place.partition = readInteger(reader, PARTITION_MAX)
    else if (member === 'message') message = reader.string()
    else if (member !== 'schema' && member !== 'keySchema') throw reader.problem(members, at)
    else if (reader.kind() !== 'string') schemas[member] = readInteger(reader, 2 ** 31 - 1)
    else if (reader.string() === 'latest') schemas[member] = 'latest'
    else throw reader.problem(`'${member}' must be latest or a schema id`, at)
  })
  if (place.partition < 0) throw reader.problem(members)
  const { schema = null, keySchema = null } = schemas
  const isPlain = schema === null && message === null
  const key = keySchema === null ? null : { schema: keySchema, message: null }
  return {
    ...place,
    encoding: { key, value: isPlain ? null : { schema: schema ?? 'latest', message } },
  }
}
