// Prints the status of a link, and the plan or result of a cutover.
import type { Io } from '../../../cli/io.ts'
import { megabytes, printFields, printRows, type Row } from '../../../cli/output.ts'
import type { Cutover, Lag, LinkStatus } from '../ports/links.ts'

/** A topic with more partitions shows its ends only in JSON. */
const ENDS_MAX = 8

const secondsText = (seconds: number | null): string | null =>
  seconds === null ? null : `${seconds.toFixed(1)} s`

const lagText = ({ lagRecords, lagSeconds }: Lag): string | null =>
  (lagRecords ?? lagSeconds) === null
    ? null
    : `${lagRecords ?? 'unknown'} records, ${secondsText(lagSeconds) ?? 'unknown age'}`

/** Prints a value as it came from the cluster. */
export const printJson = (io: Io, value: unknown): Promise<void> =>
  io.out.write(`${JSON.stringify(value, null, 2)}\n`)

/** A replaced source stops every topic, and is named once. */
const troubled = (link: LinkStatus): Pick<LinkStatus, 'name' | 'problem'>[] => [
  link,
  ...link.topics.filter(({ problem }) => problem?.kind !== link.problem?.kind),
]

/** Describes each problem with its remedy. */
const problemsOf = (status: LinkStatus): string[] =>
  troubled(status).flatMap(({ name, problem }) =>
    problem ? `problem: ${name}: ${problem.cause}\n  remedy: ${problem.remedy}` : [],
  )

/** Describes all that has stopped, waits or is left out. */
export const remarksOf = (status: LinkStatus): string[] => [
  ...problemsOf(status),
  ...status.notes
    .filter((note) => !status.cutover?.warnings.includes(note))
    .map((note) => `note: ${note}`),
]

/** What no link copies. The target must get it before its clients arrive. */
export const NEVER_FOLLOWS =
  "note: Users, roles, quotas, quorums, Iceberg tables and the intake's receipts are each " +
  "cluster's own"

/** The row of a link in a listing. */
export const linkRow = (status: LinkStatus): Row => ({
  name: status.name,
  state: status.state,
  from: status.options.from,
  topics: status.topics.length,
  groups: status.groups,
  lag: lagText(status),
  problems: problemsOf(status).length,
})

/** Prints lines after an empty one. */
export async function printParagraph(io: Io, lines: readonly string[]): Promise<void> {
  if (lines.length > 0) await io.out.write(`\n${lines.join('\n')}\n`)
}

/** Prints a link with its topics and problems. */
export async function printLink(io: Io, status: LinkStatus): Promise<void> {
  const { name, state, options, source, cutover } = status
  const { from, startMs, bytesPerSecond } = options
  const definition = {
    source: `${from.join(',')} (${source.kind}, cluster ${source.clusterId})`,
    topics: options.topics.join(','),
    groups: `${options.groups.join(',') || 'none'} (${status.groups} following)`,
    shared: options.sharedTables.join(','),
    follows: (['acls', 'schemas', 'deletions'] as const).filter((one) => options[one]).join(','),
    start: startMs && new Date(startMs).toISOString(),
    bandwidth: bytesPerSecond && `${megabytes(bytesPerSecond)}/s`,
    lag: lagText(status),
    'cut age': secondsText(status.cutAgeSeconds),
  }
  const known = Object.entries(definition).filter(([, value]) => from.length > 0 && Boolean(value))
  await printFields(io, { name, state, ...Object.fromEntries(known) }, false)
  await io.out.write('\n')
  const rows = status.topics.map((topic) => ({
    topic: topic.name,
    state: topic.state,
    partitions: topic.partitions,
    lag: lagText(topic),
  }))
  await printRows(io, rows, { json: false, empty: 'no topics' })
  if (cutover !== null) {
    await io.out.write('\n')
    await printCutover(io, cutover)
  }
  await printParagraph(io, remarksOf(status))
}

/** Prints where the clusters part, and which records move to other topics. */
export async function printCutover(io: Io, cutover: Cutover): Promise<void> {
  const { cutMs, topics, warnings } = cutover
  if (cutMs !== null) {
    const cut = new Date(cutMs).toISOString()
    await printFields(io, { cut, 'known lag': lagText(cutover) ?? 'unknown' }, false)
  }
  const rows = topics.map(({ name, ends, savedRecords, savedTo }) => ({
    topic: name,
    'shared up to': ends.length > ENDS_MAX ? `${ends.length} offsets; see --json` : ends,
    'saved records': savedRecords,
    'saved to': savedTo,
  }))
  await printRows(io, rows, { json: false, empty: 'no topic changes' })
  await printParagraph(
    io,
    warnings.map((warning) => `warning: ${warning}`),
  )
}
