// The registry's work on the texts of schemas. It can take a second, so a broker runs it on a
// thread. Jobs and results are plain data, and the main thread imports only their types.
import type { SchemaSource } from '../../ports/schemas.ts'
import { parseAvro } from '../avro/parse.ts'
import { SchemaError } from '../limits.ts'
import { parseProtobuf, toDescriptor } from '../protobuf/parse.ts'
import { identifyProtobuf, printWithMapsLast } from '../protobuf/print.ts'
import { compareSchemas, parseSchema, printSchema } from './formats.ts'

/**
 * A job. `compare` yields the reasons against `source`, and the others yield one text. That of
 * `identify` is the same for all spellings of a schema.
 */
export type Analysis = { readonly source: SchemaSource } & (
  | { readonly kind: 'print' | 'identify'; readonly isNormal: boolean }
  /** The normal text, for a client that does not count the entries of Protobuf's maps. */
  | { readonly kind: 'mapsLast' }
  | { readonly kind: 'descriptor' }
  /** Checks the names in a new Avro schema, and yields nothing. */
  | { readonly kind: 'names' }
  | {
      readonly kind: 'compare'
      readonly old: SchemaSource
      readonly version: number
      readonly level: string
      readonly isStrict: boolean
    }
)

/** The texts that a job yields, or the reason why a schema is invalid. */
export type Analysed = { readonly texts: string[] } | { readonly error: string }

function textsOf(job: Analysis): string[] {
  if (job.kind === 'descriptor') return [toDescriptor(parseProtobuf(job.source))]
  if (job.kind === 'mapsLast') return [printWithMapsLast(parseProtobuf(job.source))]
  if (job.kind === 'names') {
    parseAvro(job.source, true)
    return []
  }
  const own = parseSchema(job.source)
  if (job.kind === 'identify' && own.type === 'PROTOBUF') {
    return [identifyProtobuf(own.schema, job.isNormal)]
  }
  if (job.kind !== 'compare') return [printSchema(own, job.isNormal)]
  const { level, isStrict } = job
  const old = parseSchema(job.old)
  const backward = { reader: 'the new schema', writer: `version ${job.version}` }
  const forward = { reader: backward.writer, writer: backward.reader }
  return [
    ...(level.startsWith('FORWARD') ? [] : compareSchemas(own, old, backward, isStrict)),
    ...(level.startsWith('BACKWARD') ? [] : compareSchemas(old, own, forward, isStrict)),
  ]
}

/** Runs a job. It never throws, because one client's schema must not end the thread of all. */
export function analyse(job: Analysis): Analysed {
  try {
    return { texts: textsOf(job) }
  } catch (error) {
    if (error instanceof SchemaError) return { error: error.message }
    return { error: `it cannot be analysed (${String(error)})` }
  }
}
