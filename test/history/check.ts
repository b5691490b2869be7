// Finds anomalies in a history. transactions.ts first decides which transactions have committed.
// Each partition is then checked by itself in O(n log n). The checker knows nothing about brokers
// or the simulator.
import { ANOMALIES, type Anomaly } from './anomalies.ts'
import type { Operation, SeenRecord, Send } from './history.ts'
import { countWhile, groupBy, isOk, ofKind } from './select.ts'
import { Transactions } from './transactions.ts'

type Report = (kind: Anomaly['kind'], detail: string) => void

/** Returns all anomalies of `operations`, which may be in any order. */
export function checkHistory(operations: readonly Operation[]): Anomaly[] {
  const transactions = new Transactions(operations)
  const anomalies = [...transactions.anomalies()]
  for (const [partition, own] of groupBy(transactions.resolve(), (one) => one.partition)) {
    own.sort((a, b) => a.invokedAt - b.invokedAt)
    const report: Report = (kind, detail) => anomalies.push({ kind, partition, detail })
    const log = reconstructLog(own, report)
    checkLosses(own, log, transactions, report)
    checkTombstones(log, report)
    checkSends(log, report)
    checkPolls(own, log, report)
    checkWatermarks(own, log, report)
    checkCommits(own, report)
  }
  return anomalies
}

/** Formats an anomaly as one line. */
export const describeAnomaly = ({ kind, partition, detail }: Anomaly): string =>
  `${ANOMALIES[kind]}: ${kind} in ${partition}: ${detail}`

/** A record that some client saw. */
interface Entry extends SeenRecord {
  readonly send: Operation<Send>
  /** When a client first saw it. */
  seenAt: number
}

interface Log {
  /** Sorted by offset, without the records whose loss was declared. */
  readonly entries: readonly Entry[]
  /** The final read's offset of each value. */
  readonly final: ReadonlyMap<string, number> | null
  /** When the last loss was declared. */
  readonly lossAt: number
  /** Offsets that were seen before this time may have been reused. */
  readonly reuseAt: number
  /** Whether compaction may have removed the record. */
  isSuperseded(entry: Entry): boolean
}

function reconstructLog(operations: readonly Operation[], report: Report): Log {
  const sends = new Map<string, Operation<Send>>()
  for (const send of ofKind(operations, 'send')) sends.set(send.value, send)
  const losses = ofKind(operations, 'declared-loss')
  const lossAt = losses.at(-1)?.invokedAt ?? -Infinity
  const reuseAt = losses.findLast((loss) => loss.reusesOffsets)?.invokedAt ?? -Infinity
  const read = ofKind(operations, 'final-read').findLast(isOk)?.records
  const final = read === undefined ? null : new Map(read.map((one) => [one.value, one.offset]))
  const valueAt = new Map<number, string>()
  const entries = new Map<string, Entry>()
  const newestOfKey = new Map<string | undefined, number>()
  const place = ({ offset, value }: SeenRecord): void => {
    const other = valueAt.get(offset)
    if (other === undefined) valueAt.set(offset, value)
    else if (other !== value) report('inconsistent-offsets', `${other} and ${value} at ${offset}`)
  }
  const supersede = (key: string | undefined, offset: number): unknown =>
    newestOfKey.set(key, Math.max(offset, newestOfKey.get(key) ?? -1))
  const observe = ({ offset, value }: SeenRecord, { completedAt, kind }: Operation): void => {
    const send = sends.get(value)
    if (send === undefined) return report('phantom', `${value} at ${offset}`)
    if (send.outcome === 'fail') return report('aborted-read', `${value} at ${offset}`)
    supersede(send.key, offset)
    const isExcused =
      send.invokedAt < lossAt && kind !== 'final-read' && final?.get(value) !== offset
    if (isExcused && send.invokedAt < reuseAt) return
    place({ offset, value })
    if (isExcused) return
    const entry = entries.get(value)
    if (entry === undefined) entries.set(value, { offset, value, send, seenAt: completedAt })
    else if (entry.offset === offset) entry.seenAt = Math.min(entry.seenAt, completedAt)
    else report('duplicate', `${value} at ${entry.offset} and ${offset}`)
  }
  for (const { transaction, outcome, offset, value, key, isTombstone } of sends.values()) {
    if (transaction === undefined || outcome === 'ok' || offset === undefined) continue
    // A record keeps its offset without a commit. A tombstone may commit and expire unseen.
    place({ offset, value })
    if (outcome === 'unknown' && isTombstone === true) supersede(key, offset)
  }
  for (const one of operations.filter(isOk)) {
    if (one.kind === 'send' && one.offset !== undefined) {
      observe({ offset: one.offset, value: one.value }, one)
    } else if (one.kind === 'poll' || one.kind === 'final-read') {
      for (const record of one.records ?? []) observe(record, one)
    }
  }
  return {
    entries: [...entries.values()].sort((a, b) => a.offset - b.offset),
    final,
    lossAt,
    reuseAt,
    isSuperseded: ({ send: { key, isTombstone }, offset }) =>
      isTombstone === true || (key !== undefined && offset < (newestOfKey.get(key) ?? -1)),
  }
}

function checkLosses(
  operations: readonly Operation[],
  log: Log,
  transactions: Transactions,
  report: Report,
): void {
  const acknowledged = ofKind(operations, 'send').filter(isOk)
  if (log.final === null) {
    if (log.entries.length + acknowledged.length > 0) report('unread', 'no final read succeeded')
    return
  }
  const trims = ofKind(operations, 'trim').filter(({ outcome }) => outcome !== 'fail')
  const start = Math.max(0, ...trims.map(({ offset }) => offset))
  for (const entry of log.entries) {
    if (entry.offset < start || log.final.has(entry.value) || log.isSuperseded(entry)) continue
    report(transactions.lossOf(entry.send), `${entry.value} at ${entry.offset}`)
  }
  if (start > 0) return
  for (const send of acknowledged) {
    const { offset, key, value, invokedAt } = send
    const mustRemain = offset === undefined && key === undefined && invokedAt > log.lossAt
    if (mustRemain && !log.final.has(value)) report(transactions.lossOf(send), value)
  }
}

function checkTombstones({ entries, final }: Log, report: Report): void {
  if (final === null) return
  for (const own of groupBy(entries, ({ send }) => send.key).values()) {
    const newest = own.at(-1)
    const current = own.findLast(({ value }) => final.has(value))
    if (newest?.send.isTombstone !== true || current === undefined) continue
    if (current.send.isTombstone !== true)
      report('resurrected', `${nameOf(current)} has outlived the tombstone ${nameOf(newest)}`)
  }
}

function checkSends({ entries, reuseAt, lossAt }: Log, report: Report): void {
  const previousOf = new Map<string, Entry>()
  let lastSent: Entry | undefined
  for (const entry of entries) {
    const { send } = entry
    if (
      lastSent !== undefined &&
      entry.seenAt < lastSent.send.invokedAt &&
      entry.seenAt > reuseAt
    ) {
      report('real-time-order', `${nameOf(lastSent)} was sent after ${nameOf(entry)} was seen`)
    }
    if (lastSent === undefined || send.invokedAt > lastSent.send.invokedAt) lastSent = entry
    // An abandoned send may arrive at any time, and a lost one may be repeated late.
    if (!isOk(send) || send.invokedAt < lossAt) continue
    const previous = previousOf.get(send.client)
    if (previous !== undefined && previous.send.invokedAt > send.invokedAt) {
      report('non-monotonic-send', `${nameOf(previous)} was sent after ${nameOf(entry)}`)
    }
    previousOf.set(send.client, entry)
  }
}

function checkPolls(operations: readonly Operation[], log: Log, report: Report): void {
  const { entries } = log
  const positions = new Map<string, number | undefined>()
  for (const poll of operations) {
    if ((poll.kind !== 'poll' && poll.kind !== 'final-read') || !isOk(poll)) continue
    let position = poll.kind === 'poll' ? (poll.from ?? positions.get(poll.client)) : undefined
    for (const { offset } of poll.records ?? []) {
      const from = position ?? offset
      position = offset + 1
      if (offset < from) report('non-monotonic-poll', `${poll.client} got ${offset} at ${from}`)
      if (offset <= from || poll.kind === 'final-read' || poll.invokedAt < log.reuseAt) continue
      const indexOf = (end: number): number => countWhile(entries, (entry) => entry.offset < end)
      const between = entries.slice(indexOf(from), indexOf(offset))
      const missed = between.find((entry) => !log.isSuperseded(entry))
      if (missed !== undefined) report('skipped', `${poll.client} missed ${nameOf(missed)}`)
    }
    positions.set(poll.client, position)
  }
}

function checkWatermarks(operations: readonly Operation[], log: Log, report: Report): void {
  const reads = ofKind(operations, 'watermark').filter(
    (one) => isOk(one) && one.invokedAt > log.reuseAt,
  )
  if (reads.length === 0) return
  const seen = log.entries.filter(({ seenAt }) => seenAt > log.reuseAt)
  const shown = [
    ...reads.map(({ completedAt, offset = 0, epoch = Infinity }) => ({
      at: completedAt,
      offset,
      epoch,
    })),
    ...seen.map(({ seenAt, offset }) => ({ at: seenAt, offset: offset + 1, epoch: Infinity })),
  ].sort((a, b) => b.at - a.at)
  const highest = new Map<number, number>()
  for (const { invokedAt, offset = 0, epoch = Infinity, client } of reads) {
    for (let next = shown.at(-1); next !== undefined && next.at < invokedAt; next = shown.at(-1)) {
      highest.set(next.epoch, Math.max(next.offset, highest.get(next.epoch) ?? 0))
      shown.pop()
    }
    const higher = [...highest].find(([other, before]) => other <= epoch && before > offset)
    if (higher === undefined) continue
    report('watermark-regress', `${client} got ${offset} after ${higher[1]}`)
  }
}

function checkCommits(operations: readonly Operation[], report: Report): void {
  const possible = ofKind(operations, 'commit').filter(({ outcome }) => outcome !== 'fail')
  const reads = groupBy(ofKind(operations, 'committed').filter(isOk), ({ group }) => group)
  for (const [group, own] of reads) {
    const commits = possible.filter((commit) => commit.group === group)
    const byOffset = groupBy(commits, ({ offset }) => offset)
    const done = commits.filter(isOk).sort((a, b) => b.completedAt - a.completedAt)
    /** Commits that completed before this time have been overwritten. */
    let overwrittenAt = -Infinity
    for (const { offset = -1, invokedAt, completedAt, mayBeStale } of own) {
      while ((done.at(-1)?.completedAt ?? Infinity) < invokedAt) {
        overwrittenAt = Math.max(overwrittenAt, done.pop()?.invokedAt ?? -Infinity)
      }
      const sources = (byOffset.get(offset) ?? []).filter((one) => one.invokedAt <= completedAt)
      const isCurrent =
        overwrittenAt === -Infinity ||
        sources.some((one) => !isOk(one) || one.completedAt >= overwrittenAt)
      if (offset !== -1 && sources.length === 0) report('phantom-commit', `${group} has ${offset}`)
      else if (!isCurrent && mayBeStale !== true) report('lost-commit', `${group} has ${offset}`)
    }
  }
}

const nameOf = ({ value, offset }: SeenRecord): string => `${value} at ${offset}`
