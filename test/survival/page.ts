// Renders the table as the generated part of docs/reference/survival.md.
import { LOSSES, lossesOf } from './losses.ts'
import { ON_PROCESSES } from './processes/events.ts'
import { newRows } from './services/all.ts'
import { SIMULATED } from './simulated/events.ts'
import type { Event } from './table.ts'

type Column = Omit<Event<never>, 'run'>

const COLUMNS: Readonly<Record<string, Column>> = { ...SIMULATED, ...ON_PROCESSES }

const table = (head: readonly string[], rows: readonly (readonly string[])[]): string =>
  [`| ${head.join(' | ')} |`, `${'|---'.repeat(head.length)}|`]
    .concat(rows.map((cells) => `| ${cells.join(' | ')} |`))
    .join('\n')

const linkTo = (title: string, text: string): string =>
  `[${text}](#${title.toLowerCase().replaceAll("'", '').replaceAll(' ', '-')})`

function section([name, { title, includes }]: readonly [string, Column]): string[] {
  const rows = LOSSES[name]?.map(({ lost, notice }) => [lost, notice])
  const other = COLUMNS[includes ?? '']?.title
  const lead =
    other && `This has the exceptions of ${linkTo(other, other.toLowerCase())}, and these:`
  return rows
    ? [`### ${title}`, ...(lead ? [lead] : []), table(['Lost', 'You are told'], rows)]
    : []
}

/** Returns the page from its marker on. */
export function survivalPage(): string {
  const columns = Object.entries(COLUMNS)
  const events = columns.map(([name, column]) => {
    const { length } = lossesOf(name, column)
    const verdict = length === 0 ? 'All' : linkTo(column.title, 'With exceptions')
    return [column.title, column.story, verdict]
  })
  const services = Array.from(newRows(), ([name, { keeps }]) => [name, keeps])
  const parts = [
    ...['## Events', table(['Event', 'What happens', 'Survives'], events)],
    ...['## Exceptions', ...columns.flatMap(section)],
    ...['## Services', table(['Service', 'What survives'], services)],
  ]
  return `${parts.join('\n\n')}\n`
}
