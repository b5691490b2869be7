// The lists of a table's entries: by a range of keys, and by a query of its indexes. They page by
// cursor. The URL holds the cursor of the current page, and memory holds the way back.
import type { ComponentChildren, JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { toBase64 } from '../../../src/base/base64.ts'
import type { Entry, Page } from '../../../src/services/tables/ports/tables.ts'
import { useDebounced, useLoad, type Resource } from '../app/hooks.ts'
import { href, setParams, useParam, usePlace } from '../app/router.ts'
import type { Query } from '../app/url.ts'
import { Ago, Badge, Button, Checkbox, Empty, LinkButton, Loaded, Notice } from '../ui/index.ts'
import { PAGE_SIZE, Pager, SearchField, Select, Table, TextField, Toolbar } from '../ui/index.ts'
import { cut, formatBytes, plural, type Column } from '../ui/index.ts'
import { bytesOf, keyText, previewOf } from './bytes.ts'
import { HEX_RULE } from './editor.tsx'
import type { TableState } from './entries.ts'
import { readPage } from './requests.ts'
import { whereOf } from './where.ts'

/** The most pages that "Previous page" retraces. It then returns to the first. */
const TRAIL_MAX = 200
const SIGNS = '= != < <= > >='
/** The cursor that led to each cursor. It outlives a visit to a key. */
const trail = new Map<string, string>()

/** Returns the link to a key. */
export function keyHref(table: string, key: Uint8Array): string {
  const { isHex, text } = keyText(key)
  return href(['tables', table, ...(isHex ? ['hex', text.replaceAll(' ', '')] : ['keys', text])])
}

/** The columns that show a version of a key. */
export const VERSION_COLUMNS: readonly Column<Entry>[] = [
  { id: 'value', label: 'Value', grow: true, cell: valueCell },
  {
    id: 'size',
    label: 'Size',
    numeric: true,
    optional: true,
    cell: ({ values }) => formatBytes(values.reduce((sum, { bytes }) => sum + bytes.length, 0)),
  },
  { id: 'written', label: 'Written', optional: true, cell: (row) => <Ago ms={row.timestampMs} /> },
  { id: 'expires', label: 'Expires', optional: true, cell: (row) => <Ago ms={row.expiresMs} /> },
]

function valueCell({ values }: Entry): ComponentChildren {
  const [value] = values
  if (value === undefined) return <Badge>Deleted</Badge>
  if (values.length > 1) return <Badge tone="warn">{plural(values.length, 'sibling')}</Badge>
  return <span class="mono quiet">{previewOf(value)}</span>
}

function keyCell({ key }: Entry): JSX.Element {
  const { isHex, text } = keyText(key)
  return (
    <span class="mono entry-key" title={cut(text)}>
      {isHex && <Badge>hex</Badge>} {cut(text, 80)}
    </span>
  )
}

/** The buttons below a page. They change the parameter `cursor`. */
export function CursorPager({ page }: { readonly page: Page }): JSX.Element | null {
  const [cursor] = useParam('cursor')
  if (cursor === '' && page.cursor === null) return null
  const next = (): void => {
    if (page.cursor === null || page.cursor === cursor) return
    if (trail.size >= TRAIL_MAX) trail.delete(trail.keys().next().value ?? '')
    trail.set(page.cursor, cursor)
    setParams({ cursor: page.cursor, revision: null })
  }
  const back = (): void => setParams({ cursor: trail.get(cursor), revision: null })
  return (
    <Pager onPrevious={cursor ? back : undefined} onNext={page.cursor ? next : undefined}>
      {plural(page.entries.length, 'entry', 'entries')} on this page
    </Pager>
  )
}

function Entries(props: { table: string; page: Resource<Page>; empty: JSX.Element }): JSX.Element {
  const [cursor] = useParam('cursor')
  const more = <Empty title="Nothing on this page">The search continues on the next one.</Empty>
  const end = <Empty title="No more keys" />
  return (
    <Loaded resource={props.page}>
      {(page) => (
        <>
          <Table
            label="Entries"
            columns={[{ id: 'key', label: 'Key', cell: keyCell }, ...VERSION_COLUMNS]}
            rows={page.entries}
            rowKey={({ key }) => toBase64(key)}
            rowHref={({ key }) => keyHref(props.table, key)}
            empty={page.cursor ? more : cursor ? end : props.empty}
          />
          <CursorPager page={page} />
        </>
      )}
    </Loaded>
  )
}

/** Binds a control to a parameter. A change returns to the first page. */
function useFilters(): (name: string) => { value: string; onChange: (value: string) => void } {
  const { query } = usePlace()
  return (name) => ({
    value: query[name] ?? '',
    onChange: (value) => setParams({ [name]: value, cursor: null }),
  })
}

const flag = ({ value, onChange }: ReturnType<ReturnType<typeof useFilters>>) => ({
  value: value === 'true',
  onChange: (isSet: boolean) => onChange(isSet ? 'true' : ''),
})

/** The entries in the order of their keys. */
export function Browse({ table }: { readonly table: TableState }): JSX.Element {
  const filter = useFilters()
  const form = flag(filter('hex')).value ? 'hex' : 'text'
  const bounds = ['prefix', 'from', 'to'].map((name) => bytesOf(filter(name).value, form))
  const [prefix, from, to] = bounds.map((bytes) => bytes && toBase64(bytes))
  const paging = { descending: flag(filter('descending')).value, cursor: filter('cursor').value }
  const query = { prefix, from, to, ...paging, encoding: 'base64url', limit: PAGE_SIZE }
  const isValid = !bounds.includes(null)
  const wanted = useDebounced(isValid ? JSON.stringify(query) : null, 120)
  const page = useLoad(
    wanted,
    (signal) => readPage(table.name, 'keys', { query: JSON.parse(wanted ?? '') as Query, signal }),
    { keep: true },
  )
  const empty =
    prefix || from || to ? (
      <Empty icon="search" title="No key is in this range" />
    ) : (
      <Empty icon="table" title="The table has no keys" />
    )
  return (
    <>
      <Toolbar end={<Button icon="refresh" label="Refresh" onClick={page.reload} />}>
        <SearchField label="Key prefix" {...filter('prefix')} />
        <div class="key-range">
          <TextField label="From key" bare placeholder="From key" {...filter('from')} />
          <TextField label="Before key" bare placeholder="Before key" {...filter('to')} />
        </div>
        <Checkbox label="In hex" {...flag(filter('hex'))} />
        <Checkbox label="Descending" {...flag(filter('descending'))} />
      </Toolbar>
      {isValid ? (
        <Entries table={table.name} page={page} empty={empty} />
      ) : (
        <Notice>{HEX_RULE}</Notice>
      )}
    </>
  )
}

/** The entries that match a query. */
export function Find({ table }: { readonly table: TableState }): JSX.Element {
  const filter = useFilters()
  const names = Object.keys(table.indexes)
  const asked = filter('where')
  const [typed, setTyped] = useState(asked.value)
  useEffect(() => setTyped(asked.value), [asked.value])
  const where = names.length > 0 ? whereOf(asked.value) : null
  const rest = JSON.stringify({
    orderBy: filter('order').value || undefined,
    descending: flag(filter('descending')).value,
    cursor: filter('cursor').value || null,
    limit: PAGE_SIZE,
  })
  const body = where && `{"where":${where},${rest.slice(1)}`
  const headers = { 'content-type': 'application/json' }
  const page = useLoad(
    body,
    (signal) =>
      readPage(table.name, 'query', { method: 'POST', body: body ?? '', headers, signal }),
    { keep: true },
  )
  if (names.length === 0) {
    const settings = (
      <LinkButton href={href(['tables', table.name, 'settings'])}>Settings</LinkButton>
    )
    return (
      <Empty icon="search" title="The table has no indexes" actions={settings}>
        An index finds keys by a field of their JSON values.
      </Empty>
    )
  }
  const submit = (event: Event): void => {
    event.preventDefault()
    asked.onChange(typed)
    page.reload()
  }
  const example = `${names[0]} = "some text"`
  return (
    <>
      <form class="stack" onSubmit={submit}>
        <TextField
          label="Query"
          mono
          placeholder={example}
          hint={
            <>
              Compare <code>{cut(names.join(', '))}</code> with <code>{SIGNS}</code>, or{' '}
              <code>^=</code> for a prefix. Join conditions with <code>and</code>. The API's JSON
              works too.
            </>
          }
          error={where === null && typed === asked.value ? `Write a query like ${example}.` : null}
          value={typed}
          onChange={setTyped}
        />
        <Toolbar>
          <Button type="submit" icon="search" busy={page.isLoading}>
            Find
          </Button>
          <Select
            label="Order"
            bare
            options={[
              ['', 'Order by key'],
              ...names.map((name) => [name, `Order by ${name}`] as const),
            ]}
            {...filter('order')}
          />
          <Checkbox label="Descending" {...flag(filter('descending'))} />
        </Toolbar>
      </form>
      {where !== null && (
        <Entries
          table={table.name}
          page={page}
          empty={<Empty icon="search" title="No key matches" />}
        />
      )}
    </>
  )
}
