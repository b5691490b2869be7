// The controls above the list. They only change the URL, and the view follows it.
import type { JSX } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { setParams } from '../app/router.ts'
import { Button, formatNumber, formatTime, SearchField, Select, TextField } from '../ui/index.ts'
import { MODES, startQuery, type Mode, type Selection, type Start } from './selection.ts'
import { PARTITIONS_MAX } from './tail.ts'

const HOUR_MS = 3_600_000
const STARTS = [
  ['start', 'From the beginning'],
  ['offset', 'From an offset'],
  ['time', 'From a time'],
] as const

const PLACEHOLDERS: Readonly<Record<Mode, string>> = {
  text: 'Filter or search',
  key: 'The whole key',
  header: 'name or name=value',
  hex: 'Bytes, like 00 ff',
  'key-hex': 'The whole key, like 00 ff',
}

const localTime = (ms: number): string => formatTime(ms).replace(' ', 'T')

/** Chooses the partition. Too many for a list are chosen by number. */
export function PartitionControl({ partition, partitions }: Selection): JSX.Element {
  const shared = {
    label: 'Partition',
    bare: true,
    value: String(partition ?? ''),
    onChange: (value: string) => setParams({ partition: value, record: null }),
  }
  if (partitions > PARTITIONS_MAX) {
    const placeholder = `Partition 0 to ${partitions - 1}`
    return <TextField {...shared} type="number" min={0} max={partitions - 1} {...{ placeholder }} />
  }
  const all = partitions === 1 ? '1 partition' : `All ${formatNumber(partitions)} partitions`
  const each = Array.from({ length: partitions }, (_, at) => [`${at}`, `Partition ${at}`] as const)
  return <Select {...shared} options={[['', all], ...each]} />
}

/** Chooses where reading starts. `onJump` follows every choice, even an unchanged one. */
export function StartControl(props: {
  readonly start: Start
  readonly isSearch: boolean
  readonly onJump: () => void
}): JSX.Element {
  const { start, onJump } = props
  const [kind, setKind] = useState(start.kind)
  const [text, setText] = useState('')
  const form = useRef<HTMLFormElement>(null)
  const at = 'at' in start ? start.at : null
  useLayoutEffect(() => {
    setKind(start.kind)
    setText(at === null ? '' : start.kind === 'time' ? localTime(at) : String(at))
  }, [start.kind, at])
  useLayoutEffect(() => {
    const isChosen = form.current?.contains(document.activeElement) === true
    if (isChosen) form.current?.querySelector('input')?.focus()
  }, [kind])
  const jump = (to: Start): void => {
    setParams({ ...startQuery(to), record: null })
    onJump()
  }
  const choose = (next: Start['kind']): void => {
    form.current?.querySelector('select')?.focus()
    setKind(next)
    setText(next === 'time' ? localTime(Date.now() - HOUR_MS) : '')
    if (next === 'end' || next === 'start') jump({ kind: next })
  }
  const submit = (event: Event): void => {
    event.preventDefault()
    if (kind === 'offset') jump({ kind, at: Number(text) })
    if (kind === 'time') jump({ kind, at: new Date(text).getTime() })
  }
  const usual = props.isSearch ? 'All records' : 'From the latest'
  const field = { bare: true, required: true, step: 1, value: text, onChange: setText }
  return (
    <form ref={form} class="row" onSubmit={submit}>
      <Select
        label="From"
        bare
        options={[['end', usual], ...STARTS]}
        value={kind}
        onChange={choose}
      />
      {kind === 'offset' && <TextField label="Offset" type="number" min={0} {...field} />}
      {kind === 'time' && <TextField label="Time, in your zone" type="datetime-local" {...field} />}
      {(kind === 'offset' || kind === 'time') && <Button type="submit">Go</Button>}
    </form>
  )
}

/** Typing filters the loaded records. Submitting searches the topic, and clearing ends that. */
export function SearchControl(props: {
  readonly text: string
  readonly mode: Mode
  readonly onSearch: () => void
}): JSX.Element {
  const { text, mode, onSearch } = props
  const submit = (event: Event): void => {
    event.preventDefault()
    setParams({ search: text, filter: null, record: null })
    if (text !== '') onSearch()
  }
  return (
    <form class="row records-search" role="search" onSubmit={submit}>
      <Select
        label="Search by"
        bare
        options={Object.entries(MODES).map(([name, [label]]) => [name, label] as const)}
        value={mode}
        onChange={(value) => setParams({ by: value === 'text' ? null : value })}
      />
      <SearchField
        label="Filter or search"
        placeholder={PLACEHOLDERS[mode]}
        value={text}
        onChange={(filter) => setParams(filter === '' ? { filter, search: null } : { filter })}
      />
      <Button type="submit">Search</Button>
    </form>
  )
}
