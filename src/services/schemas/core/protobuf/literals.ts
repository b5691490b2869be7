// The tokens and literals of Protobuf's language, and the names that it derives from others.
import { shown } from '../json-text.ts'
import { SchemaError } from '../limits.ts'

const SPACE = /\s+|\/\/.*|\/\*[^]*?\*\//y
const NUMBER = /0[xX][\da-fA-F]+|(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?/
const TOKEN = new RegExp(`[A-Za-z_]\\w*|${NUMBER.source}|[-+=;:,.(){}<>[\\]/]`, 'y')
const ESCAPE = /(\\(?:[0-7]{1,3}|[xX][\da-fA-F]{1,2}|u[\da-fA-F]{4}|U00[\da-fA-F]{6}|.))/
const CONTROLS = { a: 7, b: 8, t: 9, n: 10, v: 11, f: 12, r: 13 } as Record<string, number>
const WORD = /^[A-Za-z_]\w*$/
/** Maximum length of a full name. Every use of a type repeats it. */
export const NAME_LENGTH_MAX = 300

/** Whether a text is an identifier. */
export const isWord = (text: string): boolean => WORD.test(text)

/** Whether a token is a string. */
export const isQuoted = (token: string): boolean => token.startsWith('"') || token.startsWith("'")

/** Joins a scope and a name. */
export const joined = (scope: string, name: string): string => (scope ? `${scope}.${name}` : name)

/** Returns the default JSON name of a field. */
export const camelCase = (name: string): string =>
  name.replace(/_+(.?)/g, (_, next: string) => next.toUpperCase())

/** Returns the name of the entry message of a map field. */
export const entryName = (field: string): string => `${camelCase(`_${field}`)}Entry`

/** Returns the value of an integer in any base, or null. */
export function integerOf(text: string): bigint | null {
  const [, sign, digits] =
    /^(-?)(0[xX][\da-fA-F]{1,16}|0[0-7]{0,22}|[1-9]\d{0,19})$/.exec(text) ?? []
  if (digits === undefined) return null
  return BigInt(digits.replace(/^0(?=\d)/, '0o')) * (sign ? -1n : 1n)
}

/** Returns the bytes of a string literal. */
export function unquote(literal: string): Uint8Array {
  const encoder = new TextEncoder()
  const parts = literal.slice(1, -1).split(ESCAPE)
  const bytes = parts.flatMap((part, index) => {
    if (index % 2 === 0) return part === '' ? [] : [...encoder.encode(part)]
    const kind = part.charAt(1)
    if (/\d/.test(kind)) return parseInt(part.slice(1), 8)
    if (part.length === 2) return CONTROLS[kind] ?? kind.charCodeAt(0)
    const code = Math.min(parseInt(part.slice(2), 16), 0x10ffff)
    return /x/i.test(kind) ? code : [...encoder.encode(String.fromCodePoint(code))]
  })
  return new Uint8Array(bytes)
}

/** Returns the text of a string literal. */
export const unquoteText = (literal: string): string => new TextDecoder().decode(unquote(literal))

function escape(character: string): string {
  const named = { '\n': 'n', '\r': 'r', '\t': 't', '"': '"', '\\': '\\' }[character]
  return `\\${named ?? character.charCodeAt(0).toString(8).padStart(3, '0')}`
}

/** Returns the literal of a text. */
export const quoteText = (text: string): string =>
  `"${text.replace(/[^ !#-[\]-~\x80-\uffff]/g, escape)}"`

/** Returns the literal of bytes, in ASCII. */
export const quoteBytes = (bytes: Uint8Array): string =>
  quoteText(Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')).replace(
    /[\x80-\xff]/g,
    escape,
  )

/** Returns the literal of bytes, as text if they are UTF-8. */
export function quote(bytes: Uint8Array): string {
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes)
  return text.includes('\ufffd') ? quoteBytes(bytes) : quoteText(text)
}

/** Reads tokens, and skips comments. */
export class Tokens {
  /** The current token, or '' at the end. */
  token = ''
  readonly #text: string
  #end = 0

  constructor(text: string) {
    this.#text = text
  }

  /** Returns the current token, and advances. */
  next(): string {
    const { token } = this
    const text = this.#text
    let start = this.#end
    for (SPACE.lastIndex = start; SPACE.test(text);) start = SPACE.lastIndex
    const first = text.charAt(start)
    this.#end = TOKEN.lastIndex = start
    if (isQuoted(first)) {
      while (text[++this.#end] !== first) {
        if (text[this.#end] === '\\') this.#end++
        if ((text[this.#end] ?? '\n') === '\n') this.fail('a string does not end')
      }
      this.#end++
    } else if (TOKEN.test(text)) this.#end = TOKEN.lastIndex
    else if (first !== '') this.fail(`unexpected ${shown(first)}`)
    this.token = text.slice(start, this.#end)
    return token
  }

  /** Advances if the current token is `token`. */
  skip(token: string): boolean {
    return this.token === token && this.next() === token
  }

  /** Returns the token after the current one. */
  peek(): string {
    const [token, end] = [this.token, this.#end]
    this.next()
    const following = this.token
    this.token = token
    this.#end = end
    return following
  }

  expect(token: string): void {
    if (!this.skip(token)) this.expected(`"${token}"`)
  }

  expected(what: string): never {
    this.fail(`expected ${what}, found ${this.token === '' ? 'the end' : shown(this.token)}`)
  }

  fail(reason: string): never {
    throw new SchemaError(`line ${this.#text.slice(0, this.#end).split('\n').length}: ${reason}`)
  }

  word(): string {
    return isWord(this.token) ? this.next() : this.expected('a name')
  }

  /** Reads a name with dots, which may also start with one. */
  name(): string {
    let name = (this.skip('.') ? '.' : '') + this.word()
    while (this.skip('.')) name += `.${this.word()}`
    return name
  }

  integer(): number {
    const sign = this.skip('-') ? -1 : 1
    const value = integerOf(this.token) ?? this.expected('an integer')
    this.next()
    return sign * Number(value) + 0
  }

  /** Reads adjacent strings, and returns them as one literal. */
  literal(): string {
    if (!isQuoted(this.token)) this.expected('a string')
    const bytes: number[] = []
    while (isQuoted(this.token)) for (const byte of unquote(this.next())) bytes.push(byte)
    return quote(new Uint8Array(bytes))
  }
}
