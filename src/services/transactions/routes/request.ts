// Parses the body of a transaction. Records and offsets have the same form as in their own routes:
//
//   {"records": {"invoices": [{"key": "ada", "value": "…"}]},
//    "group": "billing",
//    "offsets": [{"topic": "orders", "partition": 0, "offset": 18, "expected": 17}]}
import { JsonReader } from '../../../../edge/json/json-reader.ts'
import { jsonText } from '../../../../edge/json/json-text.ts'
import { readRecord, type IncomingRecord } from '../../../../edge/json/records-in.ts'
import { badRequest } from '../../../../edge/problems.ts'
import { readOffset } from '../../groups/routes/routes.ts'
import type { ConditionalOffset } from '../ports/transactor.ts'

/** Maximum number of partitions that a transaction writes, and of offsets that it commits. */
export const PARTITIONS_MAX = 256
const RECORDS_MAX = 100_000
const GROUP_LENGTH_MAX = 1024

/** The content of a request. */
export interface TransactionRequest {
  /** By topic. No list is empty, and the records borrow from the body. */
  readonly records: ReadonlyMap<string, readonly IncomingRecord[]>
  /** Empty only if there are no offsets. */
  readonly group: string
  readonly offsets: readonly ConditionalOffset[]
}

/** Creates the problem for a transaction with too many partitions. */
export const tooWide = (): Error =>
  badRequest(`A transaction can write ${PARTITIONS_MAX} partitions and commit as many offsets.`)

/** Throws a 400 problem if the body is invalid. `timestampMs` is the default of the records. */
export function parseTransaction(body: Uint8Array, timestampMs: number): TransactionRequest {
  const reader = new JsonReader(jsonText(body))
  const defaults = { timestampMs, key: null, recordsMax: RECORDS_MAX }
  const records = new Map<string, IncomingRecord[]>()
  const offsets: ConditionalOffset[] = []
  let group = ''
  let count = 0
  const readTopic = (topic: string): void => {
    const list = records.get(topic) ?? []
    reader.array(() => {
      if (++count > RECORDS_MAX)
        throw reader.problem(`A transaction can hold at most ${RECORDS_MAX} records`)
      list.push(readRecord(reader, defaults))
    })
    if (list.length > 0) records.set(topic, list)
  }
  reader.object((member, at) => {
    if (member === 'records') reader.object(readTopic)
    else if (member === 'group') group = reader.string()
    else if (member === 'offsets') reader.array(() => offsets.push(readOffset(reader, true)))
    else throw reader.problem("A transaction allows only 'records', 'group' and 'offsets'", at)
  })
  reader.finish()
  if (records.size > PARTITIONS_MAX || offsets.length > PARTITIONS_MAX) throw tooWide()
  if (count + offsets.length === 0) throw badRequest('There are no records or offsets in the body.')
  if (offsets.length > 0 && (group === '' || group.length > GROUP_LENGTH_MAX)) {
    throw badRequest(`Offsets need a 'group' of 1 to ${GROUP_LENGTH_MAX} characters.`)
  }
  if (new Set(offsets.map((one) => `${one.partition} ${one.topic}`)).size < offsets.length) {
    throw badRequest('A partition can have only one offset.')
  }
  return { records, group: offsets.length === 0 ? '' : group, offsets }
}
