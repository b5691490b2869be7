// The common shape of the emulated clouds: a bucket, a metadata service on loopback, and one
// machine identity whose rights a test can change.
import { Middlebox, type Rule, type StubResponse } from '../tier-clouds/middlebox.ts'

/** A role of terraform/permissions. */
export type Role = 'broker' | 'gateway'
/** Permissions by scope. */
export type Scopes = Readonly<Record<string, readonly string[]>>

/** A running cloud. */
export interface Cloud {
  readonly url: string
  /** Points the SDK at the metadata service. It holds no credentials. */
  readonly environment: Readonly<Record<string, string>>
  /** Gives the identity the rights of `role`, except the permission `without`. */
  grant(role: Role, without?: string): Promise<void> | void
  /** The requests that were denied since the last grant, if the cloud records them. */
  readonly denied?: readonly string[]
  stop(): Promise<void>
}

interface Outputs {
  readonly aws: Readonly<Record<Role, string>>
  readonly azure: Readonly<Record<Role, Scopes>>
  readonly gcp: Readonly<Record<Role, Scopes>>
  readonly azure_intake_condition: string
  readonly gcp_intake_condition: string
}

/** Returns an output of terraform/permissions, which run.sh has applied. */
export function output<Name extends keyof Outputs>(name: Name): Outputs[Name] {
  const all = JSON.parse(process.env['PERMISSIONS'] ?? '') as Record<Name, { value: Outputs[Name] }>
  return all[name].value
}

/** Evaluates a list of permissions, for the emulators that have no access control. */
export class Rights {
  readonly denied: string[] = []
  #scopes: Scopes = {}
  #without: string | undefined

  grant(scopes: Scopes, without: string | undefined): void {
    this.#scopes = scopes
    this.#without = without
    this.denied.length = 0
  }

  /** Whether one of `scopes` has the permission. Records a denial. */
  allow(permission: string, scopes: readonly string[]): boolean {
    const isListed = scopes.some((scope) => this.#scopes[scope]?.includes(permission))
    if (isListed && permission !== this.#without) return true
    this.denied.push(permission)
    return false
  }
}

/** Builds a response with a text or JSON body. */
export const respond = (status: number, body: string | object = ''): StubResponse =>
  typeof body === 'string'
    ? { status, type: 'text/plain', text: body }
    : { status, type: 'application/json', text: JSON.stringify(body) }

/** Serves stub responses on loopback. */
export async function startStub(rule: Rule): Promise<{ host: string; stop(): Promise<void> }> {
  const box = new Middlebox(0)
  box.rule = rule
  return { host: `127.0.0.1:${await box.up()}`, stop: () => box.down() }
}
