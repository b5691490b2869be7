// What the bucket holds: all topics, and the partitions of one.
import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { totalsOf, type ArchiveTotals } from '../../../src/tier/manifest/summary.ts'
import type { StoreInfo } from '../../inventory/types.ts'
import type { Resource } from '../app/hooks.ts'
import { useMay } from '../app/rights.ts'
import { href, useParam } from '../app/router.ts'
import { useSession } from '../app/session.ts'
import { Ago, Code, Empty, LinkButton, Loaded, Notice, Page, SearchField } from '../ui/index.ts'
import { PAGE_SIZE, Stat, Stats, Table, Toolbar, type Column } from '../ui/index.ts'
import { formatBytes, formatDollars, formatNumber, formatTime, plural } from '../ui/index.ts'
import { sumOf, topicsOf, type PartitionRow, type TopicRow } from './inventory.ts'
import { SecondaryState, Scanned, type ViewProps } from './parts.tsx'
import { useScan, type Scan } from './scan.ts'
import { alterLine } from './snippets.ts'

/** The archived topics. */
export function ArchiveView(props: ViewProps & { readonly pageSize?: number }): JSX.Element {
  const { scan, pageSize = PAGE_SIZE } = props
  const mayAll = useSession()?.isUnrestricted
  const [filter, setFilter] = useParam('q')
  const topics = useMemo(() => topicsOf(scan.partitions), [scan])
  const rows = useMemo(
    () => topics.filter(({ topic }) => topic.toLowerCase().includes(filter.toLowerCase())),
    [topics, filter],
  )
  const columns: Column<TopicRow>[] = [
    { id: 'topic', label: 'Topic', grow: true, cell: (row) => row.topic, sort: (row) => row.topic },
    {
      ...figure<TopicRow>('partitions', 'Partitions', (row) => row.partitions.length),
      optional: true,
    },
    ...sharedColumns<TopicRow>(scan, (row) => row.partitions),
  ]
  return (
    <Scanned scan={scan}>
      <Unreadable scan={scan} />
      {topics.length === 0 ? (
        <NotArchived
          title={mayAll ? 'Nothing is archived yet' : 'Nothing that you may read is archived'}
          topic="TOPIC"
        />
      ) : (
        <>
          <Totals scan={scan} count={plural(topics.length, 'topic')} />
          <Toolbar>
            <SearchField label="Filter topics" value={filter} onChange={setFilter} />
          </Toolbar>
          <Table
            label="Archived topics"
            columns={columns}
            rows={rows}
            sort="-size"
            pageSize={pageSize}
            rowKey={({ topic }) => topic}
            rowHref={({ topic }) => href(['bucket', 'topics', topic])}
            empty={<Empty icon="search" title="No archived topic matches the filter" />}
          />
        </>
      )}
    </Scanned>
  )
}

/** The archived partitions of a topic. */
export function TopicArchive(props: {
  readonly resource: Resource<StoreInfo[]>
  readonly topic: string
}): JSX.Element {
  const { resource, topic } = props
  const scan = useScan(resource.data ?? [], topic)
  const mayRead = useMay()('read', 'topic', topic)
  const columns: Column<PartitionRow>[] = [
    { ...figure('partition', 'Partition', (row: PartitionRow) => row.partition), numeric: false },
    {
      id: 'offsets',
      label: 'Offsets',
      grow: true,
      cell: ({ start, end }) =>
        start < end ? `${formatNumber(start)} – ${formatNumber(end - 1)}` : 'None left',
      sort: ({ end }) => end,
    },
    { ...figure('segments', 'Segments', (row: PartitionRow) => row.segments), optional: true },
    ...sharedColumns<PartitionRow>(scan, (row) => [row]),
  ]
  const actions = mayRead && scan.partitions.length > 0 && (
    <>
      <LinkButton icon="check" href={href(['bucket', 'verify'], { topic })}>
        Verify
      </LinkButton>
      <LinkButton icon="download" href={href(['bucket', 'export'], { topic })}>
        Export
      </LinkButton>
      <LinkButton kind="primary" href={href(['topics', topic, 'records'], { from: 'start' })}>
        Browse records
      </LinkButton>
    </>
  )
  const content = (): JSX.Element => (
    <Scanned scan={scan}>
      <Unreadable scan={scan} topic={topic} />
      {scan.partitions.length === 0 ? (
        <NotArchived title="Nothing of this topic is archived" topic={topic} />
      ) : (
        <>
          <Totals scan={scan} count={plural(scan.partitions.length, 'partition')} />
          <Table
            label="Archived partitions"
            columns={columns}
            rows={scan.partitions}
            sort="partition"
            rowKey={({ partition }) => partition}
          />
        </>
      )}
    </Scanned>
  )
  return (
    <Page title={topic} crumbs={[{ label: 'Bucket', href: href(['bucket']) }]} actions={actions}>
      <Loaded resource={resource}>{content}</Loaded>
    </Page>
  )
}

function figure<T>(
  id: string,
  label: string,
  sort: (row: T) => number,
  format = formatNumber,
): Column<T> {
  return { id, label, numeric: true, sort, cell: (row) => format(sort(row)) }
}

function sharedColumns<T extends TopicRow | PartitionRow>(
  { partitions }: Scan,
  rowsOf: (row: T) => readonly PartitionRow[],
): Column<T>[] {
  const whole = totalsOf(partitions)
  const mirrors: Column<T> = {
    id: 'mirrors',
    label: 'Secondary stores',
    optional: true,
    cell: (row) => <SecondaryState rows={rowsOf(row)} />,
  }
  return [
    { ...figure('records', 'Records', (row: T) => row.records), optional: true },
    figure('size', 'Size', (row) => row.objectBytes, formatBytes),
    {
      id: 'oldest',
      label: 'Time span',
      optional: true,
      sort: (row) => row.fromMs,
      cell: (row) => <Span part={row} whole={whole} />,
    },
    {
      ...figure('newest', 'Newest', (row: T) => row.toMs ?? 0),
      optional: true,
      cell: (row) => <Ago ms={row.toMs} />,
    },
    ...(partitions.some((row) => row.isMirror || row.lags.length > 0) ? [mirrors] : []),
    { ...figure('cost', 'Per month', (row: T) => row.dollars, formatDollars), optional: true },
  ]
}

/** Places the records' timestamps within those of the whole list. */
function Span({ part, whole }: Record<'part' | 'whole', ArchiveTotals>): JSX.Element | null {
  if (part.fromMs === null || part.toMs === null) return null
  const percent = (ms: number): string =>
    `${(100 * ms) / Math.max((whole.toMs ?? 0) - (whole.fromMs ?? 0), 1)}%`
  const text = `${formatTime(part.fromMs)} to ${formatTime(part.toMs)}`
  const left = percent(part.fromMs - (whole.fromMs ?? 0))
  return (
    <span class="time-span" role="img" aria-label={text} title={text}>
      <span style={{ left, width: percent(part.toMs - part.fromMs) }} />
    </span>
  )
}

function Totals({ scan, count }: { readonly scan: Scan; readonly count: string }): JSX.Element {
  const { objectBytes, records, segments, fromMs, toMs } = totalsOf(scan.partitions)
  const dollars = formatDollars(sumOf(scan.partitions, (row) => row.dollars))
  return (
    <Stats>
      <Stat label="Archived" value={formatBytes(objectBytes)} hint={count} />
      <Stat label="Records" value={formatNumber(records)} hint={plural(segments, 'segment')} />
      <Stat label="Oldest record" value={<Ago ms={fromMs} />} hint={formatTime(fromMs)} />
      <Stat label="Newest record" value={<Ago ms={toMs} />} hint={formatTime(toMs)} />
      <Stat
        label="Storage per month"
        value={dollars}
        hint={<a href={href(['bucket', 'cost'])}>At list prices</a>}
      />
    </Stats>
  )
}

function Unreadable(props: { readonly scan: Scan; readonly topic?: string }): JSX.Element {
  const { scan, topic } = props
  const notice = ({ store, findings }: Scan['listings'][number]): JSX.Element => (
    <Notice
      tone="bad"
      title={`${plural(findings.length, 'manifest')} in the store ${store.name} cannot be read`}
      actions={
        <LinkButton href={href(['bucket', 'verify'], { topic, store: store.name })}>
          Verify
        </LinkButton>
      }
    >
      The first is that of {findings[0]?.topic}, partition {findings[0]?.partition}. The figures
      here leave out such copies.
    </Notice>
  )
  return <>{scan.listings.filter(({ findings }) => findings.length > 0).map(notice)}</>
}

function NotArchived(props: { readonly title: string; readonly topic: string }): JSX.Element {
  return (
    <Empty icon="bucket" title={props.title}>
      <p>
        Brokers upload the segments of a topic with this setting, when they are full or ten minutes
        old by default. The records then stay readable without any broker.
      </p>
      <Code label="command" text={alterLine(props.topic, 'remote.storage.enable=true')} />
    </Empty>
  )
}
