// Quotes the commands that the CLI suggests, so that users can paste them into a shell.

const PLAIN = /^[\w@%+:,./-][\w@%+=:,./-]*$/

/** Joins `words` into a line that a POSIX shell splits into the same words. */
export const commandLine = (...words: readonly string[]): string =>
  words.map((word) => (PLAIN.test(word) ? word : quoted(word))).join(' ')

/** Inside single quotes, only the single quote needs escaping. */
const quoted = (word: string): string => `'${word.replaceAll("'", String.raw`'\''`)}'`
