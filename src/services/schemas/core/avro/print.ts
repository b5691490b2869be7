// Prints an Avro schema in the form that Java's library gives it, so that spellings of one schema
// get one id. It drops white space and redundant namespaces, and keeps all other attributes. The
// normalized form also sorts custom attributes and aliases.
import { byText, printTree, treeOf, type Tree } from '../json-text.ts'
import { namespaceOf, qualified } from './parse.ts'

const FIRST = {
  type: ['type', 'name', 'namespace', 'doc', 'fields', 'symbols', 'items', 'values', 'size'],
  field: ['name', 'type', 'doc', 'default', 'order', 'aliases'],
}

const textOf = (tree: Tree | undefined): string | null =>
  typeof tree === 'string' && tree.startsWith('"') ? (JSON.parse(tree) as string) : null

/** Returns the text of a schema that `parseAvro` accepts. */
export function printAvro(text: string, isNormal: boolean): string {
  const object = (members: Map<string, Tree>, first: readonly string[]): string => {
    const aliases = members.get('aliases')
    if (isNormal && Array.isArray(aliases))
      aliases.sort((a, b) => byText(printTree(a), printTree(b)))
    const rest = [...members.keys()].filter((key) => !first.includes(key))
    const keys = [...first.filter((key) => members.has(key)), ...(isNormal ? rest.sort() : rest)]
    const texts = keys.map(
      (key) => `${JSON.stringify(key)}:${printTree(members.get(key) ?? '', isNormal)}`,
    )
    return `{${texts.join()}}`
  }
  const field = (members: Map<string, Tree>, namespace: string): string => {
    members.set('type', type(members.get('type') ?? '', namespace))
    if (members.get('order') === '"ascending"') members.delete('order')
    return object(members, FIRST.field)
  }
  const type = (tree: Tree, enclosing: string): string => {
    if (Array.isArray(tree)) return `[${tree.map((branch) => type(branch, enclosing)).join()}]`
    if (typeof tree === 'string') {
      const name = textOf(tree) ?? ''
      const short = name.slice(enclosing.length + 1)
      // A type may have the simple name of a primitive, and only those are in lower case.
      return name === `${enclosing}.${short}` && /^[A-Z]\w*$/.test(short) ? `"${short}"` : tree
    }
    const kind = textOf(tree.get('type')) ?? ''
    if (tree.size === 1) return type(tree.get('type') ?? '', enclosing)
    const inner = { array: 'items', map: 'values' }[kind]
    if (typeof inner === 'string') tree.set(inner, type(tree.get(inner) ?? '', enclosing))
    if (!['record', 'error', 'enum', 'fixed'].includes(kind)) return object(tree, FIRST.type)
    const name = qualified(
      textOf(tree.get('name')) ?? '',
      textOf(tree.get('namespace')) ?? enclosing,
    )
    const namespace = namespaceOf(name)
    tree.set('name', JSON.stringify(name.slice(name.lastIndexOf('.') + 1)))
    if (namespace === enclosing) tree.delete('namespace')
    else tree.set('namespace', JSON.stringify(namespace))
    if (kind === 'record' || kind === 'error') {
      const fields = tree.get('fields') as Map<string, Tree>[]
      tree.set('fields', `[${fields.map((members) => field(members, namespace)).join()}]`)
    }
    return object(tree, FIRST.type)
  }
  return type(treeOf(text), '')
}
