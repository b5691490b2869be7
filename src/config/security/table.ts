// The shape of a table of security settings, and typed access to its values. A listener overrides a
// `perListener` setting as `listener.name.NAME.SETTING`, and one of its SASL mechanisms as
// `listener.name.NAME.MECHANISM.SETTING`. Both names are in lower case, as in Kafka.
import type { Setting, SettingExtras } from '../setting.ts'
import { booleanOf, listItems, numberOf, rowsOf } from '../setting.ts'

/** The prefix of a listener's overrides. */
export const LISTENER_PREFIX = 'listener.name.'

/** Reads validated settings by name. */
export interface SettingReader {
  /** Returns the canonical text, or null if the setting is unset and has no default. */
  text(name: string): string | null
  number(name: string): number
  boolean(name: string): boolean
  list(name: string): readonly string[]
  /** Returns the full name that supplies the value, for messages. */
  nameOf(name: string): string
  /** Returns a reader that prefers the overrides of a listener and of one of its mechanisms. */
  forListener(listener: string, mechanism?: string): SettingReader
}

/** The settings of one security feature. */
export interface SettingTable {
  readonly settings: readonly Setting[]
  /** Returns the first conflict between individually valid settings, or null. */
  readonly conflict?: (read: SettingReader) => string | null
}

/** Creates a reader. `lookup` returns null for an unset or unknown name. */
export function settingReader(
  lookup: (name: string) => string | null,
  prefixes: readonly string[] = [],
): SettingReader {
  const nameOf = (name: string): string =>
    (prefixes.find((prefix) => lookup(prefix + name) !== null) ?? '') + name
  const text = (name: string): string | null => lookup(nameOf(name))
  return {
    text,
    nameOf,
    number: (name) => numberOf(text(name) ?? ''),
    boolean: (name) => booleanOf(text(name) ?? ''),
    list: (name) => listItems(text(name) ?? ''),
    forListener: (listener, mechanism) => {
      const own = `${LISTENER_PREFIX}${listener.toLowerCase()}.`
      const narrow = mechanism === undefined ? [] : [`${own}${mechanism.toLowerCase()}.`]
      return settingReader(lookup, [...narrow, own])
    },
  }
}

/**
 * Defines a secret and its `NAME.file` form. At startup the file's content, without the final line
 * break, becomes the value of `NAME`.
 */
export function secretRows(name: string, doc: string, extras: SettingExtras = {}): Setting[] {
  const { perListener = false } = extras
  const file = { isPath: true, perListener }
  return [
    rowsOf('password')(name, null, doc, extras),
    rowsOf('string')(`${name}.file`, null, `File that holds ${name}.`, file),
  ]
}
