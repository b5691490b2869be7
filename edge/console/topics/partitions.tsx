// A topic's figures and its partitions. Each partition has a bar from its first to its last offset.
// The upper layer is in the bucket and the lower one on disk. A tick marks each group's position.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type * as types from '../../../src/ports/admin/topics.ts'
import { POLL_MS, useLoad } from '../app/hooks.ts'
import { href, setParams, useParam } from '../app/router.ts'
import { Badge, Loaded, PAGE_SIZE, Select, Stat, Stats, Table, Toolbar } from '../ui/index.ts'
import { LinkButton, TextField, useTableState, type Column } from '../ui/index.ts'
import { cut, formatByteRate, formatBytes, formatCompact, formatNumber } from '../ui/index.ts'
import { retentionText } from './amounts.ts'
import { Gaps } from './notes.tsx'
import { loadPartitions, type Topic } from './source.ts'

/** Without the admin routes each partition takes a request, which may go to the bucket. */
const SLOW_POLL_MS = 30_000

interface Mark {
  readonly group: string
  readonly offset: number
  readonly isChosen: boolean
}

interface Row extends types.PartitionStatus {
  readonly marks: readonly Mark[]
}

/** The view at `#/topics/{topic}/partitions`. */
export function PartitionsView({ topic }: { readonly topic: Topic }): JSX.Element {
  const { page } = useTableState()
  const paging = { offset: Math.min((page - 1) * PAGE_SIZE, 2 ** 30), limit: PAGE_SIZE }
  const list = useLoad(
    [topic.id, topic.limit, topic.partitions, page].join(),
    (signal) => loadPartitions(topic, paging, signal),
    { everyMs: topic.limit === null ? POLL_MS : SLOW_POLL_MS, keep: true },
  )
  return (
    <>
      <Gaps limit={topic.limit} missing={list.data?.missing ?? []} />
      {topic.limit === null && <Figures topic={topic} />}
      <Loaded resource={list}>{(data) => <Partitions topic={topic} list={data} />}</Loaded>
    </>
  )
}

function Figures({ topic: { usage, retention, replicas } }: { topic: Topic }): JSX.Element {
  return (
    <Stats>
      <Stat label="Records" value={formatCompact(usage?.records)} />
      <Stat
        label="Size"
        value={formatBytes(usage?.sizeBytes)}
        hint={usage?.bucketBytes ? `${formatBytes(usage.bucketBytes)} in the bucket` : undefined}
      />
      <Stat label="Produced" value={formatByteRate(usage?.produceRate)} hint="5-minute average" />
      <Stat label="Consumed" value={formatByteRate(usage?.fetchRate)} hint="5-minute average" />
      <Stat label="Replicas" value={replicas} />
      <Stat label="Retention" value={retention ? retentionText(retention) : '–'} />
    </Stats>
  )
}

function Partitions({ topic, list }: { topic: Topic; list: types.PartitionList }): JSX.Element {
  const names = list.groups.map(({ group }) => group)
  const [wanted, choose] = useParam('group')
  const chosen = wanted || names[0]
  const rows = list.partitions.map((partition, at) => ({
    ...partition,
    marks: list.groups.flatMap(({ group, offsets }) => {
      const offset = offsets[at] ?? null
      return offset === null ? [] : { group, offset, isChosen: group === chosen }
    }),
  }))
  const isPlaced = rows.some(({ replicas }) => replicas.length > 0)
  return (
    <>
      <Toolbar end={<Legend chosen={chosen} hasOthers={names.some((name) => name !== chosen)} />}>
        {list.total > PAGE_SIZE && <Jump />}
        {chosen !== undefined && (
          <>
            <Select
              label="Group"
              bare
              value={chosen}
              options={[...new Set([...names, chosen])].map((name) => [name, cut(name, 40)])}
              onChange={choose}
            />
            <LinkButton kind="quiet" icon="group" href={href(['groups', chosen])}>
              Open group
            </LinkButton>
            <LinkButton kind="quiet" href={href(['groups'], { topic: topic.name })}>
              All groups
            </LinkButton>
          </>
        )}
        {list.hasMoreGroups && (
          <span class="quiet">The first {names.length} groups are shown.</span>
        )}
      </Toolbar>
      <Table
        label="Partitions"
        columns={[...NUMBER, ...(isPlaced ? PLACEMENT : []), ...OFFSETS, ...(chosen ? LAG : [])]}
        rows={rows}
        total={list.total}
        rowKey={({ partition }) => partition}
        {...(topic.may.read && {
          rowHref: ({ partition }: Row) => href(['topics', topic.name, 'records'], { partition }),
        })}
      />
    </>
  )
}

/** Turns to the page of a partition. */
function Jump(): JSX.Element {
  const [text, setText] = useState('')
  const jump = (typed: string): void => {
    setText(typed)
    if (/^\d{1,9}$/.test(typed)) setParams({ page: Math.floor(Number(typed) / PAGE_SIZE) + 1 })
  }
  const label = 'Go to partition'
  return <TextField bare label={label} placeholder={label} value={text} onChange={jump} />
}

function Legend(props: { chosen: string | undefined; hasOthers: boolean }): JSX.Element {
  return (
    <p class="strata-legend">
      <span class="in-bucket">In the bucket</span>
      <span class="on-disk">On disk</span>
      {props.chosen !== undefined && <span class="tick chosen">{cut(props.chosen, 24)}</span>}
      {props.hasOthers && <span class="tick">Other groups</span>}
    </p>
  )
}

const NUMBER: readonly Column<Row>[] = [
  { id: 'partition', label: 'Partition', cell: ({ partition }) => partition },
]

const PLACEMENT: readonly Column<Row>[] = [
  { id: 'replicas', label: 'Brokers', optional: true, cell: (row) => <Replicas row={row} /> },
]

const OFFSETS: readonly Column<Row>[] = [
  {
    id: 'start',
    label: 'Start',
    numeric: true,
    optional: true,
    cell: ({ offsets }) => <span class="quiet">{formatNumber(offsets?.start)}</span>,
  },
  { id: 'offsets', label: 'Offsets', grow: true, cell: (row) => <Strata row={row} /> },
  { id: 'end', label: 'End', numeric: true, cell: ({ offsets }) => formatNumber(offsets?.end) },
]

const positionOf = ({ marks }: Row): number => marks.find((mark) => mark.isChosen)?.offset ?? NaN

const LAG: readonly Column<Row>[] = [
  {
    id: 'position',
    label: 'Committed',
    numeric: true,
    optional: true,
    cell: (row) => formatNumber(positionOf(row)),
  },
  {
    id: 'lag',
    label: 'Lag',
    numeric: true,
    optional: true,
    cell: (row) => formatNumber(Math.max(0, (row.offsets?.end ?? NaN) - positionOf(row))),
  },
]

function Replicas({ row: { replicas, leader, isr } }: { row: Row }): JSX.Element {
  return (
    <span class="replicas">
      {replicas.map((id) => {
        if (id === leader) return <Badge tone="good">{id} leads</Badge>
        return isr.includes(id) ? <Badge>{id}</Badge> : <Badge tone="warn">{id} out</Badge>
      })}
    </span>
  )
}

function Strata({ row: { offsets, marks, leader, replicas } }: { row: Row }): JSX.Element {
  if (offsets === null) {
    const isOffline = leader === null && replicas.length > 0
    return <Badge tone={isOffline ? 'bad' : 'warn'}>{isOffline ? 'No leader' : 'No answer'}</Badge>
  }
  const { start, diskStart, bucketEnd, stable, end } = offsets
  if (end === start) return <span class="quiet">Empty</span>
  const share = (offset: number): number =>
    100 * Math.min(1, Math.max(0, (offset - start) / (end - start)))
  const layers = [
    { name: 'in-bucket', where: 'in the bucket', from: start, to: bucketEnd },
    { name: 'on-disk', where: 'on disk', from: diskStart, to: end },
  ].filter(({ from, to }) => from < to)
  const text = layers
    .map(({ where, from, to }) => `${formatNumber(from)} to ${formatNumber(to - 1)} ${where}`)
    .concat(stable < end ? `an open transaction from ${formatNumber(stable)}` : [])
    .join(', ')
  return (
    <span class="strata" role="img" aria-label={text} title={text}>
      {layers.map(({ name, from, to }) => (
        <span class={name} style={{ left: `${share(from)}%`, right: `${100 - share(to)}%` }} />
      ))}
      {marks.map(({ group, offset, isChosen }) => (
        <span
          class={isChosen ? 'tick chosen' : 'tick'}
          title={`${cut(group, 80)} is at ${formatNumber(offset)}`}
          style={{ left: `${share(offset)}%` }}
        />
      ))}
    </span>
  )
}
