// Gives up all or part of a closed log. A new generation in the ledger revokes the log's frames in
// the journal and the stop file, so that no later recovery applies them.
import { offset } from '../../base/units.ts'
import { QUARANTINE_FILE_NAME } from '../journal/frame-file.ts'
import { emptyEntry, type LedgerEntry } from '../ledger/ledger-format.ts'
import { ignoreTransient } from '../store/free-space.ts'
import type { LogHost, PartitionIdentity } from '../store/log-host.ts'
import { partitionDirectory } from '../store/log-host.ts'
import { moveAside } from '../store/set-aside.ts'
import { finishFileChange } from '../truncation/file-change.ts'

async function revokeFrames(
  host: LogHost,
  identity: PartitionIdentity,
  change: Partial<LedgerEntry>,
): Promise<void> {
  const { ledger, stopFile } = host
  const last = Math.max(ledger.get(identity).generation, stopFile.generationOf(identity) ?? 0)
  ledger.update(identity, { ...change, validEnds: [], generation: last + 1 })
  stopFile.markOpened(identity)
  await host.retry(() => ledger.save())
}

/** Removes a log. If its files are set aside, the replica must be marked as incomplete first. */
export async function removeLog(
  host: LogHost,
  identity: PartitionIdentity,
  setsAside: boolean,
): Promise<void> {
  if (setsAside) await moveAside(host, [`${partitionDirectory(identity)}/`]).catch(ignoreTransient)
  const change = { kind: 'reset', logStart: offset(0), base: offset(0) } as const
  await revokeFrames(host, identity, { ...emptyEntry(identity), change })
  await host.retry(() => finishFileChange(host, identity))
}

/** Leaves only the segment files of a log. The next open scans those that are not sealed. */
export async function shortenLog(host: LogHost, identity: PartitionIdentity): Promise<void> {
  if (host.ledger.get(identity).files === 'lost') return removeLog(host, identity, false)
  const directory = partitionDirectory(identity)
  const paths = (await host.disk.list(directory))
    .filter((name) => name.endsWith('.tail') || name === QUARANTINE_FILE_NAME)
    .map((name) => `${directory}/${name}`)
  await host.retry(() => moveAside(host, paths))
  await revokeFrames(host, identity, { files: 'none', syncedEnd: offset(0) })
}
