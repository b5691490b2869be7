// Decides the fate of each transaction, and finds the anomalies that span partitions.
//
//   committed   A commit was acknowledged, or its outcome is unknown and a client saw an effect.
//   aborted     No commit was requested, all were refused, or an abort was acknowledged.
//   undecided   The outcome of a commit is unknown, and no client saw an effect.
//
// One visible effect thus makes all others due. Kafka interleaves the records of transactions, so
// only cycles of write-read edges are anomalies.
import type { Anomaly } from './anomalies.ts'
import type { Operation, Transactional } from './history.ts'
import { countWhile, groupBy, isOk, ofKind, type OfKind } from './select.ts'

interface Transaction {
  readonly name: string
  readonly ends: OfKind<'end'>[]
  /** The read that first returned one of its records or offsets. */
  firstRead?: Operation
  /** The transactions that have read its records. */
  readonly readers: Set<Transaction>
}

/** The transactions of one history. */
export class Transactions {
  readonly #operations: readonly Operation[]
  readonly #byName = new Map<string, Transaction>()

  constructor(operations: readonly Operation[]) {
    this.#operations = operations.toSorted((a, b) => a.invokedAt - b.invokedAt)
    const writers = new Map<string, Transaction>()
    for (const { partition, value, transaction } of ofKind(operations, 'send'))
      if (transaction !== undefined) writers.set(`${partition} ${value}`, this.#named(transaction))
    for (const one of this.#operations) {
      if (one.kind === 'end') this.#named(one.transaction).ends.push(one)
      if (!isOk(one)) continue
      if (one.kind === 'stable-offset' && one.writer !== undefined)
        this.#see(this.#named(one.writer), one)
      if (one.kind !== 'poll' && one.kind !== 'final-read') continue
      for (const { value } of one.records ?? [])
        this.#see(writers.get(`${one.partition} ${value}`), one)
    }
  }

  /** Returns the operations. A send has failed or is unknown unless its transaction committed. */
  resolve(): Operation[] {
    return this.#operations.map((one) => {
      if (one.kind !== 'send' || one.transaction === undefined) return one
      const fate = fateOf(this.#named(one.transaction))
      if (fate === 'committed') return one
      return { ...one, outcome: fate === 'aborted' ? 'fail' : 'unknown' }
    })
  }

  /** Names the anomaly of a committed record that is missing. */
  lossOf({ transaction }: Transactional): Anomaly['kind'] {
    if (transaction === undefined) return 'lost'
    return this.#named(transaction).firstRead === undefined ? 'lost-transaction' : 'torn'
  }

  /** Yields the anomalies that the checks of single partitions cannot find. */
  *anomalies(): Generator<Anomaly> {
    const committed = [...this.#byName.values()].filter((one) => fateOf(one) === 'committed')
    const inits = groupBy(ofKind(this.#operations, 'init').filter(isOk), (one) => one.partition)
    for (const transaction of committed) yield* checkCommit(transaction, inits)
    yield* checkCycles(committed)
    const byPartition = groupBy(this.#operations, ({ partition }) => partition)
    const [calm] = ofKind(this.#operations, 'calm')
    for (const own of byPartition.values()) {
      const commits = groupBy(ofKind(own, 'commit'), ({ group }) => group)
      const reads = ofKind(own, 'stable-offset').filter(isOk)
      for (const [group, ofGroup] of groupBy(reads, (one) => one.group))
        yield* this.#checkOffsets(ofGroup, commits.get(group) ?? [])
      if (calm !== undefined) yield* checkBlocking(own, calm)
    }
  }

  *#checkOffsets(
    reads: readonly OfKind<'stable-offset'>[],
    commits: readonly OfKind<'commit'>[],
  ): Generator<Anomaly> {
    const byWriter = groupBy(commits, ({ transaction }) => transaction)
    const due = commits
      .filter(isOk)
      .map((commit) => ({ commit, at: knownAt(this.#named(commit.transaction ?? '')) }))
      .filter(({ at }) => at < Infinity)
      .sort((a, b) => b.at - a.at)
    let newest: OfKind<'commit'> | undefined
    for (const { partition, group, writer, offset = -1, invokedAt } of reads) {
      for (let next = due.at(-1); next !== undefined && next.at < invokedAt; next = due.at(-1)) {
        if (next.commit.invokedAt > (newest?.invokedAt ?? -Infinity)) newest = next.commit
        due.pop()
      }
      const detail = `${group} has ${offset} of ${writer ?? 'no transaction'}`
      const source = byWriter.get(writer)?.find((one) => one.offset === offset)
      if (source === undefined && offset !== -1) yield { kind: 'phantom-commit', partition, detail }
      else if (writer !== undefined && fateOf(this.#named(writer)) === 'aborted')
        yield { kind: 'aborted-offset', partition, detail }
      else if (newest !== undefined && (source?.completedAt ?? -Infinity) < newest.invokedAt)
        yield { kind: 'lost-offset', partition, detail: `${detail} after ${newest.transaction}` }
    }
  }

  #see(writer: Transaction | undefined, read: Operation): void {
    if (writer === undefined) return
    if (read.completedAt < (writer.firstRead?.completedAt ?? Infinity)) writer.firstRead = read
    if (read.kind === 'poll' && read.transaction !== undefined)
      writer.readers.add(this.#named(read.transaction))
  }

  #named(name: string): Transaction {
    const transaction = this.#byName.get(name) ?? { name, ends: [], readers: new Set() }
    this.#byName.set(name, transaction)
    return transaction
  }
}

function fateOf({ ends, firstRead }: Transaction): 'committed' | 'aborted' | 'undecided' {
  if (ends.some((end) => end.isCommit && isOk(end))) return 'committed'
  if (ends.some(isOk) || !ends.some(mayHaveCommitted)) return 'aborted'
  return firstRead === undefined ? 'undecided' : 'committed'
}

const mayHaveCommitted = ({ isCommit, outcome }: OfKind<'end'>): boolean =>
  isCommit && outcome !== 'fail'

/** When a client first knew that a transaction had committed, or Infinity. */
function knownAt(transaction: Transaction): number {
  if (fateOf(transaction) !== 'committed') return Infinity
  const { ends, firstRead } = transaction
  const acknowledgedAt = ends.filter(isOk).map(({ completedAt }) => completedAt)
  return Math.min(firstRead?.completedAt ?? Infinity, ...acknowledgedAt)
}

function* checkCommit(
  { name, ends, firstRead }: Transaction,
  inits: ReadonlyMap<string, readonly Operation[]>,
): Generator<Anomaly> {
  const request = ends.find(mayHaveCommitted)
  if (request === undefined) return
  const { partition, client, invokedAt } = request
  if (ends.some((end) => !end.isCommit && isOk(end)))
    yield { kind: 'torn', partition, detail: `${name} has both committed and aborted` }
  if (firstRead !== undefined && firstRead.completedAt < invokedAt) {
    const detail = `${firstRead.client} saw ${name}`
    yield { kind: 'premature-read', partition: firstRead.partition, detail }
  }
  const starts = inits.get(partition) ?? []
  const startedAt = starts.find((one) => one.client === client)?.completedAt ?? Infinity
  const successor = starts.find((one) => one.invokedAt > startedAt && one.completedAt < invokedAt)
  if (successor !== undefined)
    yield { kind: 'fenced-commit', partition, detail: `${name} after ${successor.client} started` }
}

/** Removes transactions that have read from none of the others. Only a cycle stops that (Kahn). */
function* checkCycles(committed: readonly Transaction[]): Generator<Anomaly> {
  const sources = new Map(committed.map((one) => [one, 0]))
  const add = (reader: Transaction, count: number): boolean => {
    const before = sources.get(reader)
    if (before !== undefined) sources.set(reader, before + count)
    return sources.get(reader) === 0
  }
  for (const { readers } of committed) for (const reader of readers) add(reader, 1)
  const free = committed.filter((one) => sources.get(one) === 0)
  for (const { readers } of free)
    for (const reader of readers) if (add(reader, -1)) free.push(reader)
  const left = committed.filter((one) => sources.get(one) !== 0).map(({ name }) => name)
  if (left.length > 0)
    yield { kind: 'cycle', partition: 'several partitions', detail: left.slice(0, 5).join(', ') }
}

/** A transaction that holds back an acknowledged record began before that acknowledgement. */
function* checkBlocking(own: readonly Operation[], calm: OfKind<'calm'>): Generator<Anomaly> {
  const sends = ofKind(own, 'send')
    .filter(isOk)
    .sort((a, b) => a.completedAt - b.completedAt)
  let highest = -1
  const highestUpTo = sends.map(({ offset = -1 }) => (highest = Math.max(highest, offset)))
  for (const { partition, client, invokedAt, stableEnd = Infinity } of ofKind(own, 'poll')) {
    const overdueAt = invokedAt - calm.blockedMsMax
    if (overdueAt < calm.invokedAt) continue
    const due = highestUpTo[countWhile(sends, ({ completedAt }) => completedAt < overdueAt) - 1]
    if (due !== undefined && stableEnd <= due)
      return yield { kind: 'blocked', partition, detail: `${client} waits at ${stableEnd}` }
  }
}
