// The membership of the quorum: voters, each bound to a disk id, and non-voting learners. It
// contains no network addresses.
//
// A change adds or removes at most one voter (dissertation 4.1), so any old majority overlaps any
// new majority. A membership takes effect when it is appended, even before it is committed. It is
// rolled back if its entry is truncated.
import { assert, must } from '../base/assert.ts'
import { FormatError } from '../base/errors.ts'
import { Reader } from '../base/reader.ts'
import { Writer } from '../base/writer.ts'

/** A positive integer that identifies a node. Brokers use their node id plus one. */
export type NodeId = number

/** A voter and the 32-bit id of the disk that stores its state (KIP-853's directory id). */
export interface Voter {
  readonly id: NodeId
  readonly disk: number
}

/** Voters and learners. The lists are disjoint and sorted by id. */
export interface Membership {
  readonly voters: readonly Voter[]
  readonly learners: readonly NodeId[]
}

/** The empty membership of a joining node that no leader has contacted yet. */
export const NO_MEMBERS: Membership = { voters: [], learners: [] }

/** Maximum number of voters and learners combined. */
export const MEMBERS_MAX = 1024

const FORMAT = 1

/** Builds a sorted membership. Asserts that ids are unique. */
export const membership = (
  voters: readonly Voter[],
  learners: readonly NodeId[] = [],
): Membership => {
  const all = [...voters.map((voter) => voter.id), ...learners]
  assert(new Set(all).size === all.length, 'A member appears twice')
  assert(all.length <= MEMBERS_MAX, 'Too many members')
  return {
    voters: [...voters].sort((a, b) => a.id - b.id),
    learners: [...learners].sort((a, b) => a - b),
  }
}

/** The voter of that id, or null. */
export const voterOf = (members: Membership, id: NodeId): Voter | null =>
  members.voters.find((voter) => voter.id === id) ?? null

/** Whether `id` is a voter with this disk id. */
export const isVoter = (members: Membership, id: NodeId, disk: number): boolean =>
  voterOf(members, id)?.disk === disk

/** True when `id` is a voter (with any disk) or a learner. */
export const isMember = (members: Membership, id: NodeId): boolean =>
  voterOf(members, id) !== null || members.learners.includes(id)

/**
 * Whether `next` may directly follow `current`. It may add or remove one voter and must keep at
 * least one. Changing a voter's disk is a removal plus an addition, so it takes two steps.
 */
export function isSingleStep(current: Membership, next: Membership): boolean {
  if (next.voters.length === 0) return false
  const added = next.voters.filter((voter) => !isVoter(current, voter.id, voter.disk)).length
  const removed = current.voters.filter((voter) => !isVoter(next, voter.id, voter.disk)).length
  return added + removed <= 1
}

/** Encodes a membership: format u8, two counts u16, voters (id i64, disk u32), learners i64. */
export function encodeMembership(members: Membership): Uint8Array {
  assert(members.voters.length + members.learners.length <= MEMBERS_MAX, 'Too many members')
  const out = new Writer(5 + members.voters.length * 12 + members.learners.length * 8)
  out.uint8(FORMAT)
  out.uint16(members.voters.length)
  out.uint16(members.learners.length)
  for (const voter of members.voters) {
    out.int64(voter.id)
    out.uint32(voter.disk)
  }
  for (const id of members.learners) out.int64(id)
  return out.copy()
}

/** Decodes a membership. Throws FormatError on malformed input. */
export function decodeMembership(bytes: Uint8Array): Membership {
  const input = new Reader(bytes)
  if (input.uint8() !== FORMAT) throw new FormatError('A membership has an unknown format')
  const voterCount = input.uint16()
  const learnerCount = input.uint16()
  if (voterCount + learnerCount > MEMBERS_MAX) throw new FormatError('A membership is too large')
  const voters: Voter[] = []
  const learners: NodeId[] = []
  const seen = new Set<NodeId>()
  const readId = (previous: NodeId): NodeId => {
    const id = input.int64()
    if (id <= previous || seen.has(id)) throw new FormatError('A membership is out of order')
    seen.add(id)
    return id
  }
  for (let i = 0; i < voterCount; i++) {
    const id = readId(voters.at(-1)?.id ?? 0)
    voters.push({ id, disk: input.uint32() })
  }
  for (let i = 0; i < learnerCount; i++) learners.push(readId(learners.at(-1) ?? 0))
  if (input.left !== 0) throw new FormatError('A membership has bytes after its end')
  return { voters, learners }
}

interface Step {
  readonly index: number
  readonly members: Membership
}

/** Tracks the memberships in a node's log so that truncation can roll them back. */
export class MembershipHistory {
  #steps: Step[]

  /** Starts with the snapshot's index and membership. */
  constructor(index: number, members: Membership) {
    this.#steps = [{ index, members }]
  }

  /** The effective membership, which is the last one in the log. */
  get latest(): Membership {
    return must(this.#steps.at(-1), 'A membership history is empty').members
  }

  /** The log index of `latest`. */
  get latestIndex(): number {
    return must(this.#steps.at(-1), 'A membership history is empty').index
  }

  /** The effective membership at `index`. The index must not precede the history. */
  at(index: number): Membership {
    const step = this.#steps.findLast((candidate) => candidate.index <= index)
    return must(step, 'Index precedes the membership history').members
  }

  /** Records the membership entry appended at `index`. */
  push(index: number, members: Membership): void {
    assert(index > this.latestIndex, 'A membership is appended before the latest one')
    this.#steps.push({ index, members })
  }

  /** Rolls back the memberships at and after `index`. */
  truncateFrom(index: number): void {
    while (this.#steps.length > 1 && this.latestIndex >= index) this.#steps.pop()
    assert(this.latestIndex < index, 'Cannot truncate below the snapshot')
  }

  /** Discards the memberships that were superseded at or before `index`. */
  compact(index: number): void {
    const at = this.#steps.findLastIndex((step) => step.index <= index)
    assert(at >= 0, 'Compaction index precedes the membership history')
    this.#steps = this.#steps.slice(at)
  }
}
