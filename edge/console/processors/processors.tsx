// The Processors area: their list, and one processor's graph, lag, times, tasks and errors.
import type { JSX } from 'preact'
import { StratalogError } from '../../../src/client/error.ts'
import { Processors } from '../../../src/process/admin.ts'
import type { InputStatus, ProcessorStatus, TaskStatus } from '../../../src/process/admin.ts'
import { ApiError, request } from '../app/api.ts'
import { POLL_MS, useLoad, type Resource } from '../app/hooks.ts'
import { href, type AreaProps } from '../app/router.ts'
import { Ago, Badge, Card, Empty, Loaded, Notice, Page, Section, Stat, Stats } from '../ui/index.ts'
import { Table, cut, formatNumber, formatTime, type Column, type Tone } from '../ui/index.ts'
import { Graph } from './graph.tsx'

const TONES: Partial<Record<ProcessorStatus['state'], Tone>> = {
  running: 'good',
  stopped: 'neutral',
  retrying: 'warn',
  failed: 'bad',
}

const badge = (state: ProcessorStatus['state']): JSX.Element => (
  <Badge dot tone={TONES[state] ?? 'info'}>
    {state}
  </Badge>
)

function figure<T>(
  label: string,
  value: (row: T) => number | null | undefined,
  optional = true,
): Column<T> {
  const cell = (row: T): string => formatNumber(value(row))
  return {
    id: label.toLowerCase(),
    label,
    cell,
    sort: (row) => value(row) ?? -1,
    numeric: true,
    optional,
  }
}

const PROCESSORS: readonly Column<ProcessorStatus>[] = [
  { id: 'name', label: 'Name', grow: true, cell: ({ name }) => name, sort: ({ name }) => name },
  { id: 'state', label: 'State', cell: ({ state }) => badge(state) },
  figure('Workers', ({ workers }) => workers.length),
  figure('Late', ({ counts }) => counts.late),
  figure('Dead letters', ({ counts }) => counts.deadLetters),
  figure('Lag', ({ lag }) => lag, false),
]

const TASKS: readonly Column<TaskStatus>[] = [
  { id: 'task', label: 'Task', cell: ({ task }) => task, sort: ({ task }) => task },
  { id: 'phase', label: 'State', cell: ({ phase }) => badge(phase) },
  { id: 'worker', label: 'Worker', grow: true, cell: ({ worker }) => worker ?? '–' },
  figure('Read', ({ counts }) => counts?.read),
  figure('Queued', ({ queued }) => queued),
  figure('Lag', ({ lag }) => lag, false),
]

type StepTime = ProcessorStatus['times'][string] & { readonly step: string }

const TIMES: readonly Column<StepTime>[] = [
  { id: 'step', label: 'Step', cell: ({ step }) => step },
  { id: 'time', label: 'Event time', cell: ({ time }) => formatTime(time < 0 ? null : time) },
  { id: 'held', label: 'Held back by', cell: ({ heldBy }) => heldBy || '–' },
  {
    id: 'still',
    label: 'Waits since',
    cell: ({ stillMs }) => <Ago ms={stillMs === 0 ? null : stillMs} />,
    optional: true,
  },
  figure('Late', ({ late }) => late),
  figure('Unmatched', ({ unmatched }) => unmatched),
]

const INPUTS: readonly Column<InputStatus>[] = [
  { id: 'topic', label: 'Topic', grow: true, cell: ({ topic }) => topic },
  figure('Partition', ({ partition }) => partition, false),
  figure('Offset', ({ offset }) => offset),
  figure('Lag', ({ lag }) => lag, false),
]

/** Lets the library ask with the console's session, and turns its errors into the console's. */
function useProcessors<T>(key: string, ask: (all: Processors) => Promise<T>): Resource<T> {
  const load = (signal: AbortSignal): Promise<T> => {
    const url = location.origin
    const send = (target: string): Promise<Response> =>
      request(target.substring(url.length), { signal, allow: [403, 404] })
    return ask(new Processors({ url, fetch: send })).catch((error: Error) => {
      const cause = error.cause instanceof Error ? error.cause : error
      throw cause instanceof StratalogError ? new ApiError(cause.status, cause.problem) : cause
    })
  }
  return useLoad(`processors/${key}`, load, { everyMs: POLL_MS })
}

/** The views below `#/processors`. */
export function ProcessorsArea({ path: [name] }: AreaProps): JSX.Element {
  return name === undefined ? <ProcessorList /> : <OneProcessor key={name} name={name} />
}

function ProcessorList(): JSX.Element {
  const processors = useProcessors('', (all) => all.list())
  const empty = (
    <Empty icon="processor" title="No processors to show">
      A program that uses <code>stratalog/process</code> appears here when it starts.
    </Empty>
  )
  return (
    <Page title="Processors">
      <Loaded resource={processors}>
        {(rows) => (
          <Table
            label="Processors"
            columns={PROCESSORS}
            rows={rows}
            rowKey={({ name }) => name}
            rowHref={({ name }) => href(['processors', name])}
            sort="name"
            empty={empty}
          />
        )}
      </Loaded>
    </Page>
  )
}

function OneProcessor({ name }: { readonly name: string }): JSX.Element {
  const status = useProcessors(name, (all) => all.describe(name))
  const crumbs = [{ label: 'Processors', href: href(['processors']) }]
  return (
    <Page title={name} crumbs={crumbs} badges={status.data && badge(status.data.state)}>
      <Loaded resource={status} what="processor">
        {(data) => <Details {...data} />}
      </Loaded>
    </Page>
  )
}

function Details({ lag, counts, steps, times, inputs, tasks }: ProcessorStatus): JSX.Element {
  const timed = Object.entries(times).map(([step, status]) => ({ step, ...status }))
  const failed = tasks.flatMap(({ phase, error }) =>
    phase === 'failed' ? (error?.step ?? []) : [],
  )
  return (
    <>
      {tasks.map(
        ({ task, phase, error }) =>
          error && (
            <Notice
              key={task}
              tone={phase === 'failed' ? 'bad' : 'warn'}
              title={`Task ${task}: ${phase}`}
            >
              {cut(error.message, 1500)} (<Ago ms={error.atMs} />)
            </Notice>
          ),
      )}
      <Stats>
        <Stat label="Lag" value={formatNumber(lag)} />
        <Stat label="Read" value={formatNumber(counts.read)} />
        <Stat label="Written" value={formatNumber(counts.written)} />
        <Stat
          label="Late"
          value={formatNumber(counts.late)}
          hint={counts.ahead > 0 && `${formatNumber(counts.ahead)} far ahead`}
        />
        <Stat label="Dead letters" value={formatNumber(counts.deadLetters)} />
      </Stats>
      <Card title="Graph">
        <Graph steps={steps} failed={failed} />
      </Card>
      {timed.length > 0 && (
        <Section title="Times">
          <Table
            label="Times"
            prefix="times-"
            columns={TIMES}
            rows={timed}
            rowKey={({ step }) => step}
          />
        </Section>
      )}
      <Section title="Tasks">
        <Table label="Tasks" columns={TASKS} rows={tasks} rowKey={({ task }) => task} sort="task" />
      </Section>
      <Section title="Inputs">
        <Table
          label="Inputs"
          prefix="inputs-"
          columns={INPUTS}
          rows={inputs}
          rowKey={({ topic, partition }) => `${topic} ${partition}`}
          rowHref={({ topic }) => href(['topics', topic])}
        />
      </Section>
    </>
  )
}
