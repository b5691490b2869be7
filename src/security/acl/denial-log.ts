// Logs refused operations with the command that would allow them. Clients retry and choose the
// resource names, so each denial is logged once a minute and the total is capped.
import { LogLimiter } from '../../flow/log-limiter.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { Identity } from '../identity.ts'
import type { Acl } from './acl.ts'
import { Operation, PatternType, ResourceType, WILDCARD, WILDCARD_PRINCIPAL } from './acl.ts'
import type { Authorizer } from './authorizer.ts'
import { aclText, nameOf, resourceText } from './names.ts'

/** Maximum lines per minute. */
export const DENIAL_LINES_MAX = 100
/** Maximum lines per principal and minute, so that one client cannot hide the others. */
export const PRINCIPAL_LINES_MAX = 10
const NAME_LENGTH_MAX = 255

const RESOURCE_FLAGS: ReadonlyMap<number, string> = new Map([
  [ResourceType.TOPIC, '--topic'],
  [ResourceType.GROUP, '--group'],
  [ResourceType.TRANSACTIONAL_ID, '--transactional-id'],
  [ResourceType.DELEGATION_TOKEN, '--delegation-token'],
  [ResourceType.USER, '--user-principal'],
])

/** An operation on a resource. */
export interface Attempt {
  readonly operation: number
  readonly resourceType: number
  readonly name: string
}

/** Shortens a name that a client chose. */
export const shortened = (name: string): string =>
  name.length > NAME_LENGTH_MAX ? `${name.substring(0, NAME_LENGTH_MAX)}…` : name

/**
 * Operators paste the command into a shell, and the client chose the name. A name that could run
 * code, read as a flag or widen the grant is therefore replaced by `fallback`.
 */
function argument(text: string, fallback: string): string {
  if (text === WILDCARD || text === WILDCARD_PRINCIPAL) return fallback
  if (text.length > NAME_LENGTH_MAX) return fallback
  if (/^[\w.][\w.:@/=,+-]*$/.test(text)) return text
  return /^[\p{L}\w.][\p{L}\w.:@/=,+ -]*$/u.test(text) ? `'${text}'` : fallback
}

/** Returns the command that allows an operation. */
function grantCommand(principal: string, attempt: Attempt): string {
  return `stratalog acl grant ${argument(principal, 'PRINCIPAL')} ${attemptFlags(attempt)}`
}

/** Returns the command that deletes a denial. A wildcard stays, since it selects only that ACL. */
export function deleteCommand(deny: Acl): string {
  const exact = (text: string, fallback: string): string =>
    text === WILDCARD || text === WILDCARD_PRINCIPAL ? `'${text}'` : argument(text, fallback)
  const principal = exact(deny.principal, 'PRINCIPAL')
  const pattern = nameOf(PatternType, deny.patternType)
  const selection =
    `${attemptFlags({ ...deny, name: deny.resourceName }, exact)} ` +
    `--resource-pattern-type ${pattern} --host ${exact(deny.host, 'HOST')}`
  return `stratalog acl delete --deny-principal ${principal} ${selection}`
}

function attemptFlags({ operation, resourceType, name }: Attempt, quote = argument): string {
  const flag = RESOURCE_FLAGS.get(resourceType)
  const resource = flag === undefined ? '--cluster' : `${flag} ${quote(name, 'NAME')}`
  return `--operation ${nameOf(Operation, operation)} ${resource}`
}

/** Dependencies of DenialLog. */
export interface DenialLogDeps {
  readonly authorizer: Authorizer
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly telemetry: Pick<Telemetry, 'log'>
}

/** A rate-limited log of denials. */
export class DenialLog {
  readonly #deps: DenialLogDeps
  readonly #limiter = new LogLimiter({
    linesMax: DENIAL_LINES_MAX,
    senderLinesMax: PRINCIPAL_LINES_MAX,
  })

  constructor(deps: DenialLogDeps) {
    this.#deps = deps
  }

  note(identity: Identity, action: string, attempt: Attempt): void {
    const { authorizer, clock, telemetry } = this.#deps
    const { principal, host } = identity
    const { resourceType, name } = attempt
    const operation = nameOf(Operation, attempt.operation)
    const resource = resourceText(resourceType, shortened(name))
    if (!this.#limiter.admits(clock.monotonicMs(), `${operation} ${resource}`, principal)) return
    const deny = authorizer.denyingAcl(identity, attempt.operation, resourceType, name)
    const fix =
      deny === null
        ? grantCommand(principal, attempt)
        : `a grant cannot override the ACL "${aclText(deny)}"; ` +
          `remove it with ${deleteCommand(deny)}`
    telemetry.log('warn', 'access denied', { principal, host, action, operation, resource, fix })
  }
}
