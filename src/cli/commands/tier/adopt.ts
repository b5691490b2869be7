// The `tier adopt` command. The brokers do the work, because only they have the logs.
import { Command } from 'commander'
import { ErrorCode } from '../../../base/error-codes.ts'
import { ClusterAction } from '../../../wire/cluster-admin.ts'
import { requestAction } from '../../../manage/client/admin/cluster.ts'
import { CheckFailedError, type Io } from '../../io.ts'
import { printRows } from '../../output.ts'
import { withClient, withListing, type ListingFlags } from '../common.ts'

/** The `tier adopt` command. */
export function adoptCommand(io: Io): Command {
  return withListing(new Command('adopt'))
    .description('go on with a bucket that is ahead of the disks; exit 3 if their records conflict')
    .option('--dry-run', 'print the result, and change nothing')
    .action(async (flags: ListingFlags & { readonly dryRun?: true }) => {
      const action = flags.dryRun ? ClusterAction.PLAN_ADOPTION : ClusterAction.ADOPT
      const { outcomes } = await withClient(flags, io, (client) =>
        requestAction(client, { action }),
      )
      const rows = outcomes.map(({ code, message }) => ({
        conflict: code !== ErrorCode.NONE,
        result: message,
      }))
      await printRows(io, rows, {
        json: flags.json === true,
        empty: 'no bucket is ahead of the disks',
      })
      const conflicts = rows.filter(({ conflict }) => conflict).length
      if (conflicts > 0)
        throw new CheckFailedError(`${conflicts} conflict(s), so nothing was changed`)
    })
}
