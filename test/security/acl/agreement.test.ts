// Compares the indexed engine with the brute-force reference on random rule sets. Each set is
// checked as created, after removals and after a metadata snapshot. ACL_RULE_SETS sets the number
// of sets.
import { expect, test } from 'vitest'
import { Prng } from '../../../src/base/prng.ts'
import { imageWith } from '../../../src/cluster/decision.ts'
import { decodeEntry, encodeEntry } from '../../../src/cluster/records.ts'
import { imageOf } from '../../../src/cluster/image-apply.ts'
import { imageRecords } from '../../../src/cluster/snapshot.ts'
import { Authorizer } from '../../../src/security/acl/authorizer.ts'
import { cluster } from '../../cluster/support.ts'
import type { Model } from './reference.ts'
import { allows, allowsAny, randomAcl, randomMember, randomQuestion } from './reference.ts'

const RULE_SETS = Number(process.env['ACL_RULE_SETS'] ?? 2000)
const QUESTIONS = 12
const EMPTY = cluster(1)

const recordsOf = ({ acls, members }: Omit<Model, 'policy'>, isPresent: boolean) => [
  ...acls.map((acl) => ({ kind: 'acl', acl, isPresent }) as const),
  ...members.map((member) => ({ kind: 'roleMember', ...member, isMember: isPresent }) as const),
]

function without<T>(items: readonly T[], removed: readonly T[]): T[] {
  const texts = new Set(removed.map((item) => JSON.stringify(item)))
  return items.filter((item) => !texts.has(JSON.stringify(item)))
}

/** Throws on a disagreement. Returns the share of allowed questions. */
function checkSeed(seed: number): number {
  const prng = new Prng(seed)
  const superUsers = prng.chance(0.1) ? ['User:a'] : []
  const policy = { isEnabled: true, superUsers, allowsIfNoAcl: prng.chance(0.3) }
  const acls = Array.from({ length: seed % 32 }, () => randomAcl(prng))
  const members = Array.from({ length: seed % 5 }, () => randomMember(prng))
  let image = imageWith(EMPTY, recordsOf({ acls, members }, true))
  const engine = new Authorizer(policy, () => image.security)
  const compare = (stage: string, model: Model): number => {
    let allowed = 0
    for (let i = 0; i < QUESTIONS; i++) {
      const question = randomQuestion(prng)
      const { operation, type, name } = question
      const expected = allows(model, question)
      const agrees =
        engine.allows(question, operation, type, name) === expected &&
        (i > 1 || engine.allowsAny(question, operation, type) === allowsAny(model, question))
      if (!agrees) throw new Error(`Seed ${seed}, ${stage}: ${JSON.stringify({ question, model })}`)
      if (expected) allowed++
    }
    return allowed / QUESTIONS
  }
  const share = compare('created', { policy, acls, members })

  const gone = {
    acls: acls.filter(() => prng.chance(0.4)),
    members: members.filter(() => prng.chance(0.4)),
  }
  const rest = { policy, acls: without(acls, gone.acls), members: without(members, gone.members) }
  image = imageWith(image, recordsOf(gone, false))
  compare('after removal', rest)

  // The snapshot holds a change that the engine has not seen, as on a broker that fell behind.
  const missed = { acls: [randomAcl(prng)], members: [] }
  const snapshot = encodeEntry([...imageRecords(imageWith(image, recordsOf(missed, true)))])
  image = imageOf(decodeEntry(snapshot), { index: 100, term: 1 })
  compare('after a snapshot', { ...rest, acls: [...rest.acls, ...missed.acls] })
  return share
}

test(`Authorizer agrees with the reference on ${RULE_SETS} rule sets`, { timeout: 900_000 }, () => {
  let allowed = 0
  for (let seed = 1; seed <= RULE_SETS; seed++) allowed += checkSeed(seed) / RULE_SETS
  expect(allowed).toBeGreaterThan(0.2)
  expect(allowed).toBeLessThan(0.8)
})
