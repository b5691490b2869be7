// Reads the part of a cluster that resources and claims name.
import { scrypt } from 'node:crypto'
import { promisify } from 'node:util'
import type { Observed } from './diff.ts'
import { driverOf } from './drivers/all.ts'
import { batches } from './drivers/batches.ts'
import { isUnwritten } from './drivers/topics.ts'
import { superUsers } from './drivers/users.ts'
import type { Wanted } from './items.ts'
import { keyOf, TYPES, type Claim, type Cluster, type Item, type State } from './model.ts'

/** Enough to notice a new secret. */
const FINGERPRINT_BYTES = 4

/** Throws if the cluster cannot be read. */
export async function observe(
  cluster: Cluster,
  { items, lists: complete }: Pick<Wanted, 'items' | 'lists'>,
  recorded: readonly Claim[],
): Promise<Pick<Observed, 'states' | 'fingerprints' | 'superUsers'> & { copies: State[] }> {
  const copies: State[] = []
  const states = new Map<string, State>()
  const types = new Set<string>([...items, ...recorded].map(({ type }) => type))
  for (const key of complete.keys()) types.add(key.slice(0, key.indexOf(' ')))
  const hasUsers = types.has('login') || types.has('user')
  if (hasUsers || types.has('member')) types.add('acl').add('member')
  for (const type of TYPES.filter((one) => types.has(one))) {
    const names = new Map<string, Item | null>()
    for (const claim of recorded) if (claim.type === type) names.set(claim.name, null)
    for (const item of items) if (item.type === type) names.set(item.name, item)
    for (const state of await driverOf(cluster, type).read(cluster, names))
      if (state.isCopy) copies.push(state)
      else states.set(keyOf(state), state)
  }
  const fingerprints = new Map<string, string>()
  const { clusterId } = await cluster.client.metadata([])
  const login = await cluster.target.security.login?.()
  for (const item of items) {
    const key = keyOf(item)
    // The brokers confirm a push's secret only to some users, so others need its fingerprint.
    const isConfirmed = states.get(key)?.hasSecret !== undefined && item.type !== 'push'
    if (item.secret === undefined || isConfirmed) continue
    if (item.type === 'user' && login?.mechanism.startsWith('SCRAM')) continue
    const hash = await promisify(scrypt)(item.secret, `${clusterId} ${key}`, FINGERPRINT_BYTES)
    fingerprints.set(key, (hash as Buffer).toString('hex'))
  }
  return {
    states,
    copies,
    fingerprints,
    superUsers: hasUsers ? await superUsers(cluster.client) : new Set(),
  }
}

const lacksId = ({ type, id }: Claim): boolean => type === 'topic' && id === undefined

/** A topic that cannot be read counts as written, so it is kept. */
export async function findUnwritten(
  { client }: Cluster,
  claims: readonly Claim[],
  states: Observed['states'],
): Promise<Set<string>> {
  const keys = new Set<string>()
  const probe = async (state: State): Promise<void> => {
    if (await isUnwritten(client, state).catch(() => false)) keys.add(keyOf(state))
  }
  const doubtful = claims.filter(lacksId).flatMap((claim) => states.get(keyOf(claim)) ?? [])
  for (const batch of batches(doubtful)) await Promise.all(batch.map(probe))
  client.stopped.throwIfAborted()
  return keys
}
