// The Schemas area: the list of subjects, which the registry filters and pages.
import type { JSX } from 'preact'
import { POLL_MS, useApi, useDebounced } from '../app/hooks.ts'
import { useMay } from '../app/rights.ts'
import { href, setParams, useChoice, useNumberParam, useParam } from '../app/router.ts'
import type { AreaProps } from '../app/router.ts'
import { Empty, LinkButton, Loaded, PAGE_SIZE, Page, Pager, SearchField } from '../ui/index.ts'
import { Segmented, Table, Toolbar, type Column } from '../ui/index.ts'
import { Draft } from './draft.tsx'
import { TYPE_NAMES, type Version } from './registry.ts'
import { SettingsBadges, SettingsButton, useSettings } from './settings.tsx'
import { Subject } from './subject.tsx'

/** The views below `#/schemas`. Any segment can be a subject, so the form is `?view=new`. */
export function SchemasArea({ path: [subject, tab = ''] }: AreaProps): JSX.Element {
  const [view] = useParam('view')
  if (subject !== undefined) return <Subject key={subject} subject={subject} tab={tab} />
  if (view !== 'new') return <Subjects />
  return (
    <Page title="New schema" crumbs={[{ label: 'Schemas', href: href(['schemas']) }]}>
      <Draft />
    </Page>
  )
}

function Subjects(): JSX.Element {
  const [filter] = useParam('filter')
  const [state] = useChoice('state', ['Active', 'Deleted'])
  const [wanted, setPage] = useNumberParam('page')
  const page = wanted || 1
  const deletedOnly = state === 'Deleted'
  const query = { subjectContains: useDebounced(filter, 120), offset: (page - 1) * PAGE_SIZE }
  const names = useApi<string[]>('/subjects', {
    query: { ...query, deletedOnly, limit: PAGE_SIZE + 1 },
    everyMs: POLL_MS,
    keep: true,
  })
  // This response has whole schemas, so it is not polled, and the list does not depend on it.
  const latest = useApi<Version[]>(deletedOnly ? null : '/schemas', {
    query: { ...query, subjectPrefix: ':*:', latestOnly: true, limit: PAGE_SIZE },
    keep: true,
  })
  const settings = useSettings('').data
  const detail = (label: string, cell: (version: Version) => string | number): Column<string> => ({
    id: label,
    label,
    numeric: label !== 'Type',
    optional: label === 'Schema id',
    cell: (name) => {
      const version = latest.data?.find(({ subject }) => subject === name)
      return version ? cell(version) : '–'
    },
  })
  const details = [
    detail('Type', ({ schemaType }) => TYPE_NAMES[schemaType]),
    detail('Version', ({ version }) => version),
    detail('Schema id', ({ id }) => id),
  ]
  const empty =
    filter || page > 1 || deletedOnly ? (
      <Empty icon="search" title="No subject matches" />
    ) : (
      <Empty icon="schema" title="No schemas to show">
        Serializers register their schemas here. Give them{' '}
        <code>schema.registry.url={new URL('.', location.href).href.slice(0, -1)}</code>
      </Empty>
    )
  const mayWrite = useMay()('write', 'subject')
  const actions = names.data && (
    <>
      <SettingsButton subject="" settings={settings} />
      {mayWrite && (
        <LinkButton kind="primary" icon="plus" href={href(['schemas'], { view: 'new' })}>
          New schema
        </LinkButton>
      )}
    </>
  )
  return (
    <Page title="Schemas" badges={<SettingsBadges settings={settings} />} actions={actions}>
      <Toolbar>
        <SearchField
          label="Filter subjects"
          value={filter}
          onChange={(text) => setParams({ filter: text, page: null })}
        />
        <Segmented
          label="State"
          options={['Active', 'Deleted']}
          value={state}
          onChange={(next) => setParams({ state: next === 'Active' ? null : next, page: null })}
        />
      </Toolbar>
      <Loaded resource={names}>
        {(all) => (
          <>
            <Table
              label="Subjects"
              // The table has one page, and would otherwise reset the parameter `page`.
              prefix="shown-"
              columns={[
                { id: 'subject', label: 'Subject', grow: true, cell: (name) => name },
                ...(deletedOnly ? [] : details),
              ]}
              rows={all.slice(0, PAGE_SIZE)}
              rowKey={(name) => name}
              rowHref={(name) => href(['schemas', name])}
              empty={empty}
            />
            {(page > 1 || all.length > PAGE_SIZE) && (
              <Pager
                onPrevious={page > 1 ? () => setPage(page - 1) : undefined}
                onNext={all.length > PAGE_SIZE ? () => setPage(page + 1) : undefined}
              >
                Page {page}
              </Pager>
            )}
          </>
        )}
      </Loaded>
    </Page>
  )
}
