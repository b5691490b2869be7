// The Tables area: the list of tables, and the frame of one table. A key is at `keys/KEY`, or at
// `hex/DIGITS` if it is not plain text.
import type { JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { url } from '../app/api.ts'
import { POLL_MS, useApi } from '../app/hooks.ts'
import { useMay } from '../app/rights.ts'
import { href, setParams, useParam, type AreaProps } from '../app/router.ts'
import { Badge, Button, Empty, LinkButton, Loaded, NotFound, Notice, Page } from '../ui/index.ts'
import { SearchField, Table, Tabs, Toolbar, formatDuration, formatPercent } from '../ui/index.ts'
import type { Column } from '../ui/index.ts'
import { bytesOf } from './bytes.ts'
import type { TableState } from './entries.ts'
import { KeyView, NewKey } from './key.tsx'
import { Browse, Find } from './lists.tsx'
import { CONFLICTS, Settings, TableDialog } from './settings.tsx'

type Listed = Omit<TableState, 'keys' | 'progress' | 'indexProgress'>

const TABS = { keys: Browse, query: Find, settings: Settings }

const figure = (
  id: 'partitions' | 'replicas' | 'ttlMs' | 'historyMs',
  label: string,
  format: (value: number) => string = String,
): Column<Listed> => {
  const cell = (table: Listed): string => (table[id] === 0 ? '–' : format(table[id]))
  return { id, label, cell, sort: (table) => table[id], numeric: true, optional: true }
}

const COLUMNS: readonly Column<Listed>[] = [
  { id: 'name', label: 'Name', grow: true, cell: ({ name }) => name, sort: ({ name }) => name },
  { id: 'conflicts', label: 'Concurrent writes', cell: (table) => CONFLICTS[table.conflicts][0] },
  {
    id: 'indexes',
    label: 'Indexes',
    numeric: true,
    optional: true,
    cell: ({ indexes }) => Object.keys(indexes).length || '–',
  },
  figure('ttlMs', 'Time to live', formatDuration),
  figure('historyMs', 'History', formatDuration),
  figure('partitions', 'Partitions'),
  figure('replicas', 'Replicas'),
]

/** The views below `#/tables`. */
export function TablesArea({ path: [name, ...rest] }: AreaProps): JSX.Element {
  return name === undefined ? <TableList /> : <OneTable key={name} name={name} path={rest} />
}

function TableList(): JSX.Element {
  const tables = useApi<Listed[]>('/v1/tables', { everyMs: POLL_MS })
  const [filter] = useParam('filter')
  const [isCreating, setCreating] = useState(false)
  const create = useMay()('create', 'topic') && (
    <Button kind="primary" icon="plus" onClick={() => setCreating(true)}>
      Create table
    </Button>
  )
  const list = (all: Listed[]): JSX.Element =>
    all.length === 0 ? (
      <Empty icon="table" title="No tables to show">
        A table is a compacted topic that you can read and write by key.
      </Empty>
    ) : (
      <>
        <Toolbar>
          <SearchField
            label="Filter tables"
            value={filter}
            onChange={(text) => setParams({ filter: text, page: null })}
          />
        </Toolbar>
        <Table
          label="Tables"
          columns={COLUMNS}
          rows={all.filter(({ name }) => name.toLowerCase().includes(filter.toLowerCase()))}
          rowKey={({ name }) => name}
          rowHref={({ name }) => href(['tables', name])}
          sort="name"
          empty={<Empty icon="search" title="No table matches the filter" />}
        />
      </>
    )
  return (
    <Page title="Tables" actions={create}>
      <Loaded resource={tables}>{list}</Loaded>
      {isCreating && <TableDialog onClose={() => setCreating(false)} />}
    </Page>
  )
}

function OneTable({ name, path }: AreaProps & { name: string }): JSX.Element {
  const [tab = 'keys', item] = path
  const state = useApi<TableState>(url`/v1/tables/${name}`, { everyMs: POLL_MS })
  const mayWrite = useMay()('write', 'topic', name)
  const key = useMemo(() => item && bytesOf(item, tab === 'hex' ? tab : 'text'), [tab, item])
  if (state.data && key) return <KeyView key={path.join()} table={state.data} keyBytes={key} />
  if (state.data && tab === 'new') return <NewKey table={state.data} />
  if (state.data && !Object.hasOwn(TABS, tab)) return <NotFound />
  const View = TABS[tab as keyof typeof TABS]
  const to = (...rest: string[]): string => href(['tables', name, ...rest])
  const add = state.data && mayWrite && (
    <LinkButton kind="primary" icon="plus" href={to('new')}>
      New key
    </LinkButton>
  )
  return (
    <Page
      title={name}
      crumbs={[{ label: 'Tables', href: href(['tables']) }]}
      badges={state.data && <Badge>{CONFLICTS[state.data.conflicts][0]}</Badge>}
      actions={add}
    >
      <Loaded resource={state} what="table">
        {(table) => (
          <>
            <Tabs
              current={tab}
              tabs={[
                { id: 'keys', label: 'Keys', href: to(), count: table.keys },
                { id: 'query', label: 'Query', href: to('query') },
                { id: 'settings', label: 'Settings', href: to('settings') },
              ]}
            />
            {table.problem !== undefined ? (
              <Notice tone="bad" title="This topic cannot become a table">
                {table.problem}
              </Notice>
            ) : (
              table.progress < 1 && (
                <Notice>The table is {formatPercent(table.progress)} built.</Notice>
              )
            )}
            <View table={table} />
          </>
        )}
      </Loaded>
    </Page>
  )
}
