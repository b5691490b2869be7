// Resets a group's offsets. The broker computes a preview, and the button sends back exactly the
// offsets that the table holds. A growing log does not change them.
import type { JSX } from 'preact'
import { RESET_TARGETS } from '../../../src/services/groups/ports/admin.ts'
import type {
  GroupDetail,
  PlannedOffset,
  ResetPlan,
} from '../../../src/services/groups/ports/admin.ts'
import { api, url } from '../app/api.ts'
import { useAction, useApi, useDebounced } from '../app/hooks.ts'
import { href, navigate, setParams, useChoice, usePlace } from '../app/router.ts'
import { queryText } from '../app/url.ts'
import { Button, Card, Empty, ErrorNotice, Loaded, Loading, Notice } from '../ui/index.ts'
import { Section, Select, Table, TextField, formatNumber, plural, toast } from '../ui/index.ts'
import type { Column } from '../ui/index.ts'
import { queryOf } from './reset-form.ts'

const TARGETS = {
  earliest: 'The earliest offset',
  latest: 'The latest offset',
  time: 'A time',
  offset: 'An offset',
  shift: 'A relative offset',
} as const
const VALUES = { time: 'Local time', offset: 'Offset', shift: 'Shift by' } as const

const changeOf = ({ before, offset }: PlannedOffset): number | null =>
  before === null ? null : offset - before

const COLUMNS: readonly Column<PlannedOffset>[] = [
  {
    id: 'partition',
    label: 'Partition',
    grow: true,
    cell: (row) => `${row.topic}-${row.partition}`,
  },
  {
    id: 'range',
    label: 'Log',
    numeric: true,
    optional: true,
    cell: ({ start, end }) => (
      <span class="quiet">
        {formatNumber(start)} to {formatNumber(end)}
      </span>
    ),
  },
  { id: 'before', label: 'Now', numeric: true, cell: ({ before }) => formatNumber(before) },
  { id: 'after', label: 'New', numeric: true, cell: ({ offset }) => <b>{formatNumber(offset)}</b> },
  {
    id: 'change',
    label: 'Change',
    numeric: true,
    optional: true,
    sort: changeOf,
    cell: (row) => `${(changeOf(row) ?? 0) > 0 ? '+' : ''}${formatNumber(changeOf(row))}`,
  },
]

/** Says what to do if the group has members. */
export function InUse({ group }: { readonly group: GroupDetail }): JSX.Element | null {
  if (group.memberCount === 0) return null
  return (
    <Notice tone="warn" title={`The group has ${plural(group.memberCount, 'member')}`}>
      Stop its consumers first. A consumer that has crashed stays a member until its session times
      out. This page notices when the group is empty.
    </Notice>
  )
}

/** The form and the preview of a reset. */
export function Reset(props: {
  readonly group: GroupDetail
  readonly onDone: () => void
}): JSX.Element {
  const { group } = props
  const [to] = useChoice('to', RESET_TARGETS)
  const { value = '', topic = '', partition = '' } = usePlace().query
  const query = queryOf({ to, value, topic, partition })
  const path = url`/v1/admin/groups/${group.group}/reset`
  const wanted = typeof query === 'string' ? null : path + queryText({ ...query })
  // The offsets of a preview are outdated once the members have left.
  const isInUse = group.memberCount > 0
  const settled = useDebounced(wanted)
  const set = (name: string) => (text: string) => setParams({ [name]: text, page: null })
  const topics = new Set([...group.topics.map((one) => one.topic), topic].filter(Boolean))
  return (
    <>
      {group.may.reset ? (
        <InUse group={group} />
      ) : (
        <Notice title="You may not reset this group">
          A reset needs Read on the group and its topics.
        </Notice>
      )}
      <Card>
        <div class="reset-form">
          <Select
            label="Topic"
            value={topic}
            options={[['', 'All with offsets'], ...topics]}
            onChange={(next) => setParams({ topic: next, partition: null, page: null })}
          />
          <TextField
            label="Partition"
            placeholder="All"
            disabled={topic === ''}
            value={partition}
            onChange={set('partition')}
          />
          <Select
            label="Move to"
            value={to}
            options={RESET_TARGETS.map((one) => [one, TARGETS[one]] as const)}
            onChange={(next) => setParams({ to: next, value: null, page: null })}
          />
          {to !== 'earliest' && to !== 'latest' && (
            <TextField
              label={VALUES[to]}
              {...(to === 'time' && { type: 'datetime-local', step: 1 })}
              value={value}
              onChange={set('value')}
            />
          )}
        </div>
      </Card>
      {typeof query === 'string' && <Empty title="No preview yet">{query}</Empty>}
      {wanted !== null && wanted !== settled && <Loading />}
      {wanted !== null && wanted === settled && (
        <Preview key={`${wanted} ${isInUse}`} source={wanted} path={path} {...props} />
      )}
    </>
  )
}

function Preview(props: {
  group: GroupDetail
  source: string
  path: string
  onDone: () => void
}): JSX.Element {
  const { group, path, onDone } = props
  const plan = useApi<ResetPlan>(props.source)
  const apply = useAction(async (planned: ResetPlan['offsets']) => {
    const offsets = planned.map(({ before: _, start: __, end: ___, ...offset }) => offset)
    await api(path, { method: 'POST', json: { offsets } })
    toast(`Reset ${plural(offsets.length, 'partition')} of ${group.group}.`)
    navigate(href(['groups', group.group]))
    onDone()
  })
  const actionsOf = ({ offsets }: ResetPlan): JSX.Element => (
    <>
      <Button icon="refresh" onClick={plan.reload}>
        Refresh
      </Button>
      {group.may.reset && (
        <Button
          kind="primary"
          busy={apply.isBusy}
          disabled={group.memberCount > 0 || offsets.length === 0}
          onClick={() => apply.run(offsets)}
        >
          Reset {plural(offsets.length, 'partition')}
        </Button>
      )}
    </>
  )
  return (
    <Loaded resource={plan}>
      {(data) => (
        <Section title="Preview" description={effectOf(data.offsets)} actions={actionsOf(data)}>
          <ErrorNotice error={apply.error} />
          <Table
            label="New offsets"
            columns={COLUMNS}
            rows={data.offsets}
            rowKey={({ topic, partition }) => `${topic}/${partition}`}
            empty={
              <Empty title="Nothing to reset">
                The group has no offsets here. Choose a topic, and anything but a shift.
              </Empty>
            }
          />
        </Section>
      )}
    </Loaded>
  )
}

function effectOf(offsets: readonly PlannedOffset[]): string {
  const total = (sign: number): number =>
    offsets.reduce((sum, row) => sum + Math.max(0, sign * (changeOf(row) ?? 0)), 0)
  const [back, ahead] = [total(-1), total(1)]
  const fresh = offsets.filter(({ before }) => before === null).length
  const effects = [
    back > 0 && `The group reads ${plural(back, 'offset')} again.`,
    ahead > 0 && `The group skips ${plural(ahead, 'offset')}.`,
    fresh > 0 && `It gets its first offset in ${plural(fresh, 'partition')}.`,
  ]
  return effects.filter(Boolean).join(' ') || 'No offset changes.'
}
