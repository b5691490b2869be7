// Rules for user names. Names are compared exactly and never normalized, so two spellings never
// become one principal. A name is rejected when it enters the system if it could break a log line
// or pass for another name through invisible or compatibility characters.
import { ANONYMOUS, userPrincipal } from '../identity.ts'

/** The maximum length of a user name in UTF-16 code units. */
const USER_NAME_LENGTH_MAX = 255

/** U+FFFD stands for invalid UTF-8, and U+2800 is a blank symbol. */
const UNPRINTABLE =
  /[\p{Cc}\p{Cf}\p{Cs}\p{Co}\p{Default_Ignorable_Code_Point}\uFFFD\u2800]|(?! )\p{Z}/u

/** Returns the reason why `name` cannot name a user, or null. The reason omits the name. */
export function userNameProblem(name: string): string | null {
  if (name === '') return 'A user name must not be empty.'
  if (name.length > USER_NAME_LENGTH_MAX) {
    return `A user name must have at most ${USER_NAME_LENGTH_MAX} characters.`
  }
  if (name === '*' || userPrincipal(name) === ANONYMOUS) {
    return 'The user names * and ANONYMOUS are reserved.'
  }
  const codePoint = UNPRINTABLE.exec(name)?.[0].codePointAt(0)
  if (codePoint !== undefined) {
    const digits = codePoint.toString(16).toUpperCase().padStart(4, '0')
    return `A user name must not contain the unprintable character U+${digits}.`
  }
  if (name !== name.trim()) return 'A user name must not begin or end with a space.'
  if (name !== name.normalize('NFKC')) return 'A user name must be in Unicode normal form NFKC.'
  return null
}
