// Prepares the metadata log in a data directory before Raft runs on it. A new log either forms a
// quorum of one or has no members yet. Each new log gets a new disk id, so the quorum does not
// count its votes for those of a lost one.
import { must } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import { term } from '../../base/units.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Disk } from '../../ports/disk.ts'
import type { Membership, NodeId } from '../../raft/membership.ts'
import {
  NO_MEMBERS,
  decodeMembership,
  encodeMembership,
  membership,
} from '../../raft/membership.ts'
import type { Entry } from '../../raft/messages.ts'
import { NO_NODE } from '../../raft/messages.ts'
import type { RaftStorageOptions, Recovered } from './raft-storage.ts'
import { RaftStorage } from './raft-storage.ts'

/** The directory of the metadata log. */
export const RAFT_DIRECTORY = 'raft'
const LOG_FILE_BYTES = 4 * 1024 * 1024
/** A forced quorum skips the terms that the lost voters may have used. */
const FORCED_TERM_GAP = 1000

/** Converts a broker id. Raft counts nodes from 1, and brokers count from 0. */
export const raftIdOf = (brokerId: number): NodeId => brokerId + 1

/** The inverse of `raftIdOf`. `NO_NODE` becomes -1. */
export const brokerIdOf = (id: NodeId): number => id - 1

/** An open metadata log and its content. */
export interface StoredLog {
  readonly storage: RaftStorage
  readonly recovered: Recovered
}

/** Options of `openStoredLog`. */
export interface StoredLogOptions extends Omit<RaftStorageOptions, 'directory' | 'logFileBytes'> {
  readonly nodeId: number
  /** Whether a new log makes this broker the sole voter. */
  readonly isStandalone: boolean
}

/** Opens or creates the log. Throws `corrupt` or `refused` if the directory is unusable. */
export async function openStoredLog(given: StoredLogOptions): Promise<StoredLog> {
  const options = { ...given, directory: RAFT_DIRECTORY, logFileBytes: LOG_FILE_BYTES }
  const found = await RaftStorage.open(options)
  if (found !== null) {
    const owner = brokerIdOf(found.recovered.nodeId)
    if (owner !== given.nodeId && !given.isStandalone) {
      await found.storage.close()
      const reason = `it was copied from broker ${owner}`
      throw new OperatingError('corrupt', `Cannot recover ${RAFT_DIRECTORY}: ${reason}`)
    }
    const isUnused = lastIndexOf(found) === 0 && membersOf(found).voters.length === 0
    if (!isUnused || !given.isStandalone) return found
    // An earlier process tried in vain to join a cluster. Without its state the log is unformatted.
    await found.storage.close()
    await given.disk.remove(`${RAFT_DIRECTORY}/state`)
    await given.disk.syncDirectory(RAFT_DIRECTORY)
  }
  const self = { id: raftIdOf(given.nodeId), disk: randomUint32(given.crypto) }
  const members = given.isStandalone ? membership([self]) : NO_MEMBERS
  await RaftStorage.format(options, { nodeId: self.id, diskId: self.disk, members })
  return must(await RaftStorage.open(options), 'A formatted log can be opened')
}

/** Deletes a closed log. The caller must repeat this after a crash. */
export async function removeStoredLog(disk: Disk): Promise<void> {
  await disk.remove(RAFT_DIRECTORY)
  await disk.syncDirectory('')
}

/** The index of the last entry, or 0. */
export const lastIndexOf = ({ recovered }: StoredLog): number =>
  Math.max(recovered.snapshot.index, recovered.entries.at(-1)?.index ?? 0)

/** The latest membership in the log. */
export function membersOf({ recovered }: StoredLog): Membership {
  const entry = recovered.entries.findLast(({ kind }) => kind === 'membership')
  return entry === undefined ? recovered.snapshot.membership : decodeMembership(entry.data)
}

/** Supplies the membership before the first entry, if the log was created without one. */
export function withFirstMembers(log: StoredLog, members: Membership): StoredLog {
  const { snapshot } = log.recovered
  if (snapshot.membership.voters.length > 0) return log
  return { ...log, recovered: { ...log.recovered, snapshot: { ...snapshot, membership: members } } }
}

/** Makes this node the sole voter without a majority. Entries that it lacks are lost. */
export async function forceSoleVoter(log: StoredLog): Promise<StoredLog> {
  const { storage, recovered } = log
  const forcedTerm = term(recovered.hardState.term + FORCED_TERM_GAP)
  const hardState = { ...recovered.hardState, term: forcedTerm, vote: NO_NODE }
  const data = encodeMembership(membership([{ id: recovered.nodeId, disk: recovered.diskId }]))
  const entry: Entry = { index: lastIndexOf(log) + 1, term: forcedTerm, kind: 'membership', data }
  await storage.persist({ hardState, snapshot: null, entries: [entry] })
  return { storage, recovered: { ...recovered, hardState, entries: [...recovered.entries, entry] } }
}

/** 32 random bits, never 0. */
export function randomUint32(crypto: Pick<Crypto, 'randomBytes'>): number {
  const bytes = crypto.randomBytes(4)
  return new DataView(bytes.buffer, bytes.byteOffset, 4).getUint32(0) || 1
}
