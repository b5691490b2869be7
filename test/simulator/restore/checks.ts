// The promises of a restore, as pure functions of what the clients saw and what the cluster holds.
// Each yields one sentence for each violation. A sentence starts with the violation's kind.
import type { Contents, Logs, Stored } from './contents.ts'
import { STAGES, latestKeyOf, type Layout, type Stage } from './layout.ts'
import { ACCOUNTS, type Commit, type Transfer } from './pipeline.ts'

type Problems = Generator<string, void>

/** The topics whose older records may be gone. */
export const COMPACTED = ['ledger', 'accounts']

const recordsOf = (logs: Logs, topic: string): readonly Stored[] => logs.get(topic) ?? []
const keysOf = (logs: Logs, topic: string): string[] => recordsOf(logs, topic).map(({ key }) => key)
const lineOf = ({ partition, offset, key, value }: Stored): string =>
  `${key}=${value?.slice(0, 40)} at ${partition}/${offset}`

/** The records that do not depend on how far compaction has come. */
function currentOf(logs: Logs, topic: string): readonly Stored[] {
  const records = recordsOf(logs, topic)
  if (!COMPACTED.includes(topic)) return records
  const latest = new Map(records.map((record) => [record.key, record]))
  return [...latest.values()].filter(({ value }) => value !== null)
}

const missing = (wanted: readonly string[], found: readonly string[]): string[] => {
  const present = new Set(found)
  return [...new Set(wanted)].filter((one) => !present.has(one))
}

/** Each stage has written an input once if its group has passed it, and otherwise not at all. */
export function* stageProblems({ logs, positions }: Contents, { plain }: Layout): Problems {
  for (const group of Object.keys(STAGES) as Stage[]) {
    const { input, output } = STAGES[group]
    const written = new Set<string>()
    for (const id of keysOf(logs, output)) {
      if (id.endsWith('aborted')) yield `Aborted record: ${output} shows ${id}`
      if (written.has(id)) yield `Repeated input: ${output} has ${id} twice`
      written.add(id)
    }
    for (const { partition, offset, key } of recordsOf(logs, input)) {
      const position = positions[group][partition] ?? 0
      const where = `${group} is at ${position}, and ${key} at ${input}/${partition}/${offset}`
      const isWritten = written.delete(key)
      if (offset < position && !isWritten) yield `Skipped input: ${where} is not in ${output}`
      if (offset >= position && isWritten) yield `Repeated input: ${where} is in ${output}`
    }
    // A plain topic loses its unarchived records, whether or not a stage has read them.
    if (plain.some((topic) => topic === input)) continue
    for (const id of written) yield `Output without input: ${output} has ${id}, and ${input} not`
  }
}

/** The ledger has the invoices, and its overwritten keys have their values of the same moment. */
export function* ledgerProblems({ logs }: Contents): Problems {
  const numberOf = (id: string): number => Number(id.split('-')[1])
  const ids = keysOf(logs, 'invoices').sort((a, b) => numberOf(a) - numberOf(b))
  const latest = new Map(ids.map((id) => [latestKeyOf(id), id]))
  const wanted = [...ids.map((id) => `${id}=${id}`), ...[...latest].map((pair) => pair.join('='))]
  const found = currentOf(logs, 'ledger').map(({ key, value }) => `${key}=${value}`)
  for (const one of missing(wanted, found)) yield `Torn transaction: the ledger lacks ${one}`
  for (const one of missing(found, wanted)) yield `Torn transaction: only the ledger has ${one}`
}

/** The balances are the sums of the transfers, and no transfer is also pending. */
export function* accountProblems({ accounts }: Contents): Problems {
  const sums = new Map<string, number>()
  for (const [key, value] of accounts) {
    if (!key.startsWith('transfer-')) continue
    const { from, to, amount } = value as Transfer
    sums.set(from, (sums.get(from) ?? 0) - amount).set(to, (sums.get(to) ?? 0) + amount)
    if (accounts.has(key.replace('transfer', 'pending'))) yield `Torn batch: ${key} is pending`
  }
  for (const name of ACCOUNTS) {
    const [balance, sum] = [Number(accounts.get(name) ?? 0), sums.get(name) ?? 0]
    if (balance !== sum) yield `Torn batch: ${name} has ${balance}, and transfers of ${sum}`
  }
}

/** The work that a pipeline has yet to do. */
export function* backlog(logs: Logs): Problems {
  for (const { input, output } of [
    ...Object.values(STAGES),
    { input: 'jobs', output: 'results' },
  ]) {
    for (const id of missing(keysOf(logs, input), keysOf(logs, output))) {
      yield `Skipped input: ${id} of ${input} is not in ${output}`
    }
  }
}

/** Each partition continues above all offsets that it has ever acknowledged. */
export function* offsetProblems(
  { ends }: Contents,
  highest: ReadonlyMap<string, number>,
): Problems {
  for (const [name, end] of ends) {
    const offset = highest.get(name) ?? -1
    if (end <= offset) yield `Repeated offset: ${name} ends at ${end}, and had reached ${offset}`
  }
}

/** The commits before the cut are restored. The commits that began after `untilMs` are not. */
export function* commitProblems(
  { logs }: Contents,
  commits: readonly Commit[],
  { cutMs, untilMs }: { readonly cutMs: number; readonly untilMs: number },
): Problems {
  const keys = new Map([...logs.keys()].map((topic) => [topic, new Set(keysOf(logs, topic))]))
  for (const { topic, key, startedMs, acknowledgedMs } of commits) {
    const isRestored = keys.get(topic)?.has(key) === true
    if (acknowledgedMs < cutMs && !isRestored) {
      yield `Lost commit: ${topic} lacks ${key} of ${cutMs - acknowledgedMs} ms before the cut`
    }
    if (startedMs > untilMs && isRestored) {
      yield `Late commit: ${topic} has ${key} of ${startedMs - untilMs} ms after the wanted time`
    }
  }
}

/** The archived records from before a restored time are back, or a warning has their offsets. */
export function* earlyProblems(
  found: Logs,
  archived: Logs,
  early: readonly Pick<Commit, 'topic' | 'key'>[],
  warnings: readonly string[],
): Problems {
  const untimed = warnings.find((text) => text.includes('Their timestamps do not tell')) ?? ''
  const ranges = [...untimed.matchAll(/(\S+) (\d+) to (\d+)/g)]
  for (const { topic, key } of early) {
    const record = recordsOf(archived, topic).find((one) => one.key === key)
    if (record === undefined || keysOf(found, topic).includes(key)) continue
    const { partition, offset } = record
    const isNamed = ranges.some(
      ([, name, from, to]) =>
        name === `${topic}-${partition}` && Number(from) <= offset && offset <= Number(to),
    )
    if (!isNamed) yield `Lost record: ${topic} lacks ${lineOf(record)} from before the wanted time`
  }
}

/** `found` has all records of `wanted`. `what` starts each sentence. */
export function* lacks(
  what: string,
  found: Logs,
  wanted: Logs,
  topics: Iterable<string>,
): Problems {
  for (const topic of topics) {
    const linesOf = (logs: Logs): string[] => currentOf(logs, topic).map(lineOf)
    for (const line of missing(linesOf(wanted), linesOf(found))) yield `${what} ${topic} ${line}`
  }
}

/** A gateway without brokers reads the same as the brokers. */
export function* bucketProblems(brokers: Logs, bucket: Logs): Problems {
  yield* lacks('Different bucket: it lacks', bucket, brokers, bucket.keys())
  yield* lacks('Different bucket: only it has', brokers, bucket, bucket.keys())
}
