// Gives up all or part of a closed log. A new generation in the ledger revokes the log's frames in
// the journal and the stop file, so that no later recovery applies them.
import { isDamage } from '../../base/errors.ts'
import { offset, type Offset } from '../../base/units.ts'
import { twinOf } from '../../flow/twin-file.ts'
import { QUARANTINE_FILE_NAME } from '../journal/frame-file.ts'
import { emptyEntry, type LedgerEntry } from '../ledger/ledger-format.ts'
import { loadLogStart, logStartPath } from '../partition/log-start.ts'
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
  const save = (): Promise<void> => ledger.save()
  await host.retry(change.change?.kind === 'reset' ? () => host.makingRoom(save) : save)
}

/** Removes a log. If its files are set aside, the replica must be marked as incomplete first. */
export async function removeLog(
  host: LogHost,
  identity: PartitionIdentity,
  setsAside: boolean,
  syncedEnd: Offset = offset(0),
): Promise<void> {
  if (setsAside) await moveAside(host, [`${partitionDirectory(identity)}/`]).catch(ignoreTransient)
  const change = { kind: 'reset', logStart: offset(0), base: offset(0) } as const
  await revokeFrames(host, identity, { ...emptyEntry(identity), change, syncedEnd })
  await host.retry(() => finishFileChange(host, identity))
}

/**
 * Leaves only the segment files of a log. The next open scans those that are not sealed. It stops
 * at the first damage, unless the log `isSole`: then only the last segment may lose intact batches.
 */
export async function shortenLog(
  host: LogHost,
  identity: PartitionIdentity,
  isSole: boolean,
): Promise<void> {
  const entry = host.ledger.get(identity)
  // The offset gap of a sole log must begin beyond this end, also after a crash.
  let syncedEnd = isSole ? entry.syncedEnd : offset(0)
  if (entry.files === 'lost') return removeLog(host, identity, false, syncedEnd)
  const directory = partitionDirectory(identity)
  const names = await host.disk.list(directory)
  const paths = names
    .filter((name) => name.endsWith('.tail') || name === QUARANTINE_FILE_NAME)
    .map((name) => `${directory}/${name}`)
  if (isSole) {
    await loadLogStart(host.disk, directory, names).catch((error: unknown) => {
      if (!isDamage(error)) throw error
      paths.push(logStartPath(directory), twinOf(logStartPath(directory)))
    })
    const last = names
      .filter((name) => /^\d{20}\.seg$/.test(name))
      .sort()
      .at(-1)
    if (last !== undefined) syncedEnd = offset(Math.min(parseInt(last), syncedEnd))
  }
  await host.retry(() => moveAside(host, paths))
  await revokeFrames(host, identity, { files: 'none', syncedEnd })
}
