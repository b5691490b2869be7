// Finds the members that a JSON Schema evaluates, so that `unevaluatedProperties` and
// `unevaluatedItems` spare them. Such a keyword gets stricter when a subschema beside it loses a
// member, although the keyword itself stays the same.
import { isObject } from '../json-text.ts'
import type { JsonNode, JsonObject, JsonSchema } from './types.ts'

/** The keyword of a walk, and its access to the schemas. */
export interface Walk {
  readonly keyword: string
  /** Returns the subschemas that apply whenever `node` does, with itself. */
  partsOf(node: JsonNode): readonly JsonObject[]
  spend(steps: number): void
}

const ALL = 'further members'

const keysOf = (value: unknown): string[] => (isObject(value) ? Object.keys(value) : [])

function membersOf(part: JsonObject, keyword: string, isRoot: boolean): string[] {
  const { properties, patternProperties, prefixItems, items } = part
  const isNested = !isRoot && keyword in part
  if (keyword === 'unevaluatedProperties') {
    if (isNested || 'additionalProperties' in part) return [ALL]
    const patterns = keysOf(patternProperties).map((pattern) => `/${pattern}/`)
    return [...keysOf(properties).map((name) => `'${name}'`), ...patterns]
  }
  if (isNested || (Array.isArray(items) ? 'additionalItems' : 'items') in part) return [ALL]
  const tuple = prefixItems ?? items
  const indexes = Array.isArray(tuple) ? tuple.map((_, at) => `[${at}]`) : []
  return 'contains' in part ? [...indexes, 'contains'] : indexes
}

const branchesOf = (part: JsonObject): unknown[] => [
  ...['anyOf', 'oneOf', 'if', 'then', 'else'].flatMap((key) => part[key]),
  ...[part['dependentSchemas'], part['dependencies']]
    .filter(isObject)
    .flatMap(Object.values<unknown>),
]

/** Returns the members that are always evaluated, and then those of each conditional branch. */
function groupsOf(root: JsonObject, walk: Walk): Set<string>[] {
  const nodes = new Set([root])
  const groups: Set<string>[] = []
  for (const node of nodes) {
    const parts = walk.partsOf(node)
    const members = parts.flatMap((part) => membersOf(part, walk.keyword, part === root))
    const branches = parts.flatMap(branchesOf).filter(isObject)
    walk.spend(1 + members.length + branches.length)
    groups.push(new Set(members))
    for (const branch of branches) nodes.add(branch)
  }
  return groups
}

/** Names a member that `writer` evaluates and `reader` may not. Branches match in any order. */
export function lostMember(reader: JsonObject, writer: JsonObject, walk: Walk): string | undefined {
  const [always = new Set<string>(), ...branches] = groupsOf(reader, walk)
  if (always.has(ALL)) return undefined
  for (const [at, group] of groupsOf(writer, walk).entries()) {
    const rest = [...group].filter((member) => !always.has(member))
    const covers = (branch: Set<string>): boolean => {
      walk.spend(1 + rest.length)
      return branch.has(ALL) || rest.every((member) => branch.has(member))
    }
    if (rest.length === 0 || (at > 0 && branches.some(covers))) continue
    return rest.find((member) => !branches.some((branch) => branch.has(member))) ?? rest[0]
  }
  return undefined
}

/** Whether some `unevaluatedItems` has to spare the items that a `contains` has found. */
export function sparesContained({ subschemas, targets }: JsonSchema): boolean {
  const nodes = new Set(subschemas.filter((node) => (node['unevaluatedItems'] ?? true) !== true))
  for (const node of nodes) {
    const inner = [targets.get(node), node['allOf'], ...branchesOf(node)].flat()
    for (const part of inner.filter(isObject)) nodes.add(part)
  }
  return [...nodes].some((node) => 'contains' in node)
}
