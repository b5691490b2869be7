// Turns the input of the security forms into requests. The broker validates the results.
import { parseBytes } from '../../../src/base/units.ts'
import type { Rule } from '../../../src/ports/admin/security.ts'
import { CLUSTER_NAME, SUBJECT_PREFIX } from '../../../src/security/acl/acl.ts'
import { userPrincipal } from '../../../src/security/identity.ts'

/** A bare name means a user. So does a certificate's subject that contains a colon. */
export const principalOf = (text: string): string =>
  /^\w+:/.test(text.trim()) ? text.trim() : userPrincipal(text.trim())

const CONFIGS = ['DescribeConfigs', 'AlterConfigs']

/** The operations that the broker checks on each kind of resource. */
export const OPERATIONS = {
  Topic: ['Read', 'Write', 'Describe', 'Create', 'Delete', 'Alter', ...CONFIGS],
  Group: ['Read', 'Describe', 'Delete', ...CONFIGS],
  Subject: ['Describe', 'Write', 'Delete', 'AlterConfigs'],
  Cluster: [
    'Describe',
    'Alter',
    'Create',
    'Delete',
    ...CONFIGS,
    'IdempotentWrite',
    'ClusterAction',
  ],
  TransactionalId: ['Write', 'Describe'],
  DelegationToken: ['Describe'],
  User: ['CreateTokens', 'DescribeTokens'],
} as const

/** The input of the ACL form. */
export interface AclDraft {
  readonly principal: string
  readonly permission: string
  readonly kind: keyof typeof OPERATIONS
  /** A name, a prefix followed by `*`, or `*`. */
  readonly name: string
  readonly operations: readonly string[]
  readonly host: string
}

/** Returns one ACL for each operation that applies to the kind. `All` replaces the others. */
export function rulesOf({ kind, operations, ...draft }: AclDraft): Rule[] {
  const typed = draft.name.trim()
  const name = kind === 'Subject' ? SUBJECT_PREFIX + typed : typed
  const isPrefix = kind !== 'Cluster' && name.length > 1 && name.endsWith('*')
  const chosen = OPERATIONS[kind].filter((operation) => operations.includes(operation))
  return (operations.includes('All') ? ['All'] : chosen).map((operation) => ({
    principal: principalOf(draft.principal),
    permission: draft.permission,
    operation,
    resourceType: kind === 'Subject' ? 'Topic' : kind,
    patternType: isPrefix ? 'Prefixed' : 'Literal',
    resourceName: kind === 'Cluster' ? CLUSTER_NAME : isPrefix ? name.slice(0, -1) : name,
    host: draft.host.trim() || '*',
  }))
}

/** Whether a quota counts bytes. */
export const isByteRate = (key: string): boolean => key.endsWith('_byte_rate')

/** Parses a quota. Returns null for no input, and NaN for anything but a positive amount. */
export function limitOf(key: string, text: string): number | null {
  if (text.trim() === '') return null
  const value = isByteRate(key) ? Math.round(parseBytes(text.trim()) ?? NaN) : Number(text)
  return value > 0 && Number.isFinite(value) ? value : NaN
}

/** Writes a quota so that `limitOf` reads exactly the same value. */
export function limitText(key: string, value: number | undefined): string {
  if (value === undefined) return ''
  const units = isByteRate(key) ? ['GB', 'GiB', 'MB', 'MiB', 'KB', 'KiB'] : []
  const sizeOf = (unit: string): number => parseBytes(`1${unit}`) ?? 1
  const unit = units.find((one) => value % sizeOf(one) === 0)
  return unit === undefined ? String(value) : `${value / sizeOf(unit)} ${unit}`
}
