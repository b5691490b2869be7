// A table that sorts and pages, so that only one page reaches the DOM. Its order and page are in
// the URL, as `sort=-size` and `page=2`.
import type { ComponentChildren, JSX } from 'preact'
import { useEffect, useMemo } from 'preact/hooks'
import { setParams, useNumberParam, useParam } from '../app/router.ts'
import { Button } from './button.tsx'
import { formatNumber } from './format.ts'
import { Icon } from './icon.tsx'
import { pageRange, sorted, type SortValue } from './rows.ts'
import { Empty } from './states.tsx'

/** The default number of rows on a page. */
export const PAGE_SIZE = 50

/** A column of a table. */
export interface Column<T> {
  /** Its name in the URL. */
  readonly id: string
  /** Leave it empty for a column of buttons. */
  readonly label: string
  readonly cell: (row: T) => ComponentChildren
  /** Makes the column sortable. `true` suffices if the server sorts. */
  readonly sort?: ((row: T) => SortValue) | true
  /** Aligns right, and sorts the largest first. */
  readonly numeric?: boolean
  /** Hides the column on a phone. */
  readonly optional?: boolean
  /** Takes the spare width, and truncates its text to one line. */
  readonly grow?: boolean
}

/** The properties of a table. */
export interface TableProps<T> {
  readonly label: string
  readonly columns: readonly Column<T>[]
  readonly rows: readonly T[]
  readonly rowKey: (row: T) => string | number
  /** The default order: a column's id, with `-` before it for descending. */
  readonly sort?: string
  readonly pageSize?: number
  /** Set it if the server sorts and pages. `rows` is then the page that `useTableState` names. */
  readonly total?: number
  /** Prefixes the URL's parameters. A second table in one view needs it. */
  readonly prefix?: string
  /** Makes the first cell a link, and the whole row follow it. */
  readonly rowHref?: (row: T) => string
  readonly isSelected?: (row: T) => boolean
  /** On a phone, wraps each row instead of scrolling. Its cells must be clear without a heading. */
  readonly stacks?: boolean
  /** Replaces a table without rows. */
  readonly empty?: ComponentChildren
}

/** Returns a table's order and page from the URL. Pages count from 1. */
export function useTableState({ sort = '', prefix = '' } = {}): {
  by: string
  isDescending: boolean
  page: number
} {
  const [order] = useParam(`${prefix}sort`, sort)
  const [page] = useNumberParam(`${prefix}page`)
  return { by: order.replace(/^-/, ''), isDescending: order.startsWith('-'), page: page || 1 }
}

/** A table. */
export function Table<T>(props: TableProps<T>): JSX.Element {
  const { columns, rows, rowHref, sort = '', prefix = '', pageSize = PAGE_SIZE } = props
  const { by, isDescending, page: wanted } = useTableState({ sort, prefix })
  const isWhole = props.total === undefined
  const total = props.total ?? rows.length
  const ordered = useMemo(() => {
    const valueOf = columns.find(({ id }) => id === by)?.sort
    return isWhole && typeof valueOf === 'function' ? sorted(rows, valueOf, isDescending) : rows
  }, [rows, by, isDescending])
  const { page, from, to } = pageRange({ page: wanted, pageSize, total })
  const turnTo = (next: number) => () => setParams({ [`${prefix}page`]: next === 1 ? null : next })
  // A filter or a deletion can leave the URL past the last page.
  useEffect(() => {
    if (total > 0 && page !== wanted) turnTo(page)()
  }, [page, wanted, total])
  if (total === 0) return <>{props.empty ?? <Empty title="Nothing to show" />}</>

  const head = (column: Column<T>): JSX.Element => {
    const { id, label, numeric = false } = column
    const next = (id === by ? !isDescending : numeric) ? `-${id}` : id
    const order = { [`${prefix}sort`]: next === sort ? null : next, [`${prefix}page`]: null }
    const direction = isDescending ? 'descending' : 'ascending'
    return (
      <th scope="col" class={classOf(column)} aria-sort={id === by ? direction : undefined}>
        {column.sort ? (
          <button type="button" onClick={() => setParams(order)}>
            {label}
            {id === by && <Icon name={isDescending ? 'down' : 'up'} />}
          </button>
        ) : (
          label || <span class="unseen">Actions</span>
        )}
      </th>
    )
  }
  const line = (row: T): JSX.Element => (
    <tr
      key={props.rowKey(row)}
      class={rowHref && 'linked'}
      aria-current={props.isSelected?.(row) || undefined}
      onClick={rowHref && followRow}
    >
      {columns.map((column, index) => (
        <td class={classOf(column)}>
          {index === 0 && rowHref ? (
            <a href={rowHref(row)}>{column.cell(row)}</a>
          ) : (
            column.cell(row)
          )}
        </td>
      ))}
    </tr>
  )
  return (
    <div class={props.stacks ? 'table stacks' : 'table'}>
      <div class="table-scroll" tabIndex={0} role="group" aria-label={props.label}>
        <table aria-label={props.label}>
          <thead>
            <tr>{columns.map(head)}</tr>
          </thead>
          <tbody>{(isWhole ? ordered.slice(from, to) : rows).map(line)}</tbody>
        </table>
      </div>
      {total > pageSize && (
        <Pager
          onPrevious={page > 1 ? turnTo(page - 1) : undefined}
          onNext={to < total ? turnTo(page + 1) : undefined}
        >
          {formatNumber(from + 1)}–{formatNumber(to)} of {formatNumber(total)}
        </Pager>
      )}
    </div>
  )
}

/** Buttons for the previous and next page. Use it below a list that pages by cursor. */
export function Pager(props: {
  readonly onPrevious: (() => void) | undefined
  readonly onNext: (() => void) | undefined
  readonly children?: ComponentChildren
}): JSX.Element {
  const { onPrevious, onNext } = props
  return (
    <div class="pager">
      <span>{props.children}</span>
      <Button small icon="left" label="Previous page" disabled={!onPrevious} onClick={onPrevious} />
      <Button small icon="right" label="Next page" disabled={!onNext} onClick={onNext} />
    </div>
  )
}

const classOf = <T,>({ numeric, optional, grow, label }: Column<T>): string =>
  [(numeric || label === '') && 'numeric', optional && 'optional', grow && 'grow']
    .filter(Boolean)
    .join(' ')

/** Follows the row's link, unless the click hit a control or selected text. */
function followRow(event: MouseEvent): void {
  const target = event.target as Element
  if (target.closest('a, button, input, select, dialog') || getSelection()?.toString()) return
  target.closest('tr')?.querySelector('a')?.click()
}
