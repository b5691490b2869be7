// Deliberate bugs in the Raft core. Each breaks one rule of the protocol, and
// test/raft/simulation.test.ts must catch all of them.
import type { Edit, Mutant } from './load.ts'

const edit = (name: string, find: string, replace: string): Edit => ({
  file: `src/raft/${name}`,
  find,
  replace,
})

/** The Raft mutants by name. */
export const RAFT_MUTANTS: Readonly<Record<string, Mutant>> = {
  // Counts vote messages instead of voters.
  'count-duplicate-votes': [
    edit('quorum.ts', 'export class Tally {', 'export class Tally { duplicates = 0;'),
    edit(
      'quorum.ts',
      'this.#ballots.set(id, ballot)',
      'this.#ballots.set(id, ballot); else if (ballot.granted) this.duplicates += 1',
    ),
    edit('quorum.ts', 'granted >= needed', 'granted + this.duplicates >= needed'),
  ],
  // Counts votes and acknowledgements from a voter whose disk was replaced.
  'count-lost-disk': [
    edit('quorum.ts', ' || ballot.disk !== voter.disk', ''),
    edit('leader.ts', ' || progress.disk !== voter.disk', ''),
  ],
  // Commits entries of earlier terms by counting replicas (figure 8 of the Raft paper).
  'commit-old-term': [edit('leader.ts', 'if (s.log.termAt(index) !== s.term) return false', '')],
  // Lets a new read join a round that has begun, as only a repeat may.
  'read-joins-round': [
    edit('leader.ts', 's.queuedReads.push(', ';(s.readRounds[0]?.reads ?? s.queuedReads).push('),
  ],
  // Accepts a heartbeat's commit index without checking that the logs match.
  'commit-unmatched': [
    edit(
      'follower.ts',
      'if (s.log.termAt(commit) === commitTerm) s.log.commitTo(commit)',
      's.log.commitTo(Math.min(commit, s.log.lastIndex))',
    ),
  ],
  // Uses quorums that are one voter short of a majority.
  'small-majority': [
    edit('quorum.ts', 'majority(members.voters.length)', 'majority(members.voters.length) - 1'),
    edit('quorum.ts', 'majority(voters.length) - 1', 'majority(voters.length) - 2'),
  ],
  // Votes for a candidate whose log is behind.
  'vote-for-stale-log': [edit('election.ts', 's.log.isUpToDate(end) && ', '')],
  // Does not persist the vote.
  'forget-vote': [
    edit('ready.ts', 'changed ? hardState : null', 'changed ? { ...hardState, vote: 0 } : null'),
  ],
  // Counts the leader's own entries before they are durable.
  'ack-before-durable': [
    edit('leader.ts', 'own = s.log.stable', 'own = s.log.lastIndex'),
    edit('leader.ts', 'return entry.index', 'maybeCommit(s); return entry.index'),
  ],
  // Keeps a follower's conflicting entries.
  'keep-conflicts': [
    edit('follower.ts', 'truncateEntries(s, from)', ''),
    edit('follower.ts', 'entry.index >= from', 'entry.index > s.log.lastIndex'),
  ],
  // Keeps leading without a reachable majority.
  'lead-while-cut-off': [edit('leader.ts', 'if (lostQuorum)', 'if (false)')],
  // Repeats the first entry of each batch of four or more committed entries.
  'apply-twice': [
    edit(
      'ready.ts',
      'return ready',
      'if (committed.length >= 4) committed.push(committed[0]); return ready',
    ),
  ],
  // Accepts a membership change while another is pending.
  'two-changes-at-once': [
    edit(
      'leader.ts',
      'next: Membership): boolean {',
      'next: Membership): boolean { return next.voters.length > 0;',
    ),
  ],
  // Serves reads without confirming leadership.
  'read-without-round': [edit('leader.ts', 'if (round.round > confirmed) return', '')],
}
