// The list of topics. The server filters, sorts and pages it.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { TOPIC_SORTS, type TopicSummary } from '../../../src/ports/admin/topics.ts'
import { POLL_MS, useDebounced, useLoad } from '../app/hooks.ts'
import { useMay } from '../app/rights.ts'
import { href, setParams, useParam } from '../app/router.ts'
import { Button, Empty, Loaded, Page, PAGE_SIZE, SearchField, Table } from '../ui/index.ts'
import { Toolbar, useTableState, type Column } from '../ui/index.ts'
import { formatByteRate, formatBytes, formatCompact, formatNumber, plural } from '../ui/index.ts'
import { retentionText } from './amounts.ts'
import { CreateDialog } from './dialogs.tsx'
import { Gaps, TopicBadges } from './notes.tsx'
import { loadTopics } from './source.ts'

const FIGURE = { numeric: true, optional: true, sort: true } as const

/** Idle topics are the majority, and their zeros should not draw the eye. */
const figure = (value: number | undefined, format: (value?: number) => string): JSX.Element => (
  <span class={value ? undefined : 'quiet'}>{format(value)}</span>
)

const PLAIN: readonly Column<TopicSummary>[] = [
  {
    id: 'name',
    label: 'Name',
    grow: true,
    sort: true,
    cell: (topic) => (
      <span class="topic-name">
        <span class="truncate" title={topic.name}>
          {topic.name}
        </span>
        <TopicBadges topic={topic} />
      </span>
    ),
  },
  {
    id: 'partitions',
    label: 'Partitions',
    ...FIGURE,
    cell: (topic) => formatNumber(topic.partitions),
  },
  { id: 'replicas', label: 'Replicas', numeric: true, optional: true, cell: (one) => one.replicas },
]

const FULL: readonly Column<TopicSummary>[] = [
  ...PLAIN,
  {
    id: 'records',
    label: 'Records',
    ...FIGURE,
    cell: ({ usage }) => figure(usage?.records, formatCompact),
  },
  {
    id: 'size',
    label: 'Size',
    ...FIGURE,
    optional: false,
    cell: ({ usage }) => figure(usage?.sizeBytes, formatBytes),
  },
  {
    id: 'produce',
    label: 'Produced',
    ...FIGURE,
    cell: ({ usage }) => figure(usage?.produceRate, formatByteRate),
  },
  {
    id: 'fetch',
    label: 'Consumed',
    ...FIGURE,
    cell: ({ usage }) => figure(usage?.fetchRate, formatByteRate),
  },
  {
    id: 'retention',
    label: 'Retention',
    optional: true,
    cell: ({ retention }) => (retention ? retentionText(retention) : '–'),
  },
]

/** The view at `#/topics`. */
export function TopicsList(): JSX.Element {
  const [typed] = useParam('filter')
  const filter = useDebounced(typed.trim().slice(0, 250), 150)
  const { by, isDescending: descending, page } = useTableState({ sort: 'name' })
  const sort = TOPIC_SORTS.find((one) => one === by) ?? 'name'
  const offset = Math.min((page - 1) * PAGE_SIZE, 2 ** 30)
  const query = { filter, sort, descending, offset, limit: PAGE_SIZE }
  const options = { everyMs: POLL_MS, keep: true }
  const list = useLoad(JSON.stringify(query), (signal) => loadTopics(query, signal), options)
  const [isCreating, setCreating] = useState(false)
  const limit = list.data?.limit
  const mayCreate = useMay()('create', 'topic') && (limit === null || limit === 'older-brokers')
  const create = mayCreate && (
    <Button kind="primary" icon="plus" onClick={() => setCreating(true)}>
      Create topic
    </Button>
  )
  const empty = filter ? (
    <Empty icon="search" title="No topic matches the filter" />
  ) : (
    <Empty icon="topic" title="No topics yet">
      Topics that you may see appear here once they exist.
    </Empty>
  )
  return (
    <Page title="Topics" actions={create}>
      <Toolbar end={list.data && <span class="quiet">{plural(list.data.total, 'topic')}</span>}>
        <SearchField
          label="Filter topics"
          value={typed}
          onChange={(text) => setParams({ filter: text, page: null })}
        />
      </Toolbar>
      <Loaded resource={list}>
        {({ topics, total, missing }) => (
          <>
            <Gaps limit={limit ?? null} missing={missing} />
            <Table
              label="Topics"
              columns={limit === null ? FULL : PLAIN}
              rows={topics}
              total={total}
              sort="name"
              rowKey={({ name }) => name}
              rowHref={({ name }) => href(['topics', name])}
              empty={empty}
            />
          </>
        )}
      </Loaded>
      {isCreating && <CreateDialog onClose={() => setCreating(false)} />}
    </Page>
  )
}
