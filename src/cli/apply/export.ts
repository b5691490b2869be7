// Runs `export` in a terminal: it reads the cluster, and prints resources that `apply` accepts.
import { stringify } from 'yaml'
import { ErrorCode } from '../../base/error-codes.ts'
import { REGISTRY_SETTING, SCHEMAS_TOPIC } from '../../cluster/topic-name.ts'
import { isGrant } from '../../manage/apply/diff.ts'
import { DRIVERS } from '../../manage/apply/drivers/all.ts'
import { readCopies } from '../../manage/apply/drivers/links.ts'
import { caveatsOf, documentsOf, withoutMirrors } from '../../manage/apply/export.ts'
import { CREATED, type Cluster, type State } from '../../manage/apply/model.ts'
import { revocationsOf } from '../../manage/client/admin/access.ts'
import type { ListingFlags } from '../commands/common.ts'
import type { Io } from '../io.ts'
import { oneOf } from '../values.ts'
import { withCluster } from './cluster.ts'
import { printLines } from '../output.ts'

const PARTIAL =
  'warning: of topics, schemas, groups and pushes, this has only those that you may describe\n'

/** Listings hide what the caller may not describe. The registry's topic stands for all of that. */
async function isRestricted({ client }: Cluster): Promise<boolean> {
  const { topics } = await client.metadata([SCHEMAS_TOPIC])
  return topics[0]?.errorCode === ErrorCode.TOPIC_AUTHORIZATION_FAILED
}

/** Prints the state of the cluster as resources. */
export function exportFiles(
  io: Io,
  flags: ListingFlags & { readonly only?: string },
): Promise<void> {
  const only = flags.only?.split(',').map((type) => oneOf(CREATED, type.trim(), '--only'))
  return withCluster(flags, io, async (cluster) => {
    let states: State[] = []
    for (const type of new Set(only ?? CREATED)) {
      // A cluster without schemas needs no --url.
      const hasRegistry = states.some(({ fields }) => fields[REGISTRY_SETTING] === 'true')
      if (type === 'schema' && only === undefined && !hasRegistry) continue
      states = states.concat(await DRIVERS[type].read(cluster, null))
    }
    const hasLinks = states.some(({ type }) => type === 'link')
    const copies = hasLinks ? (await readCopies(cluster.client)).acls : []
    const own = withoutMirrors(states, copies)
    const isListed = (only ?? CREATED).some((type) => /topic|schema|group|push/.test(type))
    if (isListed && (await isRestricted(cluster))) await io.err.write(PARTIAL)
    await printLines(io.err, own.flatMap(caveatsOf))
    const barred = own.some(isGrant) ? (await revocationsOf(cluster.client)).barred : []
    for (const subject of barred)
      await io.err.write(`warning: the export lacks the revocation of ${subject}\n`)
    const items = documentsOf(own, only ?? CREATED, copies)
    const list = { apiVersion: 'v1', kind: 'List', items }
    if (flags.json) return printLines(io.out, [JSON.stringify(list, null, 2)])
    // kubectl reads YAML 1.1, in which a bare `no` is a boolean.
    const texts = items.map((one) => stringify(one, { lineWidth: 0, compat: 'yaml-1.1' }))
    await io.out.write(texts.join('---\n'))
  })
}
