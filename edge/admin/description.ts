// The vocabulary in which admin routes are described. A description is JSON Schema, so it serves
// both the OpenAPI document and the validation of requests. validation.ts lists the keywords that
// are enforced. Descriptions are in the Worker's bundle, so keep their texts short.
import type { RouteTypes } from '../../src/ports/admin/routes.ts'
import type { Schema } from '../route.ts'

/** The description of one admin route. */
export interface Description {
  /** One sentence, without its full stop. */
  readonly summary: string
  /** The query parameters. A client may omit each, and its schema may have a `default`. */
  readonly query?: Readonly<Record<string, Schema>>
  readonly body?: Schema
  /** Without it, the route returns 204. */
  readonly response?: Schema
  /** Whether the route is open to all who may read `/metrics`. It then reveals no more. */
  readonly isMonitoring?: true
}

/** The descriptions of an area's routes. Each has the members that its types have. */
export type Descriptions<Routes> = {
  readonly [Route in keyof Routes]: Description &
    Required<Pick<Description, keyof Routes[Route] & keyof RouteTypes>>
}

/** A string. */
export const TEXT: Schema = { type: 'string' }
/** An integer. */
export const INTEGER: Schema = { type: 'integer' }
/** Any number. */
export const NUMBER: Schema = { type: 'number' }
/** A boolean. */
export const FLAG: Schema = { type: 'boolean' }

/** An integer from `minimum` to `maximum`, which defaults to the largest int32. */
export const integer = (minimum: number, maximum = 0x7fffffff): Schema => {
  return { type: 'integer', minimum, maximum }
}

/** A string of limited length. */
export const text = (minLength: number, maxLength: number): Schema => {
  return { type: 'string', minLength, maxLength }
}

/** One of some strings. */
export const choice = (...values: readonly string[]): Schema => ({ type: 'string', enum: values })

/** A value or null. */
export const nullable = (schema: Schema): Schema => ({
  ...schema,
  type: [schema['type'], 'null'],
  ...(Array.isArray(schema['enum']) && { enum: [...(schema['enum'] as unknown[]), null] }),
})

/** An array. In a request it should have `maxItems`. */
export const list = (items: Schema, maxItems?: number): Schema => {
  return { type: 'array', items, ...(maxItems !== undefined && { maxItems }) }
}

/** An object with any names. */
export const map = (values: Schema): Schema => ({ type: 'object', additionalProperties: values })

/** An object with the members of `T`. All are required but `optional`. */
export const object = <T>(
  properties: Readonly<Record<keyof T, Schema>>,
  ...optional: readonly NoInfer<keyof T>[]
): Schema => ({
  type: 'object',
  properties,
  required: Object.keys(properties).filter((name) => !optional.includes(name as keyof T)),
})

/** Adds a description to a schema, and the default of a query parameter. */
export const about = (description: string, schema: Schema = TEXT, fallback?: unknown): Schema => {
  return { ...schema, description, ...(fallback !== undefined && { default: fallback }) }
}

/** The brokers whose part of a response is missing. */
export const MISSING: Schema = about(
  'The brokers whose part is missing',
  list(object({ broker: INTEGER, reason: TEXT })),
)
