// Reads and changes the revocations of a cluster.
import { OperatingError } from '../../../base/errors.ts'
import type { AccessChange } from '../../../ports/admin/security.ts'
import type { Client } from '../client.ts'
import { check } from '../retry.ts'
import { alterAccess, describeUserScramCredentials } from '../security-apis.ts'

/** The subjects, such as users and keys, that the brokers refuse. */
export interface Revocations {
  readonly revoked: ReadonlySet<string>
  /** Those of `revoked` that only a person may admit again. */
  readonly barred: ReadonlySet<string>
}

/** Lists the revocations. Kafka and older brokers have none. */
export async function revocationsOf(client: Client): Promise<Revocations> {
  // No user has this name, and an empty list would describe all.
  const body = { users: [{ name: '*' }], withRevoked: true }
  const response = await client.callAny(describeUserScramCredentials, body)
  check(response.errorCode, 'Cannot list the revocations', response.errorMessage)
  return { revoked: new Set(response.revoked), barred: new Set(response.barred) }
}

/** Makes a change. Returns a line of warning, or '' if every broker has it. */
export async function changeAccess(
  client: Client,
  change: AccessChange,
  onUnknown?: () => Promise<void>,
): Promise<string> {
  const failure = `Cannot ${change.action} ${change.subject}`
  const response = await client.callAny(alterAccess, change).catch((error: unknown) => {
    if (!(error instanceof OperatingError)) throw error
    const text = `${failure}: the brokers are down, or need an upgrade (${error.message})`
    throw new OperatingError(error.kind, text, error)
  })
  check(response.errorCode, failure, response.errorMessage)
  if (response.isUnknown) await onUnknown?.()
  const ids = response.unconfirmed.join(', ')
  return ids && `warning: broker ${ids} did not confirm this; stop it if clients still reach it\n`
}
