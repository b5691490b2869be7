// Chooses the voters of the metadata quorum. The goal is three voters on distinct hosts and racks.
// A smaller cluster has one, because two voters tolerate no more failures than one and fail twice
// as often. The function is pure and returns one step, since Raft changes one voter at a time.

/** The number of voters in a cluster of at least that many brokers. */
export const VOTERS = 3

/** The same from `stratalog.version` 3 on. */
export const VOTERS_HEALING = 5

/** The controller's view of a member. */
export interface Seat {
  readonly id: number
  readonly isVoter: boolean
  readonly isLeader: boolean
  /** It responds and has caught up. A broker that is not a voter must also be unfenced. */
  readonly isReady: boolean
  /** It is a voter whose vote no longer counts, because it has a new disk. */
  readonly hasLostDisk: boolean
  /** `leaving` is drained, or away for longer than the replacement delay. */
  readonly standing: 'staying' | 'leaving' | 'removed'
  readonly host: string | null
  readonly rack: string | null
}

/** One change. `transfer` makes `id` the leader, which then demotes the current one. */
export interface VoterStep {
  readonly action: 'promote' | 'demote' | 'transfer'
  readonly id: number
}

/** Ranks a seat as the next voter. Each criterion outweighs all later ones. */
function merit(seat: Seat, chosen: readonly Seat[]): number {
  const differs = (key: 'host' | 'rack'): boolean =>
    seat[key] === null || chosen.every((other) => other[key] !== seat[key])
  const criteria = [
    seat.standing === 'staying',
    differs('host'),
    differs('rack'),
    seat.isLeader,
    seat.isVoter && !seat.hasLostDisk,
  ]
  return criteria.reduce((sum, isMet) => 2 * sum + Number(isMet), 0)
}

function wantedVoters(seats: readonly Seat[]): readonly Seat[] {
  const remaining = seats.filter((seat) => seat.standing !== 'removed')
  const pool = remaining.filter((seat) => seat.isVoter || seat.isReady)
  const voters = pool.filter((seat) => seat.isVoter)
  // Two voters wait for a third broker that is expected back.
  const expected = remaining.filter((seat) => seat.isVoter || seat.standing === 'staying')
  if (pool.length < VOTERS && voters.length === 2 && expected.length >= VOTERS) return voters
  const count = pool.length >= VOTERS ? VOTERS : Math.min(1, pool.length)
  const chosen: Seat[] = []
  while (chosen.length < count) {
    pool.sort((a, b) => merit(b, chosen) - merit(a, chosen) || a.id - b.id)
    chosen.push(...pool.splice(0, 1))
  }
  return chosen
}

const canVote = (seat: Seat): boolean => seat.isReady && !seat.hasLostDisk

const hasMajority = (voters: readonly Seat[]): boolean =>
  2 * voters.filter(canVote).length > voters.length

/** Returns the next step towards the wanted voters, or null. A step keeps a working majority. */
export function nextVoterStep(seats: readonly Seat[]): VoterStep | null {
  const voters = seats.filter((seat) => seat.isVoter)
  const wanted = wantedVoters(seats)
  if (wanted.length === 0 || !hasMajority(voters)) return null
  const surplus = voters.filter(
    (seat) => !wanted.includes(seat) || (seat.hasLostDisk && seat.isReady),
  )
  // A dead voter leaves before its replacement joins. A working voter leaves afterwards.
  const dead = surplus.find((seat) => !canVote(seat))
  if (dead !== undefined) return { action: 'demote', id: dead.id }
  const missing = wanted.find((seat) => !seat.isVoter)
  if (missing !== undefined) return { action: 'promote', id: missing.id }
  const extra = surplus.find((seat) => hasMajority(voters.filter((other) => other !== seat)))
  if (extra === undefined) return null
  if (!extra.isLeader) return { action: 'demote', id: extra.id }
  const successor = wanted.find(canVote)
  return successor === undefined ? null : { action: 'transfer', id: successor.id }
}
