// Translates a typed query, such as `city = London and age >= 18`, to the `where` of the query
// route. Numbers pass as they were typed, so the server can refuse those that an index would round.

const COMPARISONS: Readonly<Record<string, string>> = {
  '=': 'eq',
  '<': 'lt',
  '<=': 'lte',
  '>': 'gt',
  '>=': 'gte',
  '^=': 'prefix',
}
const CONDITION = /([^\s=<>^!]+)\s*([<>^!]?=|[<>])\s*("(?:[^"\\]|\\.)*"|[^\s"=]+)(\s+and\s+|$)/iy
const LITERAL = /^(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?)$/

/** Returns JSON, or null if the text is no query. Text that starts with `{` is JSON already. */
export function whereOf(typed: string): string | null {
  const text = typed.trim()
  if (text === '') return '{}'
  const where = text.startsWith('{') ? text : translated(text)
  try {
    JSON.parse(where)
    return where
  } catch {
    return null
  }
}

function translated(text: string): string {
  const conditions: string[] = []
  for (CONDITION.lastIndex = 0; CONDITION.lastIndex < text.length;) {
    const [, index, sign = '', word] = CONDITION.exec(text) ?? []
    if (word === undefined) return ''
    const isJson = word.startsWith('"') || (sign !== '^=' && LITERAL.test(word))
    const term = isJson ? word : JSON.stringify(word)
    const condition = `{${JSON.stringify(index)}:{"${COMPARISONS[sign] ?? 'eq'}":${term}}}`
    conditions.push(sign === '!=' ? `{"$not":${condition}}` : condition)
  }
  return `{"$and":[${conditions.join()}]}`
}
