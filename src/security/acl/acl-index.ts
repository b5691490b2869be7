// Indexes ACLs by resource pattern and principal. A lookup probes the literal name, the wildcard
// and each prefix length in use, so its cost does not grow with the number of ACLs.
import type { Acl } from './acl.ts'
import { aclKey, Operation, PatternType, Permission, WILDCARD } from './acl.ts'
import { canonicalHost } from './hosts.ts'

/** An ACL in the form in which it is evaluated. */
export interface Rule {
  readonly acl: Acl
  readonly host: string
  /** Bit set of the operations that the ACL covers, including implied ones. */
  readonly operations: number
}

/** Rules by principal, then by `aclKey`. */
export type RulesByPrincipal = ReadonlyMap<string, ReadonlyMap<string, Rule>>

type Rules = Map<string, Map<string, Rule>>

const IMPLIED: ReadonlyMap<number, number> = new Map([
  [Operation.READ, Operation.DESCRIBE],
  [Operation.WRITE, Operation.DESCRIBE],
  [Operation.DELETE, Operation.DESCRIBE],
  [Operation.ALTER, Operation.DESCRIBE],
  [Operation.ALTER_CONFIGS, Operation.DESCRIBE_CONFIGS],
])

/** Bit set of every operation. */
export const EVERY_OPERATION = -1

/** Only an allow implies other operations. Denying Read does not deny Describe. */
function coveredBy({ operation, permission }: Acl): number {
  if (operation === Operation.ALL) return EVERY_OPERATION
  const implied = permission === Permission.ALLOW ? IMPLIED.get(operation) : undefined
  return (1 << operation) | (1 << (implied ?? operation))
}

function put(rules: Rules, key: string, rule: Rule): void {
  const { principal } = rule.acl
  rules.set(principal, (rules.get(principal) ?? new Map<string, Rule>()).set(key, rule))
}

function drop(rules: Rules, key: string, principal: string): void {
  const own = rules.get(principal)
  own?.delete(key)
  if (own?.size === 0) rules.delete(principal)
}

/** The ACLs of one resource type. */
export class AclIndex {
  readonly #literal = new Map<string, Rules>()
  /** Prefixed patterns by their length. */
  readonly #prefixed = new Map<number, Map<string, Rules>>()
  readonly #all: Rules = new Map()

  /** The rules of all patterns. */
  get all(): RulesByPrincipal {
    return this.#all
  }

  add(acl: Acl): void {
    const key = aclKey(acl)
    const rule = { acl, host: canonicalHost(acl.host), operations: coveredBy(acl) }
    const patterns = this.#patternsOf(acl)
    const rules = patterns.get(acl.resourceName) ?? new Map<string, Map<string, Rule>>()
    patterns.set(acl.resourceName, rules)
    put(rules, key, rule)
    put(this.#all, key, rule)
  }

  remove(acl: Acl): void {
    const key = aclKey(acl)
    const { resourceName, principal } = acl
    const patterns = this.#patternsOf(acl)
    const rules = patterns.get(resourceName)
    if (rules !== undefined) drop(rules, key, principal)
    drop(this.#all, key, principal)
    // An empty pattern must go, or its resources would still count as having ACLs.
    if (rules?.size === 0) patterns.delete(resourceName)
    if (patterns !== this.#literal && patterns.size === 0)
      this.#prefixed.delete(resourceName.length)
  }

  /** Returns the rules of each pattern that covers a resource. */
  covering(name: string): RulesByPrincipal[] {
    const found = this.prefixesOf(name)
    const literal = this.#literal.get(name)
    if (literal !== undefined) found.push(literal)
    return found
  }

  /** Returns the rules of each pattern that covers every name with this prefix. */
  prefixesOf(prefix: string): RulesByPrincipal[] {
    const wildcard = this.#literal.get(WILDCARD)
    const found: RulesByPrincipal[] = wildcard === undefined ? [] : [wildcard]
    for (const [length, patterns] of this.#prefixed) {
      const rules = length > prefix.length ? undefined : patterns.get(prefix.substring(0, length))
      if (rules !== undefined) found.push(rules)
    }
    return found
  }

  #patternsOf({ patternType, resourceName }: Acl): Map<string, Rules> {
    if (patternType === PatternType.LITERAL) return this.#literal
    const patterns = this.#prefixed.get(resourceName.length) ?? new Map<string, Rules>()
    this.#prefixed.set(resourceName.length, patterns)
    return patterns
  }
}
