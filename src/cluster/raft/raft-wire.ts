// The wire format of Raft messages: a type byte and the fields of that type's schema. The channel
// identifies sender and recipient, so a peer cannot speak for another one. Decoding copies all
// bytes, because entries and snapshots outlive their frame.
import { must } from '../../base/assert.ts'
import { FormatError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { Writer } from '../../base/writer.ts'
import type { NodeId } from '../../raft/membership.ts'
import { decodeMembership, encodeMembership } from '../../raft/membership.ts'
import type {
  AppendRequest,
  Entry,
  Message,
  Snapshot,
  SnapshotRequest,
} from '../../raft/messages.ts'
import { decode, encode } from '../../wire/codec.ts'
import type { Field, Schema } from '../../wire/schema.ts'

const VERSION = 0
const ENTRY_KINDS: readonly string[] = ['data', 'empty', 'membership']

const int64s = (...names: string[]): Field[] => names.map((name) => [name, 'int64'])
const bools = (...names: string[]): Field[] => names.map((name) => [name, 'bool'])

const ENTRY: readonly Field[] = [...int64s('index', 'term'), ['kind', 'string'], ['data', 'bytes']]
const SNAPSHOT: readonly Field[] = [
  ...int64s('index', 'term'),
  ['membership', 'bytes'],
  ['data', 'bytes'],
]

/** The position in this table is the type byte. Add new types at the end. */
const FIELDS: Readonly<Record<Message['type'], readonly Field[]>> = {
  vote: [...bools('pre', 'transfer'), ...int64s('lastIndex', 'lastTerm')],
  'vote-reply': bools('pre', 'granted'),
  append: [
    ...int64s('prevIndex', 'prevTerm', 'commit'),
    ['entries', '[]struct', { fields: ENTRY }],
  ],
  'append-reply': [...bools('rejected'), ...int64s('index', 'hintIndex', 'hintTerm')],
  heartbeat: int64s('commit', 'commitTerm', 'round'),
  'heartbeat-reply': int64s('round'),
  snapshot: [['snapshot', 'struct', { fields: SNAPSHOT }]],
  'timeout-now': [],
  read: int64s('id'),
  'read-reply': int64s('id', 'index'),
}

const TYPES = Object.keys(FIELDS)
const SCHEMAS = Object.entries(FIELDS).map(([name, fields], key): Schema<object> => ({
  name,
  key,
  min: VERSION,
  max: VERSION,
  flexibleFrom: 0,
  fields: [['disk', 'uint32'], ['term', 'int64'], ...fields],
}))

type WireSnapshot = Omit<SnapshotRequest, 'snapshot'> & {
  readonly snapshot: Omit<Snapshot, 'membership'> & { readonly membership: Uint8Array }
}
type WireMessage = Exclude<Message, SnapshotRequest> | WireSnapshot

function toWire(message: Message): WireMessage {
  if (message.type !== 'snapshot') return message
  const membership = encodeMembership(message.snapshot.membership)
  return { ...message, snapshot: { ...message.snapshot, membership } }
}

/** Encodes a message. The caller owns the bytes. */
export function encodeMessage(message: Message): Uint8Array {
  const type = TYPES.indexOf(message.type)
  const writer = new Writer(64)
  writer.uint8(type)
  encode(must(SCHEMAS[type], 'A message type has a schema'), VERSION, toWire(message), writer)
  return writer.bytes()
}

/** Decodes a message. Throws FormatError if it is malformed. */
export function decodeMessage(
  bytes: Uint8Array,
  route: { readonly from: NodeId; readonly to: NodeId },
): Message {
  const reader = new Reader(bytes)
  const schema = SCHEMAS[reader.uint8()]
  if (schema === undefined) throw new FormatError('A Raft message has an unknown type')
  const fields = decode(schema, VERSION, reader)
  if (Object.values(fields).some((value) => typeof value === 'number' && value < 0)) {
    throw new FormatError('A Raft message has a negative index or term')
  }
  const message = Object.assign(fields, route, { type: schema.name }) as WireMessage
  if (message.type === 'append') return { ...message, entries: checkedEntries(message) }
  if (message.type !== 'snapshot') return message
  const { snapshot } = message
  const membership = decodeMembership(snapshot.membership)
  return { ...message, snapshot: { ...snapshot, membership, data: new Uint8Array(snapshot.data) } }
}

function checkedEntries({ entries, prevIndex, prevTerm, term }: AppendRequest): Entry[] {
  return entries.map((entry, at) => {
    const follows =
      entry.index === prevIndex + 1 + at && entry.term >= (entries[at - 1]?.term ?? prevTerm)
    if (!follows || entry.term > term || !ENTRY_KINDS.includes(entry.kind)) {
      throw new FormatError('A Raft append has an invalid entry')
    }
    if (entry.kind === 'membership') decodeMembership(entry.data)
    return { ...entry, data: new Uint8Array(entry.data) }
  })
}
