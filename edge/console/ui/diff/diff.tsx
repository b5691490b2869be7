// Shows the difference between two texts. Only the changes and their surroundings reach the DOM, a
// page at a time.
import type { JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { formatNumber, plural } from '../format.ts'
import { pageRange } from '../rows.ts'
import { Pager } from '../table.tsx'
import { diffLines, folded, type DiffRow } from './lines.ts'

const PAGE_ROWS = 300
const SIGNS = { same: ' ', removed: '−', added: '+' }

/** A unified diff. `label` says what is compared. */
export function Diff(props: {
  readonly label: string
  readonly before: string
  readonly after: string
}): JSX.Element {
  const { label, before, after } = props
  const rows = useMemo(() => folded(diffLines(before, after)), [before, after])
  const [wanted, setPage] = useState(1)
  const { page, from, to } = pageRange({ page: wanted, pageSize: PAGE_ROWS, total: rows.length })
  const count = (kind: DiffRow['kind']): string =>
    formatNumber(rows.filter((row) => row.kind === kind).length)
  return (
    <figure class="diff" aria-label={label}>
      <figcaption class="row">
        <b>{label}</b>
        {before === after ? (
          <span class="quiet">No difference</span>
        ) : (
          <>
            <span class="toned tone-good">+{count('added')}</span>
            <span class="toned tone-bad">−{count('removed')}</span>
          </>
        )}
      </figcaption>
      {before !== after && <div class="diff-lines mono">{rows.slice(from, to).map(lineOf)}</div>}
      {rows.length > PAGE_ROWS && (
        <Pager
          onPrevious={page > 1 ? () => setPage(page - 1) : undefined}
          onNext={to < rows.length ? () => setPage(page + 1) : undefined}
        >
          Page {formatNumber(page)} of {formatNumber(Math.ceil(rows.length / PAGE_ROWS))}
        </Pager>
      )}
    </figure>
  )
}

function lineOf(row: DiffRow): JSX.Element {
  if (row.kind === 'gap') return <p class="quiet small">{plural(row.count, 'unchanged line')}</p>
  const Text = ({ same: 'span', removed: 'del', added: 'ins' } as const)[row.kind]
  return (
    <div class={`diff-${row.kind}`}>
      <i>{row.before}</i>
      <i>{row.after}</i>
      <i>{SIGNS[row.kind]}</i>
      <Text>{row.text.replace('\n', '').replaceAll('\r', '␍')}</Text>
    </div>
  )
}
