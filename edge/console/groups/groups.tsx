// The Groups area of the console, and its list. The brokers filter and page it.
import type { JSX } from 'preact'
import {
  GROUP_TYPES,
  type GroupList,
  type GroupRow,
} from '../../../src/services/groups/ports/admin.ts'
import { POLL_MS, useApi, useDebounced } from '../app/hooks.ts'
import { href, setParams, usePlace, type AreaProps } from '../app/router.ts'
import { Button, Empty, LinkButton, Loaded, NotFound, Page, SearchField } from '../ui/index.ts'
import { Select, Table, Toolbar, cut, formatNumber, plural, type Column } from '../ui/index.ts'
import { GroupView } from './group.tsx'
import { Gaps, State, useWindow } from './parts.tsx'

const STATES = [
  ...['Stable', 'Empty', 'PreparingRebalance', 'CompletingRebalance'],
  ...['Assigning', 'Reconciling', 'NotReady'],
]

function topicsOf({ topics, topicCount }: GroupRow): string {
  const rest = topicCount - topics.length
  return (topics.join(', ') || '–') + (rest > 0 ? ` and ${formatNumber(rest)} more` : '')
}

const COLUMNS: readonly Column<GroupRow>[] = [
  { id: 'group', label: 'Group', grow: true, cell: ({ group }) => cut(group) || '(no name)' },
  { id: 'topics', label: 'Topics', optional: true, grow: true, cell: topicsOf },
  { id: 'type', label: 'Type', optional: true, cell: ({ type }) => type },
  { id: 'state', label: 'State', cell: ({ state }) => <State state={state} /> },
  {
    id: 'members',
    label: 'Members',
    numeric: true,
    optional: true,
    cell: ({ memberCount }) => formatNumber(memberCount),
  },
  { id: 'lag', label: 'Lag', numeric: true, cell: ({ lag }) => formatNumber(lag) },
]

/** The views below `#/groups`. */
export function GroupsArea({ path: [name, tab = ''] }: AreaProps): JSX.Element {
  if (name === undefined) return <Groups />
  if (!['', 'members', 'reset'].includes(tab)) return <NotFound />
  return <GroupView key={name} name={name} tab={tab} />
}

function Groups(): JSX.Element {
  const { q = '', type = '', state = '', topic = '' } = usePlace().query
  const query = { search: useDebounced(q), type, state, topic, ...useWindow() }
  const list = useApi<GroupList>('/v1/admin/groups', { query, everyMs: POLL_MS, keep: true })
  const filter = (name: string) => (value: string) => setParams({ [name]: value, page: null })
  const clear = <LinkButton href="#/groups">Clear the filters</LinkButton>
  const empty =
    q + type + state + topic === '' ? (
      <Empty icon="group" title="No groups to show">
        A group appears when a consumer joins it or commits an offset.
      </Empty>
    ) : (
      <Empty icon="search" title="No group matches" actions={clear} />
    )
  return (
    <Page title="Groups">
      <Toolbar end={list.data && <span class="quiet">{plural(list.data.total, 'group')}</span>}>
        <SearchField label="Filter groups" value={q} onChange={filter('q')} />
        <Select
          bare
          label="Type"
          value={type}
          options={[['', 'All types'], ...GROUP_TYPES]}
          onChange={filter('type')}
        />
        <Select
          bare
          label="State"
          value={state}
          options={[['', 'All states'], ...STATES]}
          onChange={filter('state')}
        />
        {topic !== '' && (
          <Button icon="close" title="Show all topics" onClick={() => filter('topic')('')}>
            Topic {cut(topic, 30)}
          </Button>
        )}
      </Toolbar>
      <Loaded resource={list}>
        {(data) => (
          <>
            <Gaps list={data} effect="Its groups are missing until another broker takes over." />
            <Table
              label="Groups"
              columns={COLUMNS}
              rows={data.groups}
              total={data.total}
              rowKey={({ group }) => group}
              rowHref={({ group }) => href(['groups', group])}
              empty={empty}
            />
          </>
        )}
      </Loaded>
    </Page>
  )
}
