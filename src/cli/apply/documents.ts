// Splits the text of a YAML or JSON file into documents that know the line of each field. Lists, as
// `kubectl get` prints them, are unpacked.
import { isAlias, isMap, isNode, isScalar, isSeq, LineCounter, parseAllDocuments } from 'yaml'
import type { Document } from 'yaml'
import { isRecord, type Fault, type Origin, type Path } from '../../manage/apply/resource.ts'

/** The uses of one anchor, weighted by its own aliases. It stops an exponential expansion. */
const ALIASES_MAX = 100_000

/** A document that has not been validated yet. */
export interface Parsed {
  readonly value: unknown
  readonly origin: Origin
}

/** Returns the position of a field, or of its nearest ancestor that exists. */
function offsetOf(document: Document.Parsed, path: Path): number {
  let node: unknown = document.contents
  let offset = document.contents?.range[0] ?? 0
  for (const step of path) {
    if (isAlias(node)) node = node.resolve(document)
    const pair = isMap(node)
      ? node.items.find(({ key }) => isScalar(key) && String(key.value) === step)
      : undefined
    node = isSeq(node) ? node.items[Number(step)] : pair?.value
    const marked = pair?.key ?? node
    if (isNode(marked)) offset = marked.range?.[0] ?? offset
  }
  return offset
}

/** Keeps all digits of a value such as 9223372036854775807. A quota is a double anyway. */
function exact(key: unknown, value: unknown): unknown {
  if (typeof value !== 'bigint') return value
  const isNumber = Number.isSafeInteger(Number(value)) || String(key).endsWith('ByteRate')
  return isNumber ? Number(value) : String(value)
}

function* unpack(value: unknown, at: Path): Generator<readonly [unknown, Path]> {
  if (Array.isArray(value)) {
    for (const [index, item] of value.entries()) yield* unpack(item, [...at, index])
  } else if (isRecord(value) && String(value['kind']).endsWith('List') && 'items' in value) {
    yield* unpack(value['items'], [...at, 'items'])
  } else if (value !== null) yield [value, at]
}

/** Parses one file. `name` stands in messages, which never quote the text. */
export function parseDocuments(
  text: string,
  name: string,
  file: Omit<Origin, 'locate'>,
): { readonly documents: Parsed[]; readonly faults: Fault[] } {
  const lineCounter = new LineCounter()
  const place = (offset: number): string => `${name}:${lineCounter.linePos(offset).line}`
  const documents: Parsed[] = []
  const faults: Fault[] = []
  const refuse = (offset: number, reason: string): void => {
    const message = `invalid YAML or JSON: ${reason.replace(/: .*|(?<=sequence) \\.*/s, '')}`
    faults.push({ origin: { ...file, locate: () => place(offset) }, path: [], message })
  }
  // Files that were joined have a byte order mark at each seam.
  const plain = text.replaceAll(/\r\n?/g, '\n').replaceAll(/^\ufeff+/gm, '')
  const options = { lineCounter, merge: true, intAsBigInt: true, prettyErrors: false }
  for (const document of parseAllDocuments(plain, { ...options, logLevel: 'error' })) {
    const error = document.errors[0] ?? document.warnings.find(({ code }) => code.startsWith('TAG'))
    if (error !== undefined) {
      const [at] = error.pos
      const isJoined = error.code === 'DUPLICATE_KEY' && plain.startsWith('apiVersion', at)
      refuse(at, error.message + (isJoined ? '; put a line with --- between resources' : ''))
      continue
    }
    try {
      const root: unknown = document.toJS({ reviver: exact, maxAliasCount: ALIASES_MAX })
      for (const [value, at] of unpack(root, [])) {
        const locate = (path: Path): string => place(offsetOf(document, [...at, ...path]))
        documents.push({ value, origin: { ...file, locate } })
      }
    } catch (cause) {
      refuse(offsetOf(document, []), (cause as Error).message)
    }
  }
  return { documents, faults }
}
