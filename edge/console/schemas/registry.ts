// The shapes and paths of the schema registry's API, which is Confluent's.
import type { SCHEMA_TYPES } from '../../../src/services/schemas/ports/schemas.ts'
import { url } from '../app/url.ts'
import { indentJson } from '../ui/json.ts'

/** A schema's language. */
export type SchemaType = (typeof SCHEMA_TYPES)[number]

/** Another schema that a schema uses under a name. Version -1 asks for the latest. */
export interface Reference {
  readonly name: string
  readonly subject: string
  readonly version: number
}

/** One version of a subject. */
export interface Version {
  readonly subject: string
  readonly version: number
  readonly id: number
  readonly schemaType: SchemaType
  readonly schema: string
  readonly references?: readonly Reference[]
  readonly metadata?: unknown
  readonly ruleSet?: unknown
  readonly deleted?: true
}

/** The name of each language. */
export const TYPE_NAMES: Readonly<Record<SchemaType, string>> = {
  AVRO: 'Avro',
  JSON: 'JSON Schema',
  PROTOBUF: 'Protobuf',
}

/** Returns a path segment. A URL drops `.` and `..`, so they get the default context's prefix. */
export const segmentOf = (subject: string): string =>
  url`${/^\.\.?$/.test(subject) ? `:.:${subject}` : subject}`

/** Returns the path of a subject's versions. */
export const versionsPath = (subject: string): string => `/subjects/${segmentOf(subject)}/versions`

/** Returns a schema's text for reading. */
export const schemaText = ({ schema }: Version): string => indentJson(schema) ?? schema.trimEnd()

/** Returns everything in which two versions can differ. */
export function comparedText(version: Version): string {
  const { references = [], metadata, ruleSet } = version
  const extras = Object.entries({ Metadata: metadata, Rules: ruleSet })
  return [
    schemaText(version),
    ...references.map((to) => `Reference ${to.name}: ${to.subject}, version ${to.version}`),
    ...extras.flatMap(([name, json]) => (json ? `${name}: ${JSON.stringify(json, null, 2)}` : [])),
  ].join('\n')
}
