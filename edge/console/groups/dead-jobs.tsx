// The dead jobs of a share group, in one card for each of its topics that has any.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { DeadJobJson, DeadJobs } from '../../../src/client/queue/record.ts'
import type { GroupDetail } from '../../../src/services/groups/ports/admin.ts'
import { api, url } from '../app/api.ts'
import { useApi } from '../app/hooks.ts'
import { textOf } from '../records/bytes.ts'
import { Ago, Badge, Button, Card, ConfirmDialog, ErrorNotice, FormDialog } from '../ui/index.ts'
import { Table, Toolbar, cut, formatNumber, plural, toast, type Column } from '../ui/index.ts'

const POLL_MS = 5000
const JOBS_MAX = 100
/** Each topic costs a request. */
const TOPICS_MAX = 20

const long = (text: string): JSX.Element => <span title={cut(text, 1000)}>{cut(text) || '–'}</span>

const COLUMNS: readonly Column<DeadJobJson>[] = [
  {
    id: 'record',
    label: 'Record',
    optional: true,
    cell: (job) => `${job.partition}:${job.offset}`,
  },
  {
    id: 'value',
    label: 'Value',
    grow: true,
    cell: ({ value, hasRecord }) =>
      hasRecord ? long(textOf(value)) : <Badge tone="bad">Lost</Badge>,
  },
  { id: 'error', label: 'Last error', grow: true, cell: ({ error }) => long(error) },
  { id: 'reason', label: 'Reason', optional: true, cell: ({ reason }) => reason },
  {
    id: 'deliveries',
    label: 'Deliveries',
    numeric: true,
    optional: true,
    cell: (job) => job.deliveries,
  },
  {
    id: 'failed',
    label: 'Given up',
    optional: true,
    cell: ({ failedAt }) => <Ago ms={failedAt} />,
  },
]

/** The cards of a group. A group without dead jobs has none. */
export function DeadJobCards({ group }: { readonly group: GroupDetail }): JSX.Element {
  const topics = group.type === 'share' ? group.topics.slice(0, TOPICS_MAX) : []
  return (
    <>
      {topics.map(({ topic }) => (
        <OfQueue key={topic} topic={topic} group={group.group} />
      ))}
    </>
  )
}

function OfQueue({ topic, group }: { topic: string; group: string }): JSX.Element | null {
  const path = url`/v1/topics/${topic}/queues/${group}/dead`
  const query = { limit: JOBS_MAX }
  const { data, error, reload } = useApi<DeadJobs<DeadJobJson>>(path, { query, everyMs: POLL_MS })
  const [asked, setAsked] = useState<'retry' | 'drop' | null>(null)
  // The right to describe a group does not include its records.
  if (data === undefined) return error?.status === 403 ? null : <ErrorNotice error={error} />
  const { count, retrying, jobs } = data
  if (count + retrying === 0) return null
  const change = async (done: string): Promise<void> => {
    const result = await api<{ count: number }>(`${path}/${asked}`, { method: 'POST' })
    toast(`${done} ${plural(result.count, 'job')}.`)
    reload()
  }
  const close = (): void => setAsked(null)
  const actions = count > 0 && (
    <>
      <Button icon="refresh" onClick={() => setAsked('retry')}>
        Send back
      </Button>
      <Button kind="danger" icon="trash" onClick={() => setAsked('drop')}>
        Drop
      </Button>
    </>
  )
  return (
    <Card title={`Dead jobs of ${topic}`}>
      <div class="stack">
        <Toolbar end={actions}>
          <span>
            {plural(count, 'dead job')}
            {count > jobs.length && `, of which the oldest ${formatNumber(jobs.length)} are shown`}
            {retrying > 0 && `. Being retried: ${formatNumber(retrying)}`}.
          </span>
        </Toolbar>
        {count > 0 && (
          <Table
            label={`Dead jobs of ${topic}`}
            columns={COLUMNS}
            rows={jobs}
            pageSize={10}
            prefix={`${topic}.`}
            rowKey={({ partition, offset, failedAt }) => `${partition}/${offset}/${failedAt}`}
          />
        )}
      </div>
      {asked === 'retry' && (
        <FormDialog
          title="Send dead jobs back"
          action="Send jobs back"
          onSubmit={() => change('Sent back')}
          onClose={close}
        >
          <p>The workers of this queue get all its dead jobs again. Other consumers do not.</p>
        </FormDialog>
      )}
      {asked === 'drop' && (
        <ConfirmDialog
          title="Drop dead jobs"
          action="Drop jobs"
          onSubmit={() => change('Dropped')}
          onClose={close}
        >
          <p>All dead jobs of this queue are deleted. This cannot be undone.</p>
        </ConfirmDialog>
      )}
    </Card>
  )
}
