// The ports of the schema registry. `Schemas` gives codecs and tables the schemas that they need.
// `Registry` carries the requests of Confluent's REST API to the broker that leads the registry.
//
// Implemented by broker/schemas/entrance.ts. Both ports throw an OperatingError of kind `retry`
// while no broker can serve the registry. They check no rights.

/** The schema languages, by Confluent's names. */
export const SCHEMA_TYPES = ['AVRO', 'JSON', 'PROTOBUF'] as const
/** See `SCHEMA_TYPES`. */
export type SchemaType = (typeof SCHEMA_TYPES)[number]

/** The text of a referenced schema, under the name by which other schemas refer to it. */
export interface NamedText {
  readonly name: string
  readonly text: string
}

/** All that a parser needs. Protobuf is the text of a .proto file, or a descriptor in base64. */
export interface SchemaSource {
  readonly type: SchemaType
  readonly text: string
  /** All direct and indirect references. Each comes after those that it needs. */
  readonly references: readonly NamedText[]
}

/** A schema of the registry. An id never changes its schema. */
export interface RegisteredSchema extends SchemaSource {
  readonly id: number
  /** In the form `8-4-4-4-12`. */
  readonly guid: string
}

/** A schema as a version of a subject. */
export interface SubjectVersion extends RegisteredSchema {
  readonly subject: string
  readonly version: number
}

/** Looks up schemas on any broker. Each call asks the registry's leader, so callers cache. */
export interface Schemas {
  /** Returns null for an unknown id. A soft-deleted schema is still found. */
  byId(id: number): Promise<RegisteredSchema | null>
  byGuid(guid: string): Promise<RegisteredSchema | null>
  /** Returns a version that is not deleted, by default the latest, or null. */
  bySubject(subject: string, version?: number): Promise<SubjectVersion | null>
  /** Returns the subjects that have this schema in a version that is not deleted. */
  subjectsOf(id: number): Promise<readonly string[]>
}
