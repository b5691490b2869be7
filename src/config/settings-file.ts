// Decodes and parses a settings file in YAML, JSON or Java properties format. This module is
// separate from load.ts so that a broker without a settings file never loads the YAML parser. The
// caller reads the file.
import { parseDocument, type Document } from 'yaml'
import { UsageError } from '../base/errors.ts'
import { TextError, textOf } from '../base/text.ts'
import { readProperties } from './properties.ts'

/** The text of a settings file and the parser options. */
export interface SettingsFile {
  readonly path: string
  readonly text: string
  /** Parse integers as bigints, which 64-bit settings need. Defaults to true. */
  readonly intAsBigInt?: boolean
  /** Also accept Java properties. Defaults to true. */
  readonly allowsProperties?: boolean
}

/** Whether the byte is printable in Windows code pages but not in Latin-1. */
const isWindowsOnlyByte = (byte: number): boolean => byte >= 0x80 && byte < 0xa0

/** A parsed settings file, the input of `loadSettings`. */
export interface ParsedSettingsFile {
  readonly path: string
  readonly content: unknown
  /** Warnings about the file's encoding. */
  readonly warnings: readonly string[]
}

/** TextDecoder substitutes this character for invalid bytes. */
const REPLACEMENT_CHARACTER = '\ufffd'

/** Whether any key or value contains `character`. */
const contains = (content: unknown, character: string): boolean => {
  if (typeof content === 'string') return content.includes(character)
  if (typeof content !== 'object' || content === null) return false
  return Object.entries(content).some((pair) => pair.some((part) => contains(part, character)))
}

/** Parses a file whose invalid UTF-8 occurs only in comments. Returns null for other files. */
const parseWithInvalidComments = (file: Omit<SettingsFile, 'text'>, bytes: Uint8Array): unknown => {
  if (bytes.includes(0)) return null
  try {
    const content = parseSettings({ ...file, text: new TextDecoder().decode(bytes) })
    return contains(content, REPLACEMENT_CHARACTER) ? null : content
  } catch {
    return null
  }
}

/**
 * Parses a settings file in UTF-8, or in UTF-16 with a byte order mark. Comments may contain
 * invalid UTF-8. A properties file with invalid UTF-8 elsewhere is read as Latin-1, as Java
 * specifies. That adds a warning, because other code pages are indistinguishable from Latin-1.
 * Throws UsageError for any other encoding.
 */
export const readSettingsFile = (
  path: string,
  bytes: Uint8Array,
  options: Pick<SettingsFile, 'intAsBigInt' | 'allowsProperties'> = {},
): ParsedSettingsFile => {
  try {
    return { path, content: parseSettings({ ...options, path, text: textOf(bytes) }), warnings: [] }
  } catch (cause) {
    if (!(cause instanceof TextError)) throw cause
    const content = parseWithInvalidComments({ ...options, path }, bytes)
    if (content !== null) return { path, content, warnings: [] }
    const isLatin1 = path.endsWith('.properties') && options.allowsProperties !== false
    if (!isLatin1 || bytes.some((byte) => byte === 0 || isWindowsOnlyByte(byte))) {
      throw new UsageError(`Cannot read settings from ${path}: ${cause.message}`, { cause })
    }
    const text = bytes.reduce((decoded, byte) => decoded + String.fromCharCode(byte), '')
    const warning = `${path} is read in Latin-1, as Java does, because ${cause.message}`
    return { path, content: parseSettings({ ...options, path, text }), warnings: [warning] }
  }
}

/** Parses Java properties. Returns null if the text is in another format. */
const parseProperties = (path: string, text: string): Record<string, string> | null => {
  const entries = [...readProperties(text)]
  if (!entries.every(({ name }) => /^[A-Za-z][\w.-]*$/.test(name))) return null
  if (!path.endsWith('.properties') && !/^[ \t]*[\w.-]+[ \t]*=/m.test(text)) return null
  return Object.fromEntries(entries.map(({ name, value }) => [name, value]))
}

/**
 * Parses the text into a map, or null if it is empty. Throws UsageError with line and column if the
 * text is neither YAML nor properties.
 */
export const parseSettings = (file: SettingsFile): unknown => {
  const { path, intAsBigInt = true, allowsProperties = true } = file
  // Both formats allow a lone CR as a line ending, but the YAML parser does not support it.
  const text = file.text.replaceAll(/\r\n?/g, '\n')
  const document = parseDocument(text, { intAsBigInt })
  const fault = document.errors[0]
  const content: unknown = fault === undefined ? contentOf(path, document) : undefined
  const isMap = typeof content === 'object' && !Array.isArray(content)
  const isYaml = isMap && Object.keys(content ?? {}).every((name) => !name.includes('='))
  // A backslash in a properties file is a Java escape or line continuation.
  const isJava = allowsProperties && path.endsWith('.properties') && text.includes('\\')
  if (isYaml && !isJava) return content
  const properties = allowsProperties ? parseProperties(path, text) : null
  if (properties !== null) return properties
  if (fault !== undefined) {
    // The parser quotes the line, which may hold a secret, after a colon and on further lines.
    const why = (fault.message.split('\n')[0] ?? '').replace(/: .*(?= at line )/, '')
    throw new UsageError(`Cannot read settings from ${path}: ${why}`)
  }
  if (isMap) return content
  throw new UsageError(`Cannot read settings from ${path}: it must hold names and values`)
}

function contentOf(path: string, document: Document): unknown {
  try {
    return document.toJS()
  } catch {
    // The parser's message names the alias, which may be a secret.
    throw new UsageError(`Cannot read settings from ${path}: quote the values that begin with *`)
  }
}
