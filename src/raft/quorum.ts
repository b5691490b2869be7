// Majority arithmetic for elections, commits and reads. Each voter counts once, and only with the
// disk id recorded in the membership. A duplicated message or a blank replacement disk therefore
// cannot complete a majority.
import { assert } from '../base/assert.ts'
import type { Membership, NodeId } from './membership.ts'
import { isVoter } from './membership.ts'

/** Voters needed for a majority of `count`. */
export const majority = (count: number): number => Math.floor(count / 2) + 1

/** The state of an election. */
export type Outcome = 'won' | 'lost' | 'pending'

interface Ballot {
  readonly disk: number
  readonly granted: boolean
}

/** The ballots of one election. */
export class Tally {
  readonly #ballots = new Map<NodeId, Ballot>()

  /** Records a ballot. Only a voter's first ballot counts. */
  record(id: NodeId, ballot: Ballot): void {
    assert(id > 0, 'Ballot has no voter id')
    if (!this.#ballots.has(id)) this.#ballots.set(id, ballot)
  }

  /** Evaluates the election among the voters of `members`. */
  outcome(members: Membership): Outcome {
    let granted = 0
    let rejected = 0
    for (const voter of members.voters) {
      const ballot = this.#ballots.get(voter.id)
      if (ballot === undefined || ballot.disk !== voter.disk) continue
      if (ballot.granted) granted += 1
      else rejected += 1
    }
    const needed = majority(members.voters.length)
    assert(granted + rejected <= members.voters.length, 'More ballots than voters')
    if (granted >= needed) return 'won'
    return members.voters.length - rejected < needed ? 'lost' : 'pending'
  }
}

/**
 * The largest value that a majority of voters has reached. `reached` returns a voter's value, or 0
 * if the voter does not count. Allocates nothing for a single voter.
 */
export function majorityValue(
  members: Membership,
  reached: (id: NodeId, disk: number) => number,
): number {
  const voters = members.voters
  const first = voters[0]
  if (first === undefined) return 0
  if (voters.length === 1) return reached(first.id, first.disk)
  const values = voters.map((voter) => reached(voter.id, voter.disk)).sort((a, b) => b - a)
  const value = values[majority(voters.length) - 1]
  assert(value !== undefined, 'A majority is larger than the voters')
  return value
}

/** Whether this node, with this disk, is the only voter. */
export const isSoleVoter = (members: Membership, id: NodeId, disk: number): boolean =>
  members.voters.length === 1 && isVoter(members, id, disk)
