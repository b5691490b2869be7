// The limits on users' schemas, and the error of a schema that is refused. They bound the time
// and the stack of the parsers.

/** Maximum length of one schema's text. Its record must fit in a batch of 1 MB. */
export const SCHEMA_LENGTH_MAX = 900_000
/** Maximum length of a schema together with all its direct and indirect references. */
export const SOURCE_LENGTH_MAX = 2_000_000
/** Maximum number of direct and indirect references. */
export const REFERENCES_MAX = 1000
/** Maximum nesting of brackets and braces in a schema's text. */
export const NESTING_MAX = 200

/** A schema that is malformed or exceeds a limit. The message names the place and the reason. */
export class SchemaError extends Error {
  override name = 'SchemaError'
}
