// Revokes the users that a resource marks so. Files never admit one again, because that would
// revive its old certificates and tokens.
import { KafkaError } from '../../../base/errors.ts'
import { userPrincipal } from '../../../security/identity.ts'
import { changeAccess, revokedSubjects } from '../../client/access.ts'
import { commandLine } from '../../shell.ts'
import { keyOf, type Driver, type Fields, type Item, type State } from '../model.ts'
import type { Fault } from '../resource.ts'

/** The fields of a revoked login. */
export const REVOKED: Fields = { revoked: 'true' }

/** Warns of the declared users that cannot log in. */
export function lockedOut(items: readonly Item[], states: ReadonlyMap<string, State>): Fault[] {
  return items
    .filter((item) => item.fields !== REVOKED && states.get(keyOf(item))?.fields === REVOKED)
    .map(({ name, resource: { origin } }) => {
      const subject = userPrincipal(name)
      const remedy = commandLine('stratalog', 'user', 'admit', subject)
      return { origin, path: [], message: `${subject} is revoked until you run: ${remedy}` }
    })
}

/** Names, with their revocations. */
export const logins: Driver = {
  async read({ client }, wanted) {
    // A reader without the right plans each revocation, and the brokers refuse it.
    const subjects = await revokedSubjects(client).catch((error: unknown) => {
      if (error instanceof KafkaError) return []
      throw error
    })
    const revoked = new Set(subjects)
    return [...(wanted?.keys() ?? [])].map((name) => {
      return { type: 'login', name, fields: revoked.has(userPrincipal(name)) ? REVOKED : {} }
    })
  },

  async write({ client, demandLead, fail }, changes) {
    for (const change of changes) {
      demandLead?.()
      const subject = userPrincipal(change.name)
      const problem = await changeAccess(client, { action: 'revoke', subject }).catch(
        (error: unknown) => {
          if (error instanceof KafkaError) return error.message
          throw error
        },
      )
      if (problem !== '') fail(change, problem.trim())
    }
  },
}
