// Runs the drills of access, and checks that they find a deliberate bug in each rule.
// ACCESS_SEEDS sets the number of seeds.
import { expect, test, vi } from 'vitest'
import { loadMutant } from '../../mutants/load.ts'
import * as drills from './drills.ts'

vi.setConfig({ testTimeout: 120_000 })

const SEEDS = Array.from({ length: Number(process.env['ACCESS_SEEDS'] ?? 2) }, (_, at) => at + 1)

test.each(SEEDS)('A revocation holds through partitions and restarts, seed %i', (seed) =>
  expect(drills.revocationDrill(seed)).resolves.toBeUndefined(),
)

test.each(SEEDS)('An ended login changes no user, seed %i', (seed) =>
  expect(drills.lateRequestDrill(seed)).resolves.toBeUndefined(),
)

test.each(SEEDS)('An ended login changes nothing else, seed %i', (seed) =>
  expect(drills.lateChangeDrill(seed)).resolves.toBeUndefined(),
)

test.each(SEEDS)('A broker without the metadata confirms no revocation, seed %i', (seed) =>
  expect(drills.laggardDrill(seed)).resolves.toBeUndefined(),
)

test.each(SEEDS)('The cluster keeps one policy, seed %i', (seed) =>
  expect(drills.policyDrill(seed)).resolves.toBeUndefined(),
)

test.each([
  ['revocationDrill', 'cluster/security/revoked', 'if (serialOf(', 'if (false && serialOf('],
  ['lateRequestDrill', 'cluster/controller', 'demandAuthor(security, author)', 'void 0'],
  ['lateChangeDrill', 'broker/admin/actor', 'demandAuthor(member.image().security, author)', ''],
  ['lateChangeDrill', 'cluster/member/forward/forwarder', 'judge(verify, attempts)', 'void 0'],
  ['lateChangeDrill', 'cluster/member/forward/forwarder', 'await this.#quorum.driver.read()', ''],
  ['laggardDrill', 'broker/admin/acls', 'mayRestrict = true', 'mayRestrict = false'],
  ['laggardDrill', 'broker/admin/acls', 'acl.permission === Permission.DENY', 'false'],
  ['laggardDrill', 'broker/admin/users', 'hasEnded && (await', 'false && (await'],
  ['laggardDrill', 'broker/admin/users', 'before.get(user)?.has(mechanism)', 'false'],
  ['laggardDrill', 'cluster/member/forward/controller-service', 'if (!hasIt)', 'if (false)'],
  ['revocationDrill', 'cluster/security/credentials', '(rules.keepsAccess === false)', '(false)'],
  ['revocationDrill', 'cluster/security/revocations', '? BARRED', '? REFUSED'],
  ['revocationDrill', 'cluster/security/revoked', 'subjects.has(subject)', 'false'],
  ['policyDrill', 'cluster/security/policies', 'own.version > version', 'own.version >= version'],
  ['policyDrill', 'broker/admin/users', 'demandGuarded(this.#actor)', ''],
] as const)('%s finds a bug in %s', async (drill, name, find, replace) => {
  const edit = { file: `src/${name}.ts`, find, replace }
  const mutant = await loadMutant<typeof drills>('test/security/access/drills.ts', [edit])
  await expect(mutant[drill](1)).rejects.toThrow(/INV-13[23]/)
})
