// Converts between URLs and their parts. The console's own URLs are fragments, such as
// `#/topics/orders/records?offset=7`, because the schema registry owns paths at the root.

/** Query parameters. Null, undefined and empty values are left out. */
export type Query = Readonly<Record<string, string | number | boolean | null | undefined>>

/** A view and its state. The path's segments are decoded. */
export interface Place {
  readonly path: readonly string[]
  readonly query: Readonly<Record<string, string>>
}

/** Returns `?a=1&b=2`, or nothing if no parameter has a value. */
export function queryText(query: Query): string {
  const parameters = new URLSearchParams()
  for (const [name, value] of Object.entries(query)) {
    if ((value ?? '') !== '') parameters.set(name, String(value))
  }
  return parameters.size === 0 ? '' : `?${parameters.toString()}`
}

const encoded = (part: string | number): string => encodeURIComponent(String(part).toWellFormed())

/** Returns the link to a view: `href(['topics', name], { tab: 'settings' })`. */
export const href = (path: readonly (string | number)[], query: Query = {}): string =>
  `#/${path.map(encoded).join('/')}${queryText(query)}`

/** A template tag that encodes its values: url`/v1/topics/${name}`. */
export const url = (texts: TemplateStringsArray, ...values: (string | number)[]): string =>
  String.raw({ raw: texts }, ...values.map(encoded))

/** Parses a fragment. The earlier form `#topic=orders&offset=7` names that topic's records. */
export function placeOf(fragment: string): Place {
  const [, path = '', rest = ''] = /^#?(\/[^?]*)?\??(.*)$/s.exec(fragment) ?? []
  const query = Object.fromEntries(new URLSearchParams(rest))
  const { topic, ...position } = query
  if (path === '' && topic !== undefined) {
    return { path: ['topics', topic, 'records'], query: position }
  }
  return { path: path.split('/').filter(Boolean).map(decoded), query }
}

function decoded(segment: string): string {
  try {
    return decodeURIComponent(segment)
  } catch {
    return segment
  }
}
