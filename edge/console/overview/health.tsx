// The cluster's verdict: its problems with their remedies, and the state of each broker.
import type { JSX } from 'preact'
import type {
  BrokerStatus,
  ClusterProblem,
  ClusterStatus,
} from '../../../src/ports/admin/cluster.ts'
import { Badge, cut, formatBytes, formatNumber, Meter, Notice, plural, Table } from '../ui/index.ts'
import type { Column } from '../ui/index.ts'

const PROBLEMS_MAX = 8
const STATES = {
  live: ['good', 'Live'],
  unreachable: ['warn', 'Unreachable'],
  fenced: ['bad', 'Down'],
} as const

/** The verdict in a word. */
export function Verdict({ status }: { readonly status: ClusterStatus }): JSX.Element {
  const warnings = status.problems.length
  return (
    <Badge dot tone={!status.isHealthy ? 'bad' : warnings > 0 ? 'warn' : 'good'}>
      {!status.isHealthy ? 'Unhealthy' : warnings > 0 ? plural(warnings, 'warning') : 'Healthy'}
    </Badge>
  )
}

/** The most urgent problems. */
export function Problems(props: { readonly problems: readonly ClusterProblem[] }): JSX.Element {
  const hidden = props.problems.length - PROBLEMS_MAX
  return (
    <section class="stack" aria-label="Problems">
      {props.problems.slice(0, PROBLEMS_MAX).map(({ severity, text, advice }) => (
        <Notice
          key={text}
          tone={severity === 'fail' ? 'bad' : 'warn'}
          title={cut(titleOf(text), 500)}
        >
          {withCommands(advice)}
        </Notice>
      ))}
      {hidden > 0 && (
        <p class="quiet">
          <code>stratalog cluster status</code> lists {plural(hidden, 'more problem')}.
        </p>
      )}
    </section>
  )
}

/** Turns `1 partition(s) are offline` into a sentence. */
function titleOf(text: string): string {
  const worded = /\b1 [a-z ]+\(s\)/.test(text)
    ? text.replace('(s) are', ' is').replace('(s) have', ' has').replace('(s)', '')
    : text.replace('(s)', 's')
  return worded.charAt(0).toUpperCase() + worded.slice(1)
}

/** Sets the parts in single quotes as code. */
const withCommands = (text: string): (string | JSX.Element)[] =>
  text.split(/\B'([^']+)'\B/).map((part, index) => (index % 2 === 0 ? part : <code>{part}</code>))

const count = (id: 'leaders' | 'replicas', label: string): Column<BrokerStatus> => ({
  id,
  label,
  numeric: true,
  optional: id === 'replicas',
  sort: (broker) => broker[id],
  cell: (broker) => formatNumber(broker[id]),
})

const COLUMNS: readonly Column<BrokerStatus>[] = [
  { id: 'id', label: 'Broker', sort: ({ id }) => id, cell: ({ id }) => <b>{id}</b> },
  { id: 'state', label: 'State', sort: ({ state }) => state, cell: stateOf },
  {
    id: 'address',
    label: 'Address',
    optional: true,
    grow: true,
    cell: ({ listeners, host }) => <code title={host}>{listeners[0]?.address}</code>,
  },
  { id: 'rack', label: 'Rack', optional: true, sort: (b) => b.rack, cell: (b) => b.rack ?? '–' },
  { id: 'role', label: 'Role', optional: true, sort: (b) => b.role, cell: (b) => b.role ?? '–' },
  count('leaders', 'Leaders'),
  count('replicas', 'Replicas'),
  { id: 'disk', label: 'Disk', numeric: true, sort: (b) => b.disk?.usedBytes, cell: diskOf },
]

function stateOf({ state, isDraining }: BrokerStatus): JSX.Element {
  const [tone, label] = STATES[state]
  return (
    <>
      <Badge dot tone={tone}>
        {label}
      </Badge>{' '}
      {isDraining && <Badge tone="info">Draining</Badge>}
    </>
  )
}

function diskOf({ id, disk }: BrokerStatus): JSX.Element | string {
  if (disk === null) return '–'
  const { usedBytes, freeBytes, isFull } = disk
  const share = isFull ? 1 : usedBytes / (usedBytes + freeBytes)
  const tone = isFull ? 'bad' : share > 0.85 ? 'warn' : 'good'
  return (
    <span class="overview-disk">
      {formatBytes(usedBytes)}
      <span class="optional">
        <Meter share={share} tone={tone} label={`Disk of broker ${id}`} />
      </span>
      <span class="optional quiet">{isFull ? 'full' : `${formatBytes(freeBytes)} free`}</span>
    </span>
  )
}

/** The table of brokers. */
export function Brokers({ brokers }: { readonly brokers: readonly BrokerStatus[] }): JSX.Element {
  return (
    <Table label="Brokers" columns={COLUMNS} rows={brokers} rowKey={({ id }) => id} sort="id" />
  )
}
