// The encoding of replication frames. A frame is a sequence of entries for any number of
// partitions:
//
//   key u8 · slot uvarint · fields of the key's schema · batches, for an append
//
// A slot is the sender's short name for a partition, which a `bind` entry introduces. Batches
// follow their fields unencoded, so the sender passes them to the socket without a copy.
import { FormatError } from '../../base/errors.ts'
import type { Reader } from '../../base/reader.ts'
import type { Writer } from '../../base/writer.ts'
import { decode, encode } from '../../wire/codec.ts'
import type { Field, Schema } from '../../wire/schema.ts'
import type { Message } from '../core/messages.ts'

/** Assigns the entry's slot to a partition. */
export interface Bind {
  readonly kind: 'bind'
  readonly topicId: string
  readonly index: number
}

/** Allows the receiver to send this many more bytes of batches. */
export interface Credit {
  readonly kind: 'credit'
  readonly bytes: number
  /** Whether the sender cannot take over leadership, because its disk is full or it is stopping. */
  readonly isUnfit: boolean
}

/** An entry of a frame. */
export type Entry = Message | Bind | Credit

const VERSION = 0
const EPOCH: Field = ['epoch', 'int32']
const POSITION: readonly Field[] = [EPOCH, ['lastEpoch', 'int32'], ['end', 'int64']]
const LINEAGE: Field = ['lineage', '[]struct', { fields: [EPOCH, ['start', 'int64']] }]
const LOG_START: Field = ['logStart', 'int64']
const LOCAL_START: Field = ['localStart', 'int64']
const PURGED_TO: Field = ['purgedTo', 'int64', { tag: 0 }]
const IS_DAMAGED: Field = ['isDamaged', 'bool', { tag: 0 }]

const schema = (name: Entry['kind'], key: number, fields: readonly Field[]): Schema<object> => ({
  name,
  key,
  min: VERSION,
  max: VERSION,
  flexibleFrom: VERSION,
  fields,
})

const SCHEMAS: Readonly<Record<Entry['kind'], Schema<object>>> = {
  bind: schema('bind', 1, [
    ['topicId', 'uuid'],
    ['index', 'int32'],
  ]),
  credit: schema('credit', 2, [
    ['bytes', 'int32'],
    ['isUnfit', 'bool'],
  ]),
  seal: schema('seal', 3, [EPOCH]),
  promised: schema('promised', 4, [
    ...POSITION,
    ['isWhole', 'bool'],
    LOG_START,
    IS_DAMAGED,
    ['isUnproven', 'bool', { tag: 5 }],
  ]),
  copy: schema('copy', 5, [EPOCH]),
  begin: schema('begin', 6, [
    EPOCH,
    LINEAGE,
    ['end', 'int64'],
    LOCAL_START,
    PURGED_TO,
    ['cleanedTo', 'int64', { tag: 1 }],
  ]),
  at: schema('at', 7, POSITION),
  behind: schema('behind', 8, [EPOCH, ['hasArchive', 'bool']]),
  reset: schema('reset', 9, [
    EPOCH,
    LOG_START,
    ['base', 'int64'],
    LINEAGE,
    ['producers', 'bytes'],
    PURGED_TO,
  ]),
  start: schema('start', 10, [...POSITION, ['started', 'int32']]),
  append: schema('append', 11, [
    ...POSITION,
    ['to', 'int64'],
    ['segmentBase', 'int64'],
    ['highWatermark', 'int64'],
    LOG_START,
    LOCAL_START,
    ['hasHoles', 'bool', { tag: 0 }],
  ]),
  ack: schema('ack', 12, [...POSITION, LOG_START, IS_DAMAGED]),
  fenced: schema('fenced', 13, [EPOCH]),
  confirm: schema('confirm', 14, [EPOCH, ['round', 'int64']]),
  confirmed: schema('confirmed', 15, [EPOCH, ['round', 'int64']]),
}

const BY_KEY = new Map(Object.values(SCHEMAS).map((one) => [one.key, one]))

/** Writes an entry without its batches. Returns the length of the batches that must follow. */
export function writeEntry(writer: Writer, slot: number, entry: Entry): number {
  const found = SCHEMAS[entry.kind]
  writer.uint8(found.key ?? 0)
  writer.uvarint(slot)
  encode(found, VERSION, entry, writer)
  if (entry.kind !== 'append') return 0
  let bytes = 0
  for (const part of entry.parts) bytes += part.length
  writer.uvarint(bytes)
  return bytes
}

/** Reads an entry. Its bytes are views of the frame. Throws FormatError. */
export function readEntry(reader: Reader): Entry & { readonly slot: number } {
  const key = reader.uint8()
  const slot = reader.uvarint()
  const found = BY_KEY.get(key)
  if (found === undefined) throw new FormatError(`A replication entry has the unknown key ${key}`)
  const entry: { kind?: string; slot?: number; parts?: readonly Uint8Array[] } = decode(
    found,
    VERSION,
    reader,
  )
  entry.kind = found.name
  entry.slot = slot
  if (found === SCHEMAS.append) {
    const at = reader.take(reader.uvarint())
    entry.parts = [reader.bytes.subarray(at, reader.at)]
  }
  return entry as Entry & { readonly slot: number }
}
