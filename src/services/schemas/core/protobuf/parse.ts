// Parses a Protobuf schema with its imports. Each file is text or a descriptor in base64. An import
// is a reference of the same name, or else a well-known file.
import { fromBase64, toBase64 } from '../../../../base/base64.ts'
import type { SchemaSource } from '../../ports/schemas.ts'
import { shown } from '../json-text.ts'
import { SchemaError } from '../limits.ts'
import { DescriptorReader, encodeDescriptor } from './descriptor.ts'
import { Linker } from './link.ts'
import { Options } from './options.ts'
import { parseText } from './text.ts'
import { isDescriptor, type ProtoSchema } from './types.ts'
import { DESCRIPTOR_PATH, wellKnown } from './well-known.ts'

let standard: ProtoSchema | undefined

/** Returns the options of a schema. They are built on first use. */
function optionsOf(schema: ProtoSchema): () => Options {
  let options: Options | undefined
  return () => {
    standard ??= new Linker().add(parseText(wellKnown(DESCRIPTOR_PATH) ?? ''))
    return (options ??= new Options(standard, schema))
  }
}

/** Parses and links a schema. Throws SchemaError. */
export function parseProtobuf({ text, references }: Omit<SchemaSource, 'type'>): ProtoSchema {
  const linker = new Linker()
  const texts = new Map(references.map((reference) => [reference.name, reference.text]))
  const isLinked = new Map<string, boolean>()
  const load = (source: string): ProtoSchema => {
    const bytes = isDescriptor(source) ? fromBase64(source) : null
    const reader = new DescriptorReader()
    const file = bytes === null ? parseText(source) : reader.file(bytes)
    for (const { path } of file.imports) {
      if (isLinked.get(path) === true) continue
      if (isLinked.has(path)) throw new SchemaError(`${shown(path)} is in a cycle of imports`)
      const imported = texts.get(path) ?? wellKnown(path)
      if (imported === null) throw new SchemaError(`the import ${shown(path)} has no reference`)
      isLinked.set(path, false)
      load(imported)
      isLinked.set(path, true)
    }
    const schema = linker.add(file)
    reader.complete(optionsOf(schema))
    return schema
  }
  return load(text)
}

/** Returns the FileDescriptorProto of a schema in base64. */
export const toDescriptor = (schema: ProtoSchema): string =>
  toBase64(encodeDescriptor(schema.file, optionsOf(schema)))
