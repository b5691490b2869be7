// Chooses the voters of the metadata quorum, spread over hosts and racks. Five brokers in service
// have five voters, and three have three. A smaller cluster has one, because two voters tolerate no
// more failures than one and fail twice as often. A cluster keeps three if five would put a
// majority on one host or rack and three would not. The functions are pure. They plan single steps,
// since Raft changes one voter at a time.
import type { ClusterRules } from '../decision.ts'
import { hasLevel, HEALING_LEVEL } from './features.ts'
import type { ClusterImage } from '../image.ts'

/** The number of voters that survives one failure. */
export const VOTERS = 3

/** The number of voters that survives two failures. */
export const VOTERS_MAX = 5

/** The most voters that a cluster may have. An older controller would go back to three. */
export const votersAllowed = (image: ClusterImage, { votersMax }: ClusterRules): number =>
  hasLevel(image, HEALING_LEVEL) ? votersMax : VOTERS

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

type Domain = 'host' | 'rack'
const DOMAINS: readonly Domain[] = ['host', 'rack']

/** The number of seats in `chosen` that fail together with `seat`. */
const sharing = (seat: Seat, chosen: readonly Seat[], domain: Domain): number =>
  seat[domain] === null ? 0 : chosen.filter((other) => other[domain] === seat[domain]).length

/** Ranks a seat as the next of `count` voters. Each criterion outweighs all later ones. */
function merit(seat: Seat, chosen: readonly Seat[], count: number): number {
  const shared = DOMAINS.map((domain) => sharing(seat, chosen, domain))
  const criteria = [
    seat.standing === 'staying',
    ...shared.map((others) => 2 * (others + 1) < count),
    ...shared.map((others) => VOTERS_MAX - others),
    seat.isLeader,
    seat.isVoter && !seat.hasLostDisk,
    seat.isReady,
  ]
  return criteria.reduce<number>((sum, score) => (VOTERS_MAX + 1) * sum + Number(score), 0)
}

function best(seats: readonly Seat[], count: number): Seat[] {
  const pool = [...seats]
  const chosen: Seat[] = []
  while (chosen.length < count) {
    pool.sort((a, b) => merit(b, chosen, count) - merit(a, chosen, count) || a.id - b.id)
    chosen.push(...pool.splice(0, 1))
  }
  return chosen
}

const survivesLossOf = (domain: Domain, voters: readonly Seat[]): boolean =>
  voters.every((seat) => 2 * sharing(seat, voters, domain) < voters.length)

/** The voters that the steps of `nextVoterStep` lead to. `votersMax` is 3 or more. */
function wantedVoters(seats: readonly Seat[], votersMax: number): readonly Seat[] {
  const remaining = seats.filter((seat) => seat.standing !== 'removed')
  const pool = remaining.filter((seat) => seat.isVoter || seat.isReady)
  const voters = pool.filter((seat) => seat.isVoter)
  // Two voters wait for a third broker that is expected back.
  const expected = remaining.filter((seat) => seat.isVoter || seat.standing === 'staying')
  if (pool.length < VOTERS && voters.length === 2 && expected.length >= VOTERS) return voters
  if (pool.length < VOTERS) return best(pool, Math.min(1, pool.length))
  const three = best(pool, VOTERS)
  const staying = pool.filter((seat) => seat.standing === 'staying')
  if (Math.min(votersMax, staying.length) < VOTERS_MAX) return three
  const five = best(staying, VOTERS_MAX)
  const isWeaker = (domain: Domain): boolean =>
    survivesLossOf(domain, three) && !survivesLossOf(domain, five)
  return DOMAINS.some(isWeaker) ? three : five
}

/** The number of voters that the live brokers of `image` get once all have caught up. */
export function votersExpected(image: ClusterImage, votersMax: number): number {
  const state = { isVoter: false, isLeader: false, isReady: true, hasLostDisk: false }
  const seats = image.liveBrokers().map(({ id, host, rack, draining }): Seat => {
    return { id, host, rack, ...state, standing: draining ? 'leaving' : 'staying' }
  })
  return wantedVoters(seats, votersMax).length
}

const canVote = (seat: Seat): boolean => seat.isReady && !seat.hasLostDisk

const hasMajority = (voters: readonly Seat[]): boolean =>
  2 * voters.filter(canVote).length > voters.length

/** Returns the next step towards the wanted voters, or null. A step keeps a working majority. */
export function nextVoterStep(seats: readonly Seat[], votersMax: number): VoterStep | null {
  const voters = seats.filter((seat) => seat.isVoter)
  const wanted = wantedVoters(seats, votersMax)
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
