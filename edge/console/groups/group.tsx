// One group: its lag over time and by partition, its members, and its actions.
import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type {
  GroupDetail,
  GroupMember,
  GroupPartition,
} from '../../../src/services/groups/ports/admin.ts'
import { api, url } from '../app/api.ts'
import { useApi } from '../app/hooks.ts'
import { href, navigate } from '../app/router.ts'
import { Badge, Button, Card, ConfirmDialog, Empty, LinkButton, Loaded, Page } from '../ui/index.ts'
import { Plot, Stat, Stats, Table, Tabs, cut, formatDuration, formatNumber } from '../ui/index.ts'
import { formatRate, plural, toast, useTableState, type Column } from '../ui/index.ts'
import { DeadJobCards } from './dead-jobs.tsx'
import { NO_HISTORY, trendOf, withSample, type History } from './lag.ts'
import { State, useWindow } from './parts.tsx'
import { assignmentText } from './ranges.ts'
import { InUse, Reset } from './reset.tsx'

/** Each answer is a point of the plot. A wide group costs the broker more, so it gets fewer. */
const POLL_MS = { narrow: 2000, wide: 10_000 }
const NARROW_PARTITIONS_MAX = 500
const GROUPS = { label: 'Groups', href: '#/groups' }

/** The view of one group. `tab` is empty, `members` or `reset`. */
export function GroupView({
  name,
  tab,
}: {
  readonly name: string
  readonly tab: string
}): JSX.Element {
  const { by, isDescending } = useTableState()
  const sort = `${isDescending ? '-' : ''}${by === 'lag' ? by : 'partition'}`
  const page = useWindow()
  const query = tab === 'reset' ? {} : { sort, ...page }
  const path = url`/v1/admin/groups/${name}`
  const [everyMs, setEveryMs] = useState(POLL_MS.narrow)
  const resource = useApi<GroupDetail>(path, { query, everyMs, keep: true })
  const { data } = resource
  const [history, setHistory] = useState(NO_HISTORY)
  useEffect(() => {
    if (data === undefined) return
    setHistory((old) => withSample(old, Date.now(), data.lag))
    setEveryMs(data.partitionCount > NARROW_PARTITIONS_MAX ? POLL_MS.wide : POLL_MS.narrow)
  }, [data])
  const [isDeleting, setDeleting] = useState(false)
  if (tab === 'reset') {
    // The jump of a reset would pass for a trend.
    const restart = (): void => {
      setHistory(NO_HISTORY)
      resource.reload()
    }
    return (
      <Page title="Reset offsets" crumbs={[GROUPS, { label: name, href: href(['groups', name]) }]}>
        <Loaded resource={resource} what="group">
          {(group) => <Reset group={group} onDone={restart} />}
        </Loaded>
      </Page>
    )
  }
  const remove = async (): Promise<void> => {
    await api(path, { method: 'DELETE' })
    toast(`Deleted group ${name}.`)
    navigate(GROUPS.href)
  }
  const badges = data && (
    <>
      <Badge>{data.type}</Badge>
      <State state={data.state} />
    </>
  )
  const actions = (
    <>
      {data?.may.reset && (
        <LinkButton icon="refresh" href={href(['groups', name, 'reset'])}>
          Reset offsets
        </LinkButton>
      )}
      {data?.may.delete && (
        <Button kind="danger" icon="trash" onClick={() => setDeleting(true)}>
          Delete
        </Button>
      )}
    </>
  )
  return (
    <Page title={name} crumbs={[GROUPS]} badges={badges} actions={actions}>
      <Loaded resource={resource} what="group">
        {(group) => <Group group={group} history={history} tab={tab} />}
      </Loaded>
      {isDeleting && data && (
        <ConfirmDialog
          title={`Delete group ${name}`}
          action="Delete group"
          disabled={data.memberCount > 0}
          onSubmit={remove}
          onClose={() => setDeleting(false)}
        >
          <p>
            The group loses its offsets. A consumer that joins it later starts as in a new group,
            and may skip or repeat records.
          </p>
          <InUse group={data} />
        </ConfirmDialog>
      )}
    </Page>
  )
}

function trendText(lag: number | null, history: History): string | undefined {
  const perSecond = trendOf(history)
  if (lag === null) return 'Unknown'
  if (lag === 0) return 'Caught up'
  if (perSecond === null) return 'Records'
  if (perSecond >= 0) return perSecond === 0 ? 'Steady' : `Growing by ${formatRate(perSecond)}`
  return `Caught up in about ${formatDuration((lag / -perSecond) * 1000).replace(/\.\d+/, '')}`
}

function Group(props: { group: GroupDetail; history: History; tab: string }): JSX.Element {
  const { group, history, tab } = props
  const { lag, memberCount, partitionCount } = group
  const at = ['groups', group.group]
  const tabs = [
    { id: '', label: 'Partitions', href: href(at), count: partitionCount },
    { id: 'members', label: 'Members', href: href([...at, 'members']), count: memberCount },
  ]
  return (
    <>
      <Stats>
        <Stat label="Lag" value={formatNumber(lag)} hint={trendText(lag, history)} />
        <Stat
          label="Members"
          value={formatNumber(memberCount)}
          hint={memberCount > 0 && group.assignor && `Assigned by ${cut(group.assignor, 40)}`}
        />
        <Stat
          label="Partitions"
          value={formatNumber(partitionCount)}
          hint={`In ${plural(group.topics.length, 'topic')}`}
        />
        <Stat label="Coordinator" value={`Broker ${group.coordinator}`} />
      </Stats>
      <DeadJobCards group={group} />
      <Card>
        <Plot
          title="Lag since you opened this group"
          timesMs={history.timesMs}
          series={[{ label: 'Records', values: history.lags }]}
        />
      </Card>
      <Tabs tabs={tabs} current={tab} />
      {tab === 'members' ? <Members group={group} /> : <Partitions group={group} />}
    </>
  )
}

function Partitions({ group }: { readonly group: GroupDetail }): JSX.Element {
  const isShared = group.type === 'share'
  const position = ({ topic, partition, offset }: GroupPartition): JSX.Element | string =>
    offset === null ? (
      '–'
    ) : (
      <a
        href={href(['topics', topic, 'records'], { partition, offset })}
        title="Show the records from here"
      >
        {formatNumber(offset)}
      </a>
    )
  const member: Column<GroupPartition> = {
    id: 'member',
    label: 'Client',
    optional: true,
    grow: true,
    cell: ({ memberId, clientId }) => (
      <span title={cut(memberId ?? '')}>{cut(clientId || (memberId ?? '–'))}</span>
    ),
  }
  const columns: Column<GroupPartition>[] = [
    {
      id: 'partition',
      label: 'Partition',
      grow: true,
      sort: true,
      cell: ({ topic, partition }) => (
        <a href={href(['topics', topic])}>{`${topic}-${partition}`}</a>
      ),
    },
    ...(isShared ? [] : [member]),
    { id: 'offset', label: isShared ? 'Start' : 'Committed', numeric: true, cell: position },
    {
      id: 'end',
      label: 'End',
      numeric: true,
      optional: true,
      cell: ({ end }) =>
        end === null ? <Badge tone="warn">Unavailable</Badge> : formatNumber(end),
    },
    { id: 'lag', label: 'Lag', numeric: true, sort: true, cell: ({ lag }) => formatNumber(lag) },
  ]
  return (
    <Table
      label="Partitions"
      columns={columns}
      rows={group.partitions}
      total={group.partitionCount}
      sort="partition"
      rowKey={({ topic, partition }) => `${topic}/${partition}`}
      empty={
        <Empty title="No partitions to show">
          The group has no offsets or assignments in topics that you may see.
        </Empty>
      }
    />
  )
}

const entries = (list: readonly string[]): string => cut(assignmentText(list), 1000) || 'Nothing'

const MEMBER_COLUMNS: readonly Column<GroupMember>[] = [
  {
    id: 'member',
    label: 'Member',
    grow: true,
    cell: ({ memberId, instanceId, clientId }) => (
      <>
        {cut(clientId) || '–'}{' '}
        {instanceId !== null && <Badge title="Static member">{cut(instanceId, 40)}</Badge>}
        <div class="mono quiet truncate" title={cut(memberId)}>
          {cut(memberId)}
        </div>
      </>
    ),
  },
  {
    id: 'host',
    label: 'Host',
    optional: true,
    cell: ({ clientHost }) => clientHost.replace(/^\//, ''),
  },
  {
    id: 'assignment',
    label: 'Assignment',
    grow: true,
    cell: ({ assignment, target }) => (
      <>
        <span class="partition-list">{entries(assignment)}</span>
        {target !== null && target.join() !== assignment.join() && (
          <div class="quiet partition-list">Moving to {entries(target)}</div>
        )}
      </>
    ),
  },
  { id: 'lag', label: 'Lag', numeric: true, cell: ({ lag }) => formatNumber(lag) },
]

function Members({ group }: { readonly group: GroupDetail }): JSX.Element {
  return (
    <Table
      label="Members"
      columns={MEMBER_COLUMNS}
      rows={group.members}
      total={group.memberCount}
      rowKey={({ memberId }) => memberId}
      empty={
        <Empty icon="group" title="The group has no members">
          Consumers that use HTTP are not members.
        </Empty>
      }
    />
  )
}
