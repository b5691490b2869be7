// Reads the users of Kafka's PlainLoginModule from `listener.name.NAME.plain.sasl.jaas.config`. As
// in Kafka, they exist only on that listener and only for PLAIN, and the metadata never stores
// them. Earlier versions ignored the setting, so unusable text is a warning. Messages never quote
// a password.
import { userNameProblem } from '../../security/sasl/user-name.ts'
import { listenerSecurity } from './listeners.ts'
import type { SettingReader } from './table.ts'
import { LISTENER_PREFIX } from './table.ts'

/** The setting, without a listener's prefix. */
export const JAAS = 'sasl.jaas.config'

const TOKEN = /\/\/.*|\/\*[^]*?\*\/|"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|([=;])|([^\s=;"']+)|\S/g
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', f: '\f' }
/** Text that a script or provider should have replaced. It is public, so it is no password. */
const UNEXPANDED = /^(\$\{.+\}|\$\(.+\)|\{\{.+\}\})$|password-placeholder/

const unescaped = (text: string): string =>
  text.replace(/\\(?:([0-3][0-7]{2}|[0-7]{1,2})|(.))/g, (_, octal?: string, letter: string = '') =>
    octal === undefined ? (ESCAPES[letter] ?? letter) : String.fromCharCode(parseInt(octal, 8)),
  )

/** Returns the options of `MODULE FLAG NAME=VALUE ...;`, or null if the text is malformed. */
function optionsOf(text: string): Map<string, string> | null {
  const words: string[] = []
  let shape = ''
  for (const [whole, double, single, mark, bare] of text.matchAll(TOKEN)) {
    if (/^\/[/*]/.test(whole)) continue
    const word = bare ?? double ?? single
    if (word !== undefined) words.push(bare ?? unescaped(word))
    shape += word === undefined ? (mark ?? '?') : 'w'
  }
  if (!/^ww(w=w)*;?$/.test(shape)) return null
  const options = new Map<string, string>()
  for (let at = 2; at < words.length; at += 2) options.set(words[at] ?? '', words[at + 1] ?? '')
  return options
}

const usersIn = (options: ReadonlyMap<string, string> | null): [string, string][] =>
  [...(options ?? [])].flatMap(([name, password]): [string, string][] =>
    name.startsWith('user_') ? [[name.slice('user_'.length), password]] : [],
  )

function userFault([user, password]: readonly [string, string]): string | null {
  const isUnset = password === '' || UNEXPANDED.test(password)
  return userNameProblem(user) ?? (isUnset ? `The password of ${user} is not filled in.` : null)
}

const plainSetting = (listener: string): string =>
  `${LISTENER_PREFIX}${listener.toLowerCase()}.plain.${JAAS}`

/** Returns the passwords of a listener's own users, by name. */
export const jaasUsers = (read: SettingReader, listener: string): ReadonlyMap<string, string> =>
  new Map(
    usersIn(optionsOf(read.text(plainSetting(listener)) ?? '')).filter(
      (entry) => userFault(entry) === null,
    ),
  )

/** Yields a warning for each part of the JAAS setting `name` that admits no user. */
export function* jaasWarnings(read: SettingReader, name: string): Generator<string> {
  const options = optionsOf(read.text(name) ?? '')
  const users = usersIn(options)
  const isServed = listenerSecurity(read).some(
    (listener) =>
      listener.usesSasl &&
      name === plainSetting(listener.name) &&
      read.forListener(listener.name).list('sasl.enabled.mechanisms').includes('PLAIN'),
  )
  if (options === null) {
    yield `Setting ${name} admits no user: write MODULE required user_NAME="PASSWORD";`
  } else if (users.length === 0) {
    yield (
      `Setting ${name} has no effect here: only user_NAME options are read; create SCRAM users ` +
      'with "stratalog user create NAME", and check tokens with sasl.oauthbearer.*'
    )
  } else if (!isServed) {
    yield (
      `The users of setting ${name} cannot log in: it must be ${LISTENER_PREFIX}NAME.plain.` +
      `${JAAS}, for a SASL listener with PLAIN in sasl.enabled.mechanisms`
    )
  } else {
    for (const fault of users.map(userFault)) {
      if (fault !== null) yield `A user of setting ${name} cannot log in. ${fault}`
    }
  }
}
