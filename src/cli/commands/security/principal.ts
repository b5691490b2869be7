// Parses the principals that the security commands take. A bare name means a user.
import { UsageError } from '../../../base/errors.ts'
import { userPrincipal } from '../../../security/identity.ts'

/** Returns `TYPE:NAME`. Rejects a misspelled type, because such a principal matches no client. */
export function principal(text: string): string {
  const full = text.includes(':') ? text : userPrincipal(text)
  if (/^(User|Role):./.test(full)) return full
  throw new UsageError(`A principal is NAME, User:NAME or Role:NAME, not '${text}'`)
}

/** Like `principal`, but accepts any type, so that entries from other tools can be selected. */
export const anyPrincipal = (text: string): string => (text.includes(':') ? text : principal(text))
