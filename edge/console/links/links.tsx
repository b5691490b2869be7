// The links to other clusters, with their lag and problems. Cutovers belong to the command line.
import type { JSX } from 'preact'
import type { LinkList } from '../../../src/services/links/ports/admin.ts'
import type * as links from '../../../src/services/links/ports/links.ts'
import { api, url } from '../app/api.ts'
import { POLL_MS, reloadAll, useAction, useApi } from '../app/hooks.ts'
import { href, type AreaProps } from '../app/router.ts'
import { Badge, Button, Card, Empty, Facts, Failure, Loaded, NotFound } from '../ui/index.ts'
import { Notice, Page, Table, formatDuration, formatNumber, type Column } from '../ui/index.ts'

type Subject = links.LinkStatus | links.TopicStatus

const NOTICES_MAX = 20

const age = (seconds: number | null): string => formatDuration(seconds && seconds * 1000)
const troubled = (link: links.LinkStatus): Subject[] =>
  [link, ...link.topics].filter(({ problem }) => problem !== null)

function State({ state, problem }: Subject): JSX.Element {
  if (problem !== null) return <Badge tone="bad" dot>{`${state}: ${problem.kind}`}</Badge>
  return state === 'paused' ? (
    <Badge tone="warn" dot>
      {state}
    </Badge>
  ) : (
    <Badge>{state}</Badge>
  )
}

const FIGURE = { numeric: true, optional: true } as const
const COLUMNS: readonly Column<Subject>[] = [
  { id: 'name', label: 'Name', grow: true, cell: ({ name }) => name },
  { id: 'state', label: 'State', cell: (row) => <State {...row} /> },
  {
    id: 'records',
    label: 'Lag in records',
    ...FIGURE,
    cell: (row) => formatNumber(row.lagRecords),
  },
  { id: 'lag', label: 'Lag in time', ...FIGURE, cell: (row) => age(row.lagSeconds) },
]
const LINK_COLUMNS: readonly Column<links.LinkStatus>[] = [
  ...COLUMNS,
  { id: 'topics', label: 'Topics', ...FIGURE, cell: (row) => formatNumber(row.topics.length) },
  { id: 'problems', label: 'Problems', numeric: true, cell: (row) => troubled(row).length },
]

/** The views at `#/links`. */
export function LinksArea({ path: [name] }: AreaProps): JSX.Element {
  const list = useApi<LinkList>('/v1/admin/links', { everyMs: POLL_MS })
  if (name !== undefined && list.data !== undefined) {
    const link = list.data.links.find((one) => one.name === name)
    return link ? <LinkView link={link} mayChange={list.data.mayChange} /> : <NotFound />
  }
  const empty = (
    <Empty icon="link" title="No links">
      Create one with <code>stratalog link create NAME --from HOST:PORT</code>
    </Empty>
  )
  return (
    <Page
      title="Links"
      description="A link copies another cluster, so that this one can take over."
    >
      <Loaded resource={list}>
        {(data) => (
          <Table
            label="Links"
            columns={LINK_COLUMNS}
            rows={data.links}
            rowKey={(row) => row.name}
            rowHref={(row) => href(['links', row.name])}
            empty={empty}
          />
        )}
      </Loaded>
    </Page>
  )
}

function LinkView({
  link,
  mayChange,
}: {
  link: links.LinkStatus
  mayChange: boolean
}): JSX.Element {
  const { name, state, options, cutover } = link
  const isPaused = state === 'paused'
  const toggle = useAction(async () => {
    const json = { action: isPaused ? 'resume' : 'pause' }
    await api(url`/v1/admin/links/${name}`, { method: 'POST', json }).finally(reloadAll)
  })
  const button = mayChange && (isPaused || state === 'active') && (
    <Button icon={isPaused ? 'play' : 'pause'} busy={toggle.isBusy} onClick={() => toggle.run()}>
      {isPaused ? 'Resume' : 'Pause'}
    </Button>
  )
  const saved = (cutover?.topics ?? []).flatMap((topic) =>
    topic.savedTo === null ? [] : `${topic.savedTo} keeps the records removed from ${topic.name}`,
  )
  const notes = [...link.notes, ...(cutover?.warnings ?? []), ...saved]
  const { lagRecords, lagSeconds } = cutover?.cutMs ? cutover : link
  return (
    <Page
      title={name}
      crumbs={[{ label: 'Links', href: href(['links']) }]}
      badges={<State {...link} />}
      actions={button}
    >
      {toggle.error && <Failure error={toggle.error} />}
      {troubled(link)
        .slice(0, NOTICES_MAX)
        .map(({ name: subject, problem }) => (
          <Notice tone="bad" title={`${subject}: ${problem?.cause}`}>
            Remedy: {problem?.remedy}.
          </Notice>
        ))}
      {notes.slice(0, NOTICES_MAX).map((note) => (
        <Notice tone="info">{note}</Notice>
      ))}
      {options.from.length > 0 && (
        <Card>
          <Facts
            facts={[
              ['Source', `${options.from.join(', ')} (${link.source.kind})`],
              ['Topics', options.topics.join(', ')],
              ['Groups that follow', formatNumber(link.groups)],
              ['Lag in records', formatNumber(lagRecords)],
              ['Lag in time', age(lagSeconds)],
              cutover?.cutMs
                ? ['Cut', new Date(cutover.cutMs).toISOString()]
                : ['Age of the cut', age(link.cutAgeSeconds)],
            ]}
          />
        </Card>
      )}
      <Table<Subject>
        label="Topics of the link"
        columns={COLUMNS}
        rows={link.topics}
        rowKey={(row) => row.name}
        rowHref={(row) => href(['topics', row.name])}
        empty={<Empty icon="topic" title="No topics" />}
      />
    </Page>
  )
}
