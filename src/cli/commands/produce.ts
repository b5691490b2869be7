// `produce TOPIC` sends lines of standard input, or the contents of a file, as records. Bytes are
// sent unchanged unless `--lines text` is set. Full batches are sent immediately. Partial batches
// are sent after the input has been idle for LINGER_MS.
import { createReadStream } from 'node:fs'
import { open } from 'node:fs/promises'
import { Command } from 'commander'
import { FormatError, OperatingError, UsageError } from '../../base/errors.ts'
import { KiB, MiB } from '../../base/units.ts'
import { CODECS } from '../../ports/compression.ts'
import type { RecordHeader } from '../../record/cursor.ts'
import type { RegistryClient } from '../../services/schemas/commands/lookup.ts'
import { PayloadError } from '../../services/schemas/core/codec/codec.ts'
import type { Part } from '../../services/schemas/core/codec/framing.ts'
import type { Acks } from '../../manage/client/records/partition-sender.ts'
import { Producer } from '../../manage/client/records/producer.ts'
import type { PartitionTotal } from '../../manage/client/records/producer.ts'
import type { Io } from '../io.ts'
import { LINE_KINDS, lineInput } from '../records/line-input.ts'
import { forEachLine, forEachPiece } from '../records/lines.ts'
import { printRows, startProgress } from '../output.ts'
import type { Services } from '../services.ts'
import { reasonFor } from '../../manage/text-files.ts'
import { keyValue, oneOf, wholeNumber } from '../values.ts'
import { collect, urlOption, withClient, withListing } from './common.ts'
import type { ListingFlags } from './common.ts'

const LINGER_MS = 5
const BATCH_BYTES = 256 * KiB
/** Each record from a file is held in memory, so its size is limited. */
const RECORD_BYTES_MAX = 64 * MiB
const ACKS = { all: -1, '1': 1, '0': 0 } as const

interface Flags extends ListingFlags {
  readonly key?: string
  readonly keySeparator?: string
  readonly header: readonly string[]
  readonly lines: string
  readonly file?: string
  readonly recordBytes?: string
  readonly compression: string
  readonly acks: string
  readonly partition?: string
  readonly idempotence: boolean
  readonly schema?: string
  readonly message?: string
  readonly keySchema?: string
  readonly keyMessage?: string
}

/** Encodes the key or the value of the record with this number. Throws FormatError. */
interface Encode {
  (part: Part, json: Uint8Array, number: number): Uint8Array
  /** Looks up the latest schemas for each chunk, because a pipe can outlive a version. */
  following(input: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array>
  readonly registry: RegistryClient
}

/** The `produce` command. */
export function produceCommand(io: Io, recordTools: NonNullable<Services['recordTools']>): Command {
  return withListing(new Command('produce'))
    .description('send each line of standard input as a record, or a file as one')
    .argument('<topic>')
    .option('--key <text>', 'the key of every record')
    .option('--key-separator <text>', 'split each line into key and value at this separator')
    .option('--header <name=value>', 'a header of every record; repeatable', collect, [])
    .option(
      '--lines <kind>',
      'bytes (unchanged), text (UTF-8 or UTF-16, strips CR), or auto (bytes, rejects UTF-16)',
      'auto',
    )
    .option('--file <path>', "send this file's bytes as one record")
    .option('--record-bytes <n>', 'with --file: split the file into records of n bytes')
    .option('--compression <codec>', CODECS.join(', '), 'none')
    .option('--acks <all|1|0>', 'wait for the write quorum, the leader, or not at all', 'all')
    .option('--partition <n>', 'the partition of every record')
    .option('--no-idempotence', 'allow duplicates when a request is retried')
    .option('--schema <id|latest>', 'encode JSON values with this schema of the registry')
    .option('--message <name>', 'with --schema: the Protobuf message (default: the first)')
    .option('--key-schema <id|latest>', 'like --schema, for keys')
    .option('--key-message <name>', 'like --message, for keys')
    .addOption(urlOption())
    .action(async (topic: string, flags: Flags) => {
      const acks = ACKS[oneOf(['all', '1', '0'], flags.acks, '--acks')]
      const options = producerOptions(topic, flags, acks)
      const encode = await encoderOf(io, topic, flags)
      const tools = await recordTools()
      const totals = await withClient(
        flags,
        io,
        async (client) => {
          await encode?.registry.pairWith(client)
          const producer = await Producer.open(client, tools, options)
          await appendInput(io, producer, flags, encode).catch(async (error: unknown) => {
            // The records before a bad one are sent, so that the user knows where to resume.
            if (error instanceof FormatError) await producer.flush()
            throw error
          })
          await producer.flush()
          return producer.totals
        },
        { handlesStop: true },
      )
      await printTotals(io, topic, totals, flags.json === true)
    })
}

function producerOptions(
  topic: string,
  flags: Flags,
  acks: Acks,
): Parameters<typeof Producer.open>[2] {
  if (flags.key !== undefined && flags.keySeparator !== undefined) {
    throw new UsageError('--key and --key-separator cannot be used together')
  }
  if (flags.recordBytes !== undefined && flags.file === undefined) {
    throw new UsageError('--record-bytes requires --file')
  }
  return {
    topic,
    acks,
    codec: oneOf(CODECS, flags.compression, '--compression'),
    // Idempotence requires acks=all.
    idempotent: flags.idempotence && acks === -1,
    batchBytes: BATCH_BYTES,
    ...(flags.partition === undefined
      ? {}
      : {
          partition: wholeNumber(flags.partition, '--partition', { min: 0, max: 0x7fffffff }),
        }),
  }
}

/** Returns null without `--schema` and `--key-schema`. */
async function encoderOf(io: Io, topic: string, flags: Flags): Promise<Encode | null> {
  const {
    message,
    keyMessage,
    schema = message && 'latest',
    keySchema = keyMessage && 'latest',
  } = flags
  if (schema === undefined && keySchema === undefined) return null
  const lookup = await import('../../services/schemas/commands/lookup.ts')
  const registry = new lookup.RegistryClient(flags, io)
  const load = async () => ({
    key:
      keySchema === undefined
        ? null
        : await registry.encoder(topic, 'key', keySchema, keyMessage ?? null),
    value:
      schema === undefined ? null : await registry.encoder(topic, 'value', schema, message ?? null),
  })
  let encoders = await load()
  const encode = (...[part, json, number]: Parameters<Encode>): Uint8Array => {
    try {
      return encoders[part]?.encode(json) ?? json
    } catch (error) {
      if (!(error instanceof PayloadError)) throw error
      const fault = `the ${part}${error.field && "'s"} ${error.message}`
      throw new FormatError(`Cannot encode record ${number}: ${fault}; the earlier ones are sent`)
    }
  }
  async function* following(input: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
    for await (const chunk of input) {
      encoders = await load()
      yield chunk
    }
  }
  return Object.assign(encode, { following, registry })
}

/** Reads the file or standard input and appends its records to the producer. */
async function appendInput(
  io: Io,
  producer: Producer,
  flags: Flags,
  encode: Encode | null,
): Promise<void> {
  const encoder = new TextEncoder()
  const key = flags.key === undefined ? null : encoder.encode(flags.key)
  const separator = flags.keySeparator === undefined ? null : encoder.encode(flags.keySeparator)
  const headers: RecordHeader[] = flags.header.map((text) => {
    const [name, value] = keyValue(text, '--header')
    return { key: encoder.encode(name), value: encoder.encode(value) }
  })
  const progress = startProgress(io, 'produced')
  let records = 0
  let bytes = 0
  const append = (given: Uint8Array, givenKey: Uint8Array | null): Promise<void> | undefined => {
    records += 1
    const value = encode?.('value', given, records) ?? given
    const recordKey = givenKey && (encode?.('key', givenKey, records) ?? givenKey)
    bytes += value.length
    progress.show(records, bytes)
    return producer.append({ timestampMs: Date.now(), key: recordKey, value, headers })
  }
  try {
    if (flags.file !== undefined) {
      await forEachPiece(fileChunks(flags.file), await pieceBytes(flags), io.stopped, (piece) =>
        append(piece, key),
      )
      return
    }
    const idle = { ms: LINGER_MS, onIdle: () => producer.seal() }
    const lines = lineInput(
      encode?.following(io.input) ?? io.input,
      oneOf(LINE_KINDS, flags.lines, '--lines'),
    )
    await forEachLine(lines.input, idle, io.stopped, (raw) => {
      const line = lines.record(raw)
      if (separator === null) return append(line, key)
      const at = indexOf(line, separator)
      if (at < 0) return append(line, null)
      return append(line.subarray(at + separator.length), line.subarray(0, at))
    })
  } finally {
    progress.clear()
  }
}

async function pieceBytes(flags: Flags): Promise<number> {
  const range = { min: 1, max: RECORD_BYTES_MAX }
  if (flags.recordBytes !== undefined) {
    return wholeNumber(flags.recordBytes, '--record-bytes', range)
  }
  const path = flags.file ?? ''
  try {
    const handle = await open(path, 'r')
    const { size } = await handle.stat()
    await handle.close()
    if (size > RECORD_BYTES_MAX) {
      throw new UsageError(`${path} is too large for one record; split it with --record-bytes`)
    }
    return RECORD_BYTES_MAX
  } catch (cause) {
    if (cause instanceof UsageError) throw cause
    throw unreadable(path, cause)
  }
}

/** Opens the file at the first read, because an error before that would have no listener. */
async function* fileChunks(path: string): AsyncIterable<Uint8Array> {
  try {
    yield* createReadStream(path, { highWaterMark: 256 * KiB }) as AsyncIterable<Uint8Array>
  } catch (cause) {
    throw unreadable(path, cause)
  }
}

const unreadable = (path: string, cause: unknown): OperatingError =>
  new OperatingError('absent', `Cannot read ${path}: ${reasonFor(cause)}`, cause)

/** Returns the index of the first occurrence of `part` in `bytes`, or -1. */
function indexOf(bytes: Uint8Array, part: Uint8Array): number {
  const first = part[0]
  if (first === undefined) return 0
  for (let at = bytes.indexOf(first); at >= 0; at = bytes.indexOf(first, at + 1)) {
    let same = 1
    while (same < part.length && bytes[at + same] === part[same]) same += 1
    if (same === part.length) return at
  }
  return -1
}

async function printTotals(
  io: Io,
  topic: string,
  totals: readonly PartitionTotal[],
  json: boolean,
): Promise<void> {
  const rows = totals.map(({ partition, records, bytes, firstOffset, lastOffset }) => ({
    topic,
    partition,
    records,
    bytes,
    first: firstOffset < 0 ? null : firstOffset,
    last: lastOffset < 0 ? null : lastOffset,
  }))
  await printRows(io, rows, { json, empty: 'no records were given' })
}
