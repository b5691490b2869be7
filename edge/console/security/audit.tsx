// Shows the audit log, the newest entries first. The URL names the page by its upper offset.
import type { JSX } from 'preact'
import { useRef } from 'preact/hooks'
import type { AuditEntry, AuditPage } from '../../../src/ports/admin/security.ts'
import { api } from '../app/api.ts'
import { useDebounced, useLoad } from '../app/hooks.ts'
import { href, setParams, useChoice, useNumberParam, useParam, usePlace } from '../app/router.ts'
import { queryText, type Query } from '../app/url.ts'
import { Badge, Button, Code, Dialog, Empty, Facts, PAGE_SIZE, Pager } from '../ui/index.ts'
import { SearchField, Segmented, Table, Toolbar, type Column } from '../ui/index.ts'
import { cut, formatNumber, formatTime } from '../ui/index.ts'
import { Filtered, PrincipalFilter, setFilters } from './list.tsx'

/** A rare match may take several requests. After these, the person decides whether to go on. */
const REQUESTS_MAX = 5
const FEATURE = { off: 'The audit log is off', settings: 'audit.log.enable=true' }
const OUTCOMES = [
  ['', 'All'],
  ['allowed', 'Allowed'],
  ['refused', 'Refused'],
] as const

async function search(query: Query, signal: AbortSignal): Promise<AuditPage> {
  const entries: AuditEntry[] = []
  for (let requests = 1, before = query['before']; ; requests++) {
    const rest = { ...query, before, limit: PAGE_SIZE - entries.length }
    const page = await api<AuditPage>('/v1/admin/audit', { query: rest, signal })
    entries.push(...page.entries)
    before = page.next
    if (before === null || entries.length === PAGE_SIZE || requests === REQUESTS_MAX)
      return { entries, next: before }
  }
}

const outcomeOf = ({ outcome, count }: AuditEntry): JSX.Element => (
  <>
    {outcome === 'refused' ? <Badge tone="bad">Refused</Badge> : <Badge>Allowed</Badge>}
    {count > 1 && <span class="quiet small"> ×{formatNumber(count)}</span>}
  </>
)

const COLUMNS: readonly Column<AuditEntry>[] = [
  { id: 'time', label: 'Time', cell: ({ timeMs }) => formatTime(timeMs) },
  { id: 'outcome', label: 'Outcome', cell: outcomeOf },
  { id: 'principal', label: 'Principal', cell: ({ principal }) => cut(principal, 28) },
  { id: 'action', label: 'Action', cell: ({ action }) => cut(action, 44) },
  {
    id: 'resource',
    label: 'Resource and detail',
    grow: true,
    cell: ({ resource, detail }) => (
      <>
        {cut(resource ?? '')} <span class="quiet">{cut(detail)}</span>
      </>
    ),
  },
]

/** The Audit log view. */
export function Audit(): JSX.Element {
  const place = usePlace()
  const [text] = useParam('search')
  const [principal] = useParam('principal')
  const [outcome] = useChoice('outcome', ['', 'allowed', 'refused'])
  const [before] = useNumberParam('before')
  const [opened] = useNumberParam('entry')
  const query = { search: useDebounced(text), principal, outcome, before }
  const resource = useLoad(queryText(query), (signal) => search(query, signal), { keep: true })
  /** The pages that led here. A shared URL has none, and goes back to the newest page. */
  const trail = useRef<(number | null)[]>([])
  const older = (next: number): void => {
    if (resource.isLoading) return
    trail.current = before === null ? [] : [...trail.current, before]
    setParams({ before: next })
  }
  const newer = (): void => setParams({ before: trail.current.pop() })
  const toolbar = (
    <Toolbar end={<Button icon="refresh" label="Refresh" onClick={resource.reload} />}>
      <SearchField
        label="Search the log"
        value={text}
        onChange={(value) => setFilters({ search: value })}
      />
      <Segmented
        label="Outcome"
        options={OUTCOMES}
        value={outcome}
        onChange={(value) => setFilters({ outcome: value })}
      />
      <PrincipalFilter />
    </Toolbar>
  )
  const page = ({ entries, next }: AuditPage): JSX.Element => {
    const entry = entries.find(({ offset }) => offset === opened)
    // The URL fixes the page, or new entries would push the opened one off it.
    const top = before ?? (entries[0]?.offset ?? 0) + 1
    const empty = (
      <Empty icon="search" title="No entries match">
        {next !== null &&
          'The search has not reached the oldest entry. The next page continues it.'}
      </Empty>
    )
    return (
      <>
        <Table
          label="Audit log"
          columns={COLUMNS}
          stacks
          rows={entries}
          rowKey={({ offset }) => offset}
          rowHref={({ offset }) => href(place.path, { ...place.query, before: top, entry: offset })}
          empty={empty}
        />
        <Pager
          onPrevious={before === null ? undefined : newer}
          onNext={next === null ? undefined : () => older(next)}
        >
          The newest come first. To check the hashes, run <code>stratalog audit verify</code>.
        </Pager>
        {entry && <EntryDialog entry={entry} />}
      </>
    )
  }
  return (
    <Filtered resource={resource} feature={FEATURE} toolbar={toolbar}>
      {page}
    </Filtered>
  )
}

function EntryDialog({ entry }: { readonly entry: AuditEntry }): JSX.Element {
  const client = [entry.host, entry.listener, entry.mechanism].filter(Boolean).join(' · ')
  return (
    <Dialog title={entry.action} onClose={() => setParams({ entry: null })}>
      <Facts
        facts={[
          ['Time', formatTime(entry.timeMs, { millis: true })],
          ['Outcome', outcomeOf(entry)],
          ['Principal', cut(entry.principal, 1000)],
          ['Client', cut(client) || null],
          ['Resource', entry.resource && cut(entry.resource, 1000)],
          ['Broker', entry.broker],
        ]}
      />
      {entry.detail !== '' && <Code wrap text={entry.detail} label="detail" />}
    </Dialog>
  )
}
