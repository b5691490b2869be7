// Applies a truncation, a reset or a removal to a partition's files. The ledger records the change
// before it starts and clears it when it is durable, so startup can repeat an interrupted one.
// Every step therefore tolerates files that are already changed or missing.
import { FormatError, isDamage } from '../../base/errors.ts'
import { forEachConcurrent } from '../../flow/for-each.ts'
import { parentDirectory } from '../../flow/whole-file.ts'
import type { DiskFile } from '../../ports/disk.ts'
import type { FileChange } from '../ledger/ledger-format.ts'
import { SegmentTail } from '../segment/segment-tail.ts'
import { UNLIMITED_PRODUCERS } from '../state/producer-snapshot.ts'
import type { LogHost, PartitionIdentity } from '../store/log-host.ts'
import { offsetName, partitionDirectory } from '../store/log-host.ts'

/** Maximum number of changes that startup repeats concurrently. */
const CONCURRENCY = 16

/** Completes the changes that the previous run left unfinished. Call before opening any log. */
export async function finishFileChanges(host: LogHost): Promise<void> {
  const unfinished = host.ledger.entries().filter(({ change }) => change !== null)
  await forEachConcurrent(unfinished, CONCURRENCY, (entry) => finishFileChange(host, entry))
}

/** Applies the change in a partition's ledger entry, then durably clears it. May be retried. */
export async function finishFileChange(host: LogHost, identity: PartitionIdentity): Promise<void> {
  const { change } = host.ledger.get(identity)
  if (change !== null) {
    if (change.kind === 'truncate') await truncateFiles(host, identity, change)
    else await resetFiles(host, identity, change)
    host.ledger.update(identity, { change: null })
  }
  if (!host.ledger.isSaved(identity)) await host.ledger.save()
}

async function resetFiles(
  host: LogHost,
  identity: PartitionIdentity,
  { logStart, base }: FileChange & { kind: 'reset' },
): Promise<void> {
  const directory = partitionDirectory(identity)
  await host.disk.remove(directory)
  host.directories.forget(directory)
  await host.directories.syncIfPresent(parentDirectory(directory))
  if (base > 0) await host.saveLogStart(identity, { log: logStart, local: base })
}

async function truncateFiles(
  host: LogHost,
  identity: PartitionIdentity,
  { segmentBase, position }: FileChange & { kind: 'truncate' },
): Promise<void> {
  const { disk, crypto, openFiles } = host
  const directory = partitionDirectory(identity)
  const edit = (name: string, change: (file: DiskFile) => Promise<unknown>): Promise<void> =>
    openFiles.withFile(
      () => disk.open(`${directory}/${name}`, { mode: 'write' }),
      (file) => change(file).then(() => file.sync()),
    )
  const truncateData = async (file: DiskFile): Promise<void> => {
    if ((await file.size()) > position) await file.truncate(position)
  }
  // Loading a sidecar drops its checkpoints beyond the position.
  const options = { crypto, baseOffset: segmentBase, producerLimits: UNLIMITED_PRODUCERS }
  const truncateSidecar = (file: DiskFile): Promise<unknown> =>
    SegmentTail.load(file, position, options).catch((error: unknown) => {
      if (error instanceof FormatError) return file.truncate(0)
      throw error
    })
  const stem = offsetName(segmentBase)
  for (const name of await disk.list(directory)) {
    if (name === `${stem}.seg`) {
      // An encrypted file with a damaged header does not open. None of its bytes are kept.
      await edit(name, truncateData).catch((error: unknown) => {
        if (position > 0 || !isDamage(error)) throw error
        return disk.remove(`${directory}/${name}`)
      })
    } else if (name === `${stem}.tail`) await edit(name, truncateSidecar)
    else if (/^\d{20}\.(seg|tail)$/.test(name) && name > stem) {
      await disk.remove(`${directory}/${name}`)
    }
  }
  await host.directories.syncIfPresent(directory)
}
