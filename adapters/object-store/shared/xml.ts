// A strict parser for the XML subset in object store responses, because Workers have no DOMParser.
// It supports elements, text, the five predefined entities and numeric references. It skips
// attributes and rejects mixed content and DTDs.
import { FormatError } from '../../../src/base/errors.ts'

/** An element with either children or text. */
export interface XmlElement {
  readonly name: string
  readonly children: readonly XmlElement[]
  readonly text: string
}

const DEPTH_MAX = 16
const NAMED: Readonly<Record<string, string>> = { lt: '<', gt: '>', amp: '&', quot: '"', apos: "'" }

/** Matches a declaration, a comment, a tag with attributes, or text. */
const TOKEN = [
  String.raw`<\?[^>]*\?>|<!--[\s\S]*?-->`,
  String.raw`<(\/?)([\w:.-]+)((?:\s+[\w:.-]+\s*=\s*(?:"[^"<]*"|'[^'<]*'))*)\s*(\/?)>`,
  '([^<]+)',
].join('|')

interface OpenElement {
  readonly name: string
  readonly children: XmlElement[]
  text: string
}

/** Parses a document and returns its root. Throws FormatError for invalid or unsupported XML. */
export function parseXml(document: string): XmlElement {
  const token = new RegExp(TOKEN, 'y')
  const stack: OpenElement[] = []
  let root: XmlElement | null = null
  token.lastIndex = document.startsWith('\ufeff') ? 1 : 0
  while (token.lastIndex < document.length) {
    const found = token.exec(document)
    if (found === null) throw new FormatError('the response is not XML of an object store')
    const [, closing, name, , empty, text] = found
    const top = stack.at(-1)
    if (text !== undefined) {
      if (top !== undefined) top.text += text
      else if (text.trim() !== '') throw new FormatError('the response has text outside of XML')
    } else if (name !== undefined && closing === '/') {
      if (top?.name !== name) throw new FormatError('the response has an unmatched closing tag')
      stack.pop()
      root = finish(top, stack.at(-1)) ?? root
    } else if (name !== undefined) {
      if (root !== null) throw new FormatError('the response has two roots')
      if (stack.length >= DEPTH_MAX) throw new FormatError('the response is nested too deeply')
      const opened = { name, children: [], text: '' }
      if (empty === '/') root = finish(opened, top) ?? root
      else stack.push(opened)
    }
  }
  if (root === null || stack.length > 0) throw new FormatError('the response ends too early')
  return root
}

function finish(done: OpenElement, parent: OpenElement | undefined): XmlElement | null {
  if (done.children.length > 0 && done.text.trim() !== '') {
    throw new FormatError('the response mixes text and elements')
  }
  const text = done.children.length > 0 ? '' : decode(done.text)
  const element = { name: done.name, children: done.children, text }
  parent?.children.push(element)
  return parent === undefined ? element : null
}

const decode = (text: string): string =>
  text.replace(/&(?:#x([0-9a-f]{1,6})|#(\d{1,7})|(\w+));|&/gi, (all, hex, decimal, name) => {
    if (typeof hex === 'string') return String.fromCodePoint(Number.parseInt(hex, 16))
    if (typeof decimal === 'string') return String.fromCodePoint(Number(decimal))
    const known = typeof name === 'string' ? NAMED[name] : undefined
    if (known === undefined)
      throw new FormatError(`the response has an unknown entity ${String(all)}`)
    return known
  })

/** Returns the children named `name`. */
export const childrenOf = (element: XmlElement, name: string): readonly XmlElement[] =>
  element.children.filter((child) => child.name === name)

/** Returns the text of the first child named `name`, or '' if there is none. */
export const textOf = (element: XmlElement, name: string): string =>
  element.children.find((child) => child.name === name)?.text ?? ''

/** Escapes text for use as element content. */
export const escapeXml = (text: string): string =>
  text.replace(/[&<>"']/g, (found) => {
    const name = Object.keys(NAMED).find((entity) => NAMED[entity] === found)
    return `&${name ?? ''};`
  })
