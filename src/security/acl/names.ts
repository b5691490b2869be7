// The names that Kafka's tools give to the codes of an ACL. Messages, the audit log and the command
// line use them.
import type { Acl } from './acl.ts'
import { Operation, PatternType, Permission, ResourceType } from './acl.ts'

/** `Operation`, `PatternType`, `Permission` or `ResourceType`. */
export type Codes = Readonly<Record<string, number>>

const pascalCase = (key: string): string =>
  key.toLowerCase().replaceAll(/(?:^|_)(.)/g, (_, letter: string) => letter.toUpperCase())

const NAMES = new Map<Codes, ReadonlyMap<number, string>>(
  [Operation, PatternType, Permission, ResourceType].map((codes: Codes) => [
    codes,
    new Map(Object.entries(codes).map(([key, code]) => [code, pascalCase(key)])),
  ]),
)

/** Returns the name of a code, such as `DescribeConfigs`, or `Unknown`. */
export const nameOf = (codes: Codes, code: number): string =>
  NAMES.get(codes)?.get(code) ?? 'Unknown'

/** Returns the code with this name, or null. Case, hyphens and underscores are ignored. */
export function codeOf(codes: Codes, name: string): number | null {
  const plain = (text: string): string => text.replaceAll(/[-_]/g, '').toLowerCase()
  return Object.entries(codes).find(([key]) => plain(key) === plain(name))?.[1] ?? null
}

/** Returns the names that an ACL can have. `Any` and `Match` are valid only in a filter. */
export const aclNames = (codes: Codes): string[] =>
  Object.keys(codes).flatMap((key) => (key === 'ANY' || key === 'MATCH' ? [] : pascalCase(key)))

/** Formats a resource, such as `Topic:orders`. */
export const resourceText = (resourceType: number, name: string): string =>
  `${nameOf(ResourceType, resourceType)}:${name}`

/** Formats an ACL, such as `Allow User:alice Read on Literal Topic:orders from *`. */
export function aclText(acl: Acl): string {
  const rule = `${nameOf(Permission, acl.permission)} ${acl.principal}`
  const resource = resourceText(acl.resourceType, acl.resourceName)
  const pattern = `${nameOf(PatternType, acl.patternType)} ${resource}`
  return `${rule} ${nameOf(Operation, acl.operation)} on ${pattern} from ${acl.host}`
}
