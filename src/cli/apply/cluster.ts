// Opens the connections that `apply` and `export` use.
import type { Cluster } from '../../manage/apply/model.ts'
import { withClient, type ListingFlags } from '../commands/common.ts'
import { withRegistry } from '../http.ts'
import type { Io } from '../io.ts'
import { resolveTarget } from '../profile.ts'

/** Runs `work` against the cluster that the flags name. */
export async function withCluster(
  flags: ListingFlags,
  io: Io,
  work: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const target = await resolveTarget(flags)
  const http: Cluster['http'] = (requests) => withRegistry(flags, io, requests)
  const told = new Set<string>()
  const onDoubt = async (message: string): Promise<void> => {
    if (told.has(message)) return
    told.add(message)
    await io.err.write(`warning: ${message}\n`)
  }
  await withClient(target, io, (client) => work({ client, target, http, onDoubt }))
}
