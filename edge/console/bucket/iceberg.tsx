// The Iceberg tables, as the gateway's catalog describes them, and the lines that query one.
import type { ComponentChildren, JSX } from 'preact'
import type { Bounds, TopicInfo } from '../../../src/ports/upstream.ts'
import type { Column as Field } from '../../../src/services/iceberg/core/format/columns.ts'
import { nextOffsetsOf } from '../../../src/services/iceberg/core/format/metadata.ts'
import type { Metadata, Snapshot } from '../../../src/services/iceberg/core/format/metadata.ts'
import { api, asApiError, url, type ApiError } from '../app/api.ts'
import { useApi, useLoad } from '../app/hooks.ts'
import { href, useChoice } from '../app/router.ts'
import { hasLogin } from '../app/session.ts'
import { Ago, Badge, Code, Empty, Grid, LinkButton, Loaded, Notice, Page } from '../ui/index.ts'
import { Section, Segmented, Stat, Stats, Table, useTableState, type Column } from '../ui/index.ts'
import { cut, formatBytes, formatNumber, formatTime, plural } from '../ui/index.ts'
import { countOf, lagOf, typeText, type Lag } from './lake.ts'
import { absolute, type ViewProps } from './parts.tsx'
import { ENGINES, TOKEN, alterLine, linesFor } from './snippets.ts'

const TABLES = '/iceberg/v1/namespaces/topics/tables'
const EVERY_MS = 15_000
const PAGE_SIZE = 10
/** The lag takes a request for each partition, so it covers only the first ones. */
const PARTITIONS_MAX = 64

interface State {
  readonly metadata: Metadata
  readonly last: Snapshot | undefined
  readonly deadLetters: number
  readonly lag: Lag
}

/** Returns null for a topic whose table has no commit yet, or does not exist. */
async function load(topic: string, signal: AbortSignal): Promise<State | null> {
  const get = (namespace: string) =>
    api<{ metadata?: Metadata }>(url`/iceberg/v1/namespaces/${namespace}/tables/${topic}`, {
      signal,
      allow: [404],
    })
  const [{ metadata }, refused] = await Promise.all([get('topics'), get('dead_letters')])
  if (metadata === undefined) return null
  const { partitions } = await api<TopicInfo>(url`/v1/topics/${topic}`, { signal })
  const bounds = Array.from({ length: Math.min(partitions, PARTITIONS_MAX + 1) }, async (_, at) =>
    at === PARTITIONS_MAX
      ? null
      : api<Bounds>(url`/v1/topics/${topic}/partitions/${at}`, { signal }).catch(() => null),
  )
  return {
    metadata,
    last: metadata.snapshots.at(-1),
    deadLetters: countOf(refused.metadata?.snapshots.at(-1), 'total-records'),
    lag: lagOf(nextOffsetsOf(metadata), await Promise.all(bounds)),
  }
}

const lagText = ({ offsets, isExact }: Lag): string =>
  isExact ? formatNumber(offsets) : offsets > 0 ? `≥ ${formatNumber(offsets)}` : 'Unknown'

/** The list of tables. */
export function IcebergView({ stores }: ViewProps): JSX.Element {
  const list = useApi<{ identifiers: { name: string }[] }>(TABLES, { everyMs: EVERY_MS })
  const all = list.data?.identifiers.map(({ name }) => name) ?? []
  const { page } = useTableState()
  const names = all.slice((page - 1) * PAGE_SIZE, page * PAGE_SIZE)
  const { data: states } = useLoad(
    names.join() || null,
    (signal) => Promise.all(names.map((name) => load(name, signal).catch(asApiError))),
    { everyMs: EVERY_MS },
  )
  const stateOf = (name: string): State | ApiError | null | undefined =>
    states?.[names.indexOf(name)]
  const figure = (label: string, cell: (state: State) => ComponentChildren, optional = false) => ({
    id: label,
    label,
    numeric: true,
    optional,
    cell: (name: string) => {
      const state = stateOf(name)
      return state && !(state instanceof Error) ? cell(state) : '–'
    },
  })
  const title = (name: string): JSX.Element => (
    <>
      {name} {stateOf(name) === null && <Badge>No commit yet</Badge>}
      {stateOf(name) instanceof Error && <Badge tone="bad">Unreadable</Badge>}
    </>
  )
  const columns: Column<string>[] = [
    { id: 'table', label: 'Table', grow: true, cell: title },
    figure('Rows', ({ last }) => formatNumber(countOf(last, 'total-records'))),
    figure('Size', ({ last }) => formatBytes(countOf(last, 'total-files-size')), true),
    figure('Lag', ({ lag }) => lagText(lag)),
    figure(
      'Dead letters',
      ({ deadLetters: count }) => (count ? <Badge tone="warn">{formatNumber(count)}</Badge> : 0),
      true,
    ),
    figure('Last commit', ({ last }) => <Ago ms={last?.['timestamp-ms']} />, true),
  ]
  const empty = (
    <Empty icon="table" title="No topic that you may read has an Iceberg table">
      {stores.some(({ isEncrypted }) => isEncrypted) ? (
        <p>An encrypted bucket cannot have one, because engines read the files directly.</p>
      ) : (
        <>
          <p>One setting makes a topic a table that DuckDB, pyiceberg and Spark can read.</p>
          <Code label="command" text={alterLine('TOPIC', 'iceberg.enable=true')} />
        </>
      )}
    </Empty>
  )
  return (
    <Loaded resource={list}>
      {() => (
        <Table
          label="Iceberg tables"
          columns={columns}
          rows={names}
          total={all.length}
          pageSize={PAGE_SIZE}
          rowKey={(name) => name}
          rowHref={(name) => href(['bucket', 'iceberg', name])}
          empty={empty}
        />
      )}
    </Loaded>
  )
}

const FIELDS: readonly Column<Field>[] = [
  { id: 'name', label: 'Name', cell: ({ name }) => <code>{cut(name, 60)}</code> },
  {
    id: 'type',
    label: 'Type',
    grow: true,
    cell: ({ type }) => <code title={cut(typeText(type), 1000)}>{cut(typeText(type))}</code>,
  },
]

const rowsOf = (label: string, name: string): Column<Snapshot> => {
  return { id: name, label, numeric: true, cell: (row) => formatNumber(countOf(row, name)) }
}

const COMMITS: readonly Column<Snapshot>[] = [
  { id: 'time', label: 'Time', cell: (row) => <Ago ms={row['timestamp-ms']} /> },
  { id: 'operation', label: 'Operation', grow: true, cell: (row) => row.summary['operation'] },
  rowsOf('Added', 'added-records'),
  { ...rowsOf('Removed', 'deleted-records'), optional: true },
]

/** One table. */
export function IcebergTable({ topic }: { readonly topic: string }): JSX.Element {
  const table = useLoad(topic, (signal) => load(topic, signal), { everyMs: EVERY_MS })
  const crumbs = [
    { label: 'Bucket', href: href(['bucket']) },
    { label: 'Iceberg', href: href(['bucket', 'iceberg']) },
  ]
  const actions = <LinkButton href={href(['topics', topic])}>Open the topic</LinkButton>
  return (
    <Page title={topic} crumbs={crumbs} actions={actions}>
      <Loaded resource={table}>
        {(state) =>
          state === null ? (
            <Empty icon="table" title="The bucket has no table of this topic">
              With <code>iceberg.enable=true</code>, it appears here after its first commit.
            </Empty>
          ) : (
            <Details topic={topic} state={state} />
          )
        }
      </Loaded>
    </Page>
  )
}

function Details({ topic, state }: { readonly topic: string; readonly state: State }): JSX.Element {
  const { metadata, last, deadLetters, lag } = state
  const [engine, setEngine] = useChoice('engine', ENGINES)
  const [namespace, setNamespace] = useChoice('table', ['topics', 'dead_letters'])
  const isSecured = hasLogin()
  const lake = { namespace, topic, isSecured, location: metadata.location }
  const lines = linesFor(engine, { ...lake, catalog: absolute('/iceberg') })
  const choices = (
    <>
      <Segmented
        label="Table"
        value={namespace}
        onChange={setNamespace}
        options={[
          ['topics', 'Rows'],
          ['dead_letters', 'Dead letters'],
        ]}
      />
      <Segmented label="Engine" value={engine} options={ENGINES} onChange={setEngine} />
    </>
  )
  const madeMs = last?.['timestamp-ms']
  return (
    <>
      <Stats>
        <Stat label="Rows" value={formatNumber(countOf(last, 'total-records'))} />
        <Stat
          label="Size"
          value={formatBytes(countOf(last, 'total-files-size'))}
          hint={plural(countOf(last, 'total-data-files'), 'Parquet file')}
        />
        <Stat
          label="Lag"
          value={lagText(lag)}
          hint={lag.isExact ? 'Offsets not yet in the table' : 'Some ends of the log are unknown'}
        />
        <Stat
          label="Dead letters"
          value={formatNumber(deadLetters)}
          tone={deadLetters > 0 ? 'warn' : undefined}
        />
        <Stat label="Last commit" value={<Ago ms={madeMs} />} hint={formatTime(madeMs)} />
      </Stats>
      {deadLetters > 0 && (
        <Notice tone="warn" title={`${plural(deadLetters, 'record')} did not fit the table`}>
          The table of dead letters has each with its original value and a <code>reason</code>.
        </Notice>
      )}
      <Section title="Query it" actions={choices}>
        <Code label={`the lines for ${engine}`} text={lines} />
        <p class="quiet">
          {isSecured && `${TOKEN} stands for an API key or a token. `}
          The engine needs its own access to the files in <code>{metadata.location}</code>
        </p>
      </Section>
      <Grid>
        <Section title="Columns">
          <Table
            label="Columns"
            prefix="columns-"
            columns={FIELDS}
            rows={metadata.schemas.at(-1)?.fields ?? []}
            pageSize={12}
            rowKey={({ id }) => id}
          />
        </Section>
        <Section title="Snapshots">
          <Table
            label="Snapshots"
            prefix="snapshots-"
            columns={COMMITS}
            rows={metadata.snapshots.toReversed()}
            pageSize={12}
            rowKey={(row) => row['sequence-number']}
            empty={<Empty title="No snapshot yet" />}
          />
        </Section>
      </Grid>
    </>
  )
}
