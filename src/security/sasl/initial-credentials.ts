// The format of `sasl.initial.credentials.file`. Each line holds one salted credential in the
// notation of RFC 5803, a space and the user name. Blank lines and `#` comments are ignored.
//
//   SCRAM-SHA-256$<iterations>:<salt>$<stored key>:<server key> <user>
import { fromBase64, toBase64 } from '../../base/base64.ts'
import { UsageError } from '../../base/errors.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Hashing } from '../../ports/hashing.ts'
import type { ScramCredential } from './scram.ts'
import { ITERATIONS_MIN, SALT_BYTES, SCRAM_MECHANISMS } from './scram.ts'
import { credentialOf, saltingProblem, saltPassword, scramMechanism, utf8 } from './scram.ts'
import { userNameProblem } from './user-name.ts'

/** One line of the file. */
export interface InitialCredential {
  /** A hash of the line. The cluster remembers it, so that the line is applied only once. */
  readonly id: string
  readonly user: string
  readonly mechanism: string
  readonly credential: ScramCredential
}

const LINE = /^([^$]+)\$(\d+):([^$]+)\$([^:]+):(\S+) (.*)$/s
const MALFORMED =
  'The line is not a salted credential. ' +
  'Use "stratalog secure credential USER --password-file FILE".'

/** Returns one line for each SCRAM mechanism. Throws UsageError for an invalid user name. */
export async function initialCredentialLines(
  hashing: Hashing,
  crypto: Pick<Crypto, 'randomBytes'>,
  user: string,
  password: string,
): Promise<string[]> {
  const problem = userNameProblem(user)
  if (problem !== null) throw new UsageError(problem)
  const lines: string[] = []
  for (const mechanism of SCRAM_MECHANISMS) {
    const salting = { salt: crypto.randomBytes(SALT_BYTES), iterations: ITERATIONS_MIN }
    const salted = await saltPassword(hashing, mechanism, password, salting)
    const { salt, storedKey, serverKey } = credentialOf(hashing, mechanism, salted, salting)
    const keys = `${toBase64(storedKey)}:${toBase64(serverKey)}`
    lines.push(`${mechanism.name}$${salting.iterations}:${toBase64(salt)}$${keys} ${user}`)
  }
  return lines
}

/** Parses the file. Throws UsageError with the number of an invalid line, but not its text. */
export function parseInitialCredentials(hashing: Hashing, text: string): InitialCredential[] {
  return text.split('\n').flatMap((raw, index) => {
    const line = raw.trim()
    if (line === '' || line.startsWith('#')) return []
    const parsed = parseLine(line)
    if (typeof parsed === 'string') {
      throw new UsageError(
        `Cannot use line ${index + 1} of sasl.initial.credentials.file. ${parsed}`,
      )
    }
    return [{ ...parsed, id: toBase64(hashing.hash('sha256', utf8(line))) }]
  })
}

/** Returns a line's credential, or the reason why the line is invalid. */
function parseLine(line: string): Omit<InitialCredential, 'id'> | string {
  const [, name = '', count, ...fields] = LINE.exec(line) ?? []
  const user = fields.pop() ?? ''
  const [salt, storedKey, serverKey] = fields.map(fromBase64)
  const mechanism = scramMechanism(name)
  if (mechanism === undefined || !salt || !storedKey || !serverKey) return MALFORMED
  if ([storedKey, serverKey].some(({ length }) => length !== mechanism.keyBytes)) return MALFORMED
  const credential = { salt, iterations: Number(count), storedKey, serverKey }
  const problem = userNameProblem(user) ?? saltingProblem(credential)
  return problem ?? { user, mechanism: name, credential }
}
