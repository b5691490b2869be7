// A list that renders only the rows in view. It follows new records until the person scrolls up.
import type { ComponentChildren, JSX } from 'preact'
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { LogRecord } from '../../search/messages.ts'
import { cut, formatTime } from '../ui/index.ts'
import { textOf } from './bytes.ts'
import { idOf, type Rows } from './rows.ts'

/** The height of a row in records.css. */
const ROW_PX = 28
/** Rows beyond the visible ones, on both sides. */
const SPARE_ROWS = 6
const CELL_LENGTH = 400
const CELL_HEADERS = 20

interface ListProps {
  readonly rows: Rows
  /** Changes whenever the filter does. */
  readonly filter: string
  /** The text to highlight. */
  readonly term: string
  /** The id of the chosen record. */
  readonly chosen: string | undefined
  readonly onChoose: (id: string | null) => void
  /** Whether reaching the end starts to follow it. */
  readonly isLive: boolean
  readonly onMoved: () => void
  /** Shown in place of rows. */
  readonly children: ComponentChildren
}

/** The records, with their column titles. */
export function List(props: ListProps): JSX.Element {
  const { rows, chosen, term, onChoose } = props
  const { shown } = rows
  const index = chosen === undefined ? -1 : indexOf(shown, chosen)
  const { scroller, first, last, onScroll } = useWindow(props, index)
  const press = (event: KeyboardEvent): void => {
    const page = Math.max(1, Math.floor((scroller.current?.clientHeight ?? 0) / ROW_PX) - 1)
    const step = { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page }[event.key]
    const wanted = index < 0 ? rows.seen - 1 : index + (step ?? 0)
    const record = shown[Math.min(Math.max(wanted, 0), shown.length - 1)]
    if (step === undefined || record === undefined) return
    event.preventDefault()
    rows.isFollowing = false
    onChoose(idOf(record))
  }
  return (
    <div class="records-table">
      <div class="record record-titles" aria-hidden="true">
        {['Time', 'Part.', 'Offset', 'Key', 'Value', 'Headers'].map((title) => (
          <span>{title}</span>
        ))}
      </div>
      <div
        ref={scroller}
        class="records-list"
        tabIndex={0}
        role={shown.length === 0 ? 'group' : 'listbox'}
        aria-label="Records"
        aria-activedescendant={index >= first && index < last ? `record-${chosen}` : undefined}
        onScroll={onScroll}
        onKeyDown={press}
      >
        {shown.length === 0 && props.children}
        <div role="presentation" style={{ height: `${shown.length * ROW_PX}px` }}>
          {shown.slice(first, last).map((record, at) => (
            <div
              key={idOf(record)}
              id={`record-${idOf(record)}`}
              class="record"
              role="option"
              aria-selected={first + at === index}
              aria-posinset={first + at + 1}
              aria-setsize={shown.length}
              style={{ top: `${(first + at) * ROW_PX}px` }}
              onClick={() => onChoose(first + at === index ? null : idOf(record))}
            >
              <Cells record={record} term={term} />
            </div>
          ))}
        </div>
      </div>
    </div>
  )
}

/** Returns the index of the record with this id, or -1. */
export function indexOf(records: readonly LogRecord[], id: string): number {
  const [partition, offset] = id.split(':').map(Number)
  return records.findIndex((one) => one.offset === offset && one.partition === partition)
}

/** Decides the scroll position of each render, and with it the rows `[first, last)` in view. */
function useWindow({ rows, filter, chosen, isLive, onMoved }: ListProps, index: number) {
  const scroller = useRef<HTMLDivElement>(null)
  const [height, setHeight] = useState(0)
  const view = useMemo(() => ({ top: 0, evicted: 0, filter, height, chosen: '' }), [rows])
  const topMax = Math.max(0, rows.shown.length * ROW_PX - height)
  const chosenTop = index * ROW_PX
  view.top -= (rows.evicted - view.evicted) * ROW_PX
  if (filter !== view.filter && !rows.isFollowing) view.top = chosenTop - height / 2
  if (index >= 0 && height > 0 && (chosen !== view.chosen || height !== view.height)) {
    // The panel that opens below a narrow list takes room from it.
    if (chosenTop < topMax) rows.isFollowing = false
    view.top = Math.min(Math.max(view.top, chosenTop + ROW_PX - height), chosenTop)
    view.chosen = chosen ?? ''
  }
  if (topMax === 0 && isLive && index < 0) rows.isFollowing = true
  view.top = rows.isFollowing ? topMax : Math.min(Math.max(view.top, 0), topMax)
  Object.assign(view, { evicted: rows.evicted, filter, height })
  rows.seen = Math.min(rows.shown.length, Math.floor((view.top + height) / ROW_PX))
  useLayoutEffect(() => {
    const element = scroller.current as HTMLElement
    const observer = new ResizeObserver(() => setHeight(element.clientHeight))
    observer.observe(element)
    return () => observer.disconnect()
  }, [])
  // Only a position that the render has changed is applied. Any other would undo a scroll that
  // the browser has not reported yet.
  const applied = useRef(0)
  useLayoutEffect(() => {
    const element = scroller.current as HTMLElement
    if (view.top !== applied.current) element.scrollTop = applied.current = view.top
  })
  const onScroll = (): void => {
    // A scroll is reported with the next frame, when the list may be gone.
    if (scroller.current === null) return
    const { scrollTop, clientHeight, scrollHeight } = scroller.current
    if (Math.abs(scrollTop - view.top) < 1) return
    // A list that shrinks scrolls too, but stays at its end.
    const isAtEnd = scrollTop + clientHeight >= scrollHeight - 1
    rows.isFollowing = isAtEnd && (rows.isFollowing || isLive)
    view.top = applied.current = scrollTop
    onMoved()
  }
  const first = Math.max(0, Math.floor(view.top / ROW_PX) - SPARE_ROWS)
  return { scroller, first, last: rows.seen + SPARE_ROWS, onScroll }
}

function Cells({ record, term }: { record: LogRecord; term: string }): JSX.Element {
  return useMemo(() => {
    const { timestamp, partition, offset, key, value } = record
    const headers = record.headers
      .slice(0, CELL_HEADERS)
      .map(([name, one]) => `${cut(textOf(name))}=${cut(textOf(one))}`)
    const [day, time = 'no time'] =
      timestamp < 0 ? [] : formatTime(timestamp, { millis: true }).split(' ')
    return (
      <>
        <span>
          <span class="record-day">{day} </span>
          {time}
        </span>
        <span>{partition}</span>
        <span class="record-offset">{offset}</span>
        <span>{marked(textOf(key), term)}</span>
        <span>
          {value === null || value === '' ? (
            <i>{value === null ? 'null' : 'empty'}</i>
          ) : (
            marked(textOf(value), term)
          )}
        </span>
        <span>{marked(headers.join(' · '), term)}</span>
      </>
    )
  }, [record, term])
}

/** Returns one line of the text, which starts shortly before a late occurrence of `term`. */
function marked(text: string, term: string): ComponentChildren {
  const line = (part: string): string => cut(part, CELL_LENGTH).replaceAll(/[\r\n]+/g, ' ↵ ')
  const at = term === '' ? -1 : text.toLowerCase().indexOf(term.toLowerCase())
  if (at < 0) return line(text)
  const before = at > 30 ? `…${text.slice(at - 16, at)}` : text.slice(0, at)
  const end = at + term.length
  return [line(before), <mark>{line(text.slice(at, end))}</mark>, line(text.slice(end))]
}
