// The records that gateways have stored for the brokers: what waits, and what a broker rejected.
import type { JSX } from 'preact'
import type { IntakeReport, IntakeTotals, Rejection } from '../../inventory/types.ts'
import { useApi } from '../app/hooks.ts'
import { href, useParam } from '../app/router.ts'
import { Ago, Copy, Empty, LinkButton, Loaded, Notice, Section, Stat, Stats } from '../ui/index.ts'
import { Table, Toolbar, cut, formatBytes, formatNumber, type Column } from '../ui/index.ts'
import { sumOf } from './inventory.ts'
import { useStoreChoice, type ViewProps } from './parts.tsx'

/** Brokers drain the intake every ten seconds by default. */
const EVERY_MS = 10_000
const LATE_MS = 60_000

const TOTALS: readonly Column<IntakeTotals>[] = [
  {
    id: 'topic',
    label: 'Topic',
    grow: true,
    cell: ({ topic }) => topic ?? <span class="quiet">Deleted topics</span>,
  },
  { id: 'objects', label: 'Objects', numeric: true, cell: (row) => formatNumber(row.objects) },
  { id: 'size', label: 'Size', numeric: true, cell: (row) => formatBytes(row.bytes) },
  { id: 'oldest', label: 'Oldest', numeric: true, cell: (row) => <Ago ms={row.oldestMs} /> },
  {
    id: 'newest',
    label: 'Newest',
    numeric: true,
    optional: true,
    cell: (row) => <Ago ms={row.newestMs} />,
  },
]

const REJECTIONS: readonly Column<Rejection>[] = [
  { id: 'time', label: 'Stored', cell: (row) => <Ago ms={row.madeMs} /> },
  { id: 'topic', label: 'Topic', optional: true, cell: (row) => cut(row.topic, 60) },
  {
    id: 'why',
    label: 'Reason',
    cell: ({ why }) => (
      <p class="sentence">{why ?? <span class="quiet">Unknown: its receipt is gone</span>}</p>
    ),
  },
  {
    id: 'requests',
    label: 'Requests',
    numeric: true,
    optional: true,
    cell: (row) => formatNumber(row.requests),
  },
  { id: 'key', label: '', cell: ({ key }) => <Copy text={key} label="Copy the object's key" /> },
]

/** The intake view. */
export function IntakeView({ stores }: ViewProps): JSX.Element {
  const [store, storeControl] = useStoreChoice(stores)
  const [topic] = useParam('topic')
  const query = { store: store.name, topic }
  const report = useApi<IntakeReport>('/v1/bucket/intake', { query, everyMs: EVERY_MS })
  const linkTo = (only: string | null): string =>
    href(['bucket', 'intake'], { store: store.name === 'main' ? null : store.name, topic: only })
  const table = (label: string, rows: readonly IntakeTotals[], empty: JSX.Element) => (
    <Table
      label={label}
      prefix={`${label.toLowerCase()}-`}
      columns={TOTALS}
      rows={rows}
      pageSize={10}
      rowKey={(row) => row.topic ?? ''}
      rowHref={(row) => linkTo(row.topic)}
      empty={empty}
    />
  )
  return (
    <>
      {(storeControl || topic) && (
        <Toolbar>
          {storeControl}
          {topic && (
            <LinkButton icon="close" href={linkTo(null)}>
              Only {cut(topic, 40)}
            </LinkButton>
          )}
        </Toolbar>
      )}
      <Loaded resource={report}>
        {(data) => (
          <>
            <Summary report={data} />
            <Section
              title="Waiting"
              description="Gateways store records here while no broker takes them."
            >
              {table('Waiting', data.waiting, <Empty icon="good" title="Nothing waits" />)}
            </Section>
            <Section
              title="Rejected"
              description="Brokers have rejected these permanently. The objects stay in the bucket."
            >
              {table('Rejected', data.rejected, <Empty icon="good" title="Nothing was rejected" />)}
              {data.rejections.length > 0 && (
                <Table
                  label="Newest rejections"
                  columns={REJECTIONS}
                  rows={data.rejections}
                  rowKey={({ key }) => key}
                />
              )}
            </Section>
          </>
        )}
      </Loaded>
    </>
  )
}

function Summary({ report }: { readonly report: IntakeReport }): JSX.Element {
  const { waiting, rejected, isCut } = report
  const oldestMs = waiting[0]?.oldestMs
  const isLate = oldestMs !== undefined && Date.now() - oldestMs > LATE_MS
  const stat = (label: string, rows: readonly IntakeTotals[], tone?: 'bad'): JSX.Element => (
    <Stat
      label={label}
      value={formatNumber(sumOf(rows, ({ objects }) => objects))}
      hint={formatBytes(sumOf(rows, ({ bytes }) => bytes))}
      tone={rows.length > 0 ? tone : undefined}
    />
  )
  return (
    <>
      {isLate && (
        <Notice tone="warn" title="Records have waited for over a minute">
          They are safe in the bucket. A broker appends them once their partitions have a leader.
        </Notice>
      )}
      {isCut && (
        <Notice tone="warn" title="The intake has more objects than one request counts">
          The figures are lower bounds, and topics may be missing. Choose a topic to count only it.
        </Notice>
      )}
      <Stats>
        {stat('Waiting objects', waiting)}
        <Stat label="Oldest waiting" value={<Ago ms={oldestMs} />} />
        {stat('Rejected objects', rejected, 'bad')}
      </Stats>
    </>
  )
}
