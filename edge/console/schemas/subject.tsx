// One subject: a version with its references, the difference between two, a new one, and deletions.
// Soft-deleted versions stay visible, because consumers can still get them by their ids.
import type { JSX } from 'preact'
import { contextOf, qualified } from '../../../src/services/schemas/ports/contexts.ts'
import { useMemo, useState } from 'preact/hooks'
import { api } from '../app/api.ts'
import { POLL_MS, reloadAll, useApi, useLoad, type Resource } from '../app/hooks.ts'
import { useMay } from '../app/rights.ts'
import { href, navigate, setParams, useNumberParam } from '../app/router.ts'
import { Button, Card, Code, ConfirmDialog, Diff, Empty, Grid, Icon } from '../ui/index.ts'
import { LinkButton, Loaded, Notice, Page, Section, Select, Table, Tabs } from '../ui/index.ts'
import { Toolbar, cut, download, plural, toast, type Column } from '../ui/index.ts'
import { Draft } from './draft.tsx'
import { TYPE_NAMES, comparedText, schemaText, segmentOf } from './registry.ts'
import { versionsPath, type Reference, type Version } from './registry.ts'
import { SettingsBadges, SettingsButton, useSettings } from './settings.tsx'

/** A list offers the newest versions. The URL can name any. */
const OPTIONS_MAX = 1000
/** Each schema that refers to a version costs a request. */
const REFERRERS_MAX = 20
const EXTENSIONS = { AVRO: 'avsc', JSON: 'json', PROTOBUF: 'proto' }

type Place = Omit<Reference, 'name'>

interface Versions {
  readonly subject: string
  readonly all: readonly number[]
  readonly deleted: ReadonlySet<number>
  /** The newest version that is not deleted. */
  readonly latest: number | undefined
}

const useVersion = (subject: string, version: number | undefined): Resource<Version> =>
  useApi(version ? `${versionsPath(subject)}/${version}` : null, { query: { deleted: true } })

/** The page of a subject. */
export function Subject(props: { readonly subject: string; readonly tab: string }): JSX.Element {
  const { subject, tab } = props
  const may = useMay()
  const settings = useSettings(subject).data
  const versions = useLoad(
    subject,
    async (signal): Promise<Versions> => {
      const list = (which: string): Promise<number[]> =>
        api(versionsPath(subject), { signal, query: { [which]: true } })
      const [all, gone] = await Promise.all([list('deleted'), list('deletedOnly')])
      const deleted = new Set(gone)
      return { subject, all, deleted, latest: all.findLast((version) => !deleted.has(version)) }
    },
    { everyMs: POLL_MS },
  )
  const to = (...rest: string[]): string => href(['schemas', subject, ...rest])
  const draft = may('write', 'subject', subject) ? 'New version' : 'Check'
  const View = tab === 'compare' ? Compare : tab === 'draft' ? NextVersion : OneVersion
  const actions = versions.data && (
    <>
      <SettingsButton subject={subject} settings={settings} />
      <Delete subject={subject} isPermanent={versions.data.latest === undefined} />
    </>
  )
  return (
    <Page
      title={subject}
      crumbs={[{ label: 'Schemas', href: href(['schemas']) }]}
      badges={versions.data && <SettingsBadges settings={settings} />}
      actions={actions}
    >
      <Loaded resource={versions} what="subject">
        {(data) => (
          <>
            <Tabs
              current={tab}
              tabs={[
                { id: '', label: 'Versions', href: to(), count: data.all.length },
                { id: 'compare', label: 'Compare', href: to('compare') },
                { id: 'draft', label: draft, href: to('draft') },
              ]}
            />
            <View {...data} />
          </>
        )}
      </Loaded>
    </Page>
  )
}

function VersionSelect(
  props: Versions & { label: string; name: string; value: number },
): JSX.Element {
  const { all, deleted, latest, value } = props
  const options = [...new Set([...all.slice(-OPTIONS_MAX).reverse(), value])].map((version) => {
    const note = deleted.has(version) ? ' (deleted)' : version === latest ? ' (latest)' : ''
    return [String(version), `Version ${version}${note}`] as const
  })
  const choose = (version: string): void => setParams({ [props.name]: version })
  return (
    <Select label={props.label} bare options={options} value={String(value)} onChange={choose} />
  )
}

function OneVersion(versions: Versions): JSX.Element {
  const { subject, all, deleted } = versions
  const version = useNumberParam('version')[0] ?? versions.latest ?? all.at(-1) ?? 1
  const found = useVersion(subject, version)
  const text = useMemo(() => (found.data ? schemaText(found.data) : ''), [found.data])
  const isDeleted = deleted.has(version)
  const body = ({ schema, schemaType, id, references = [], metadata, ruleSet }: Version) => (
    <>
      {isDeleted && (
        <Notice tone="warn" title="This version is deleted">
          Consumers still get its schema by the id {id}, until it is deleted permanently.
        </Notice>
      )}
      <Card
        title={TYPE_NAMES[schemaType]}
        description={`Schema id ${id}`}
        actions={
          <Button
            icon="download"
            label="Download"
            onClick={() => download(`${subject}-${version}.${EXTENSIONS[schemaType]}`, schema)}
          />
        }
      >
        <Code text={text} label="schema" />
        {Boolean(metadata ?? ruleSet) && (
          <Code text={JSON.stringify({ metadata, ruleSet }, null, 2)} label="metadata" />
        )}
      </Card>
      <Grid>
        <Section title="References">
          <Table
            label="References"
            prefix="references-"
            pageSize={10}
            columns={[
              ...PLACE_COLUMNS,
              { id: 'name', label: 'As', cell: (to: Reference) => <code>{cut(to.name, 60)}</code> },
            ]}
            rows={references.map((to) => ({
              ...to,
              subject: qualified(contextOf(subject), to.subject),
            }))}
            rowKey={({ name }) => name}
            rowHref={linkTo}
            empty={<p class="quiet">It uses no other schema.</p>}
          />
        </Section>
        <Referrers subject={subject} version={version} />
      </Grid>
    </>
  )
  const compare = href(['schemas', subject, 'compare'], { to: version })
  return (
    <>
      <Toolbar
        end={found.data && <Delete subject={subject} version={version} isPermanent={isDeleted} />}
      >
        <VersionSelect {...versions} label="Version" name="version" value={version} />
        {all.indexOf(version) > 0 && <LinkButton href={compare}>What changed</LinkButton>}
      </Toolbar>
      <Loaded resource={found}>{body}</Loaded>
    </>
  )
}

const linkTo = ({ subject, version }: Place): string => href(['schemas', subject], { version })

const PLACE_COLUMNS: readonly Column<Place>[] = [
  { id: 'subject', label: 'Subject', grow: true, cell: ({ subject }) => subject },
  { id: 'version', label: 'Version', numeric: true, cell: ({ version }) => version },
]

function Referrers({ subject, version }: Place): JSX.Element {
  const path = `${versionsPath(subject)}/${version}/referencedby`
  const referrers = useLoad(path, async (signal) => {
    const ids = await api<number[]>(path, { signal })
    // A schema of a subject that the person may not read is refused.
    const read = (id: number): Promise<Place[] | object> =>
      api(`/schemas/ids/${id}/versions`, {
        signal,
        query: { limit: REFERRERS_MAX, subject: contextOf(subject) },
        allow: [403, 404],
      })
    const lists = await Promise.all(ids.slice(0, REFERRERS_MAX).map(read))
    const shown = lists.filter((list): list is Place[] => Array.isArray(list))
    return { places: shown.flat(), others: ids.length - shown.length }
  })
  return (
    <Section title="Referenced by">
      <Loaded resource={referrers}>
        {({ places, others }) => (
          <>
            <Table
              label="Referenced by"
              prefix="referrers-"
              pageSize={10}
              columns={PLACE_COLUMNS}
              rows={places}
              rowKey={linkTo}
              rowHref={linkTo}
              empty={others === 0 && <p class="quiet">No other schema uses it.</p>}
            />
            {others > 0 && <p class="quiet">Not shown: {plural(others, 'schema')}.</p>}
          </>
        )}
      </Loaded>
    </Section>
  )
}

function Compare(versions: Versions): JSX.Element {
  const { subject, all } = versions
  const to = useNumberParam('to')[0] ?? versions.latest ?? all.at(-1) ?? 1
  const from = useNumberParam('from')[0] ?? all.findLast((version) => version < to) ?? to
  const [older, newer] = [useVersion(subject, from), useVersion(subject, to)]
  const [before = '', after = ''] = useMemo(
    () => [older.data, newer.data].map((version) => version && comparedText(version)),
    [older.data, newer.data],
  )
  if (all.length < 2) return <Empty icon="schema" title="The subject has only one version" />
  const diff = <Diff label={`Version ${from} to ${to}`} before={before} after={after} />
  return (
    <>
      <Toolbar>
        <VersionSelect {...versions} label="From version" name="from" value={from} />
        <Icon name="right" />
        <VersionSelect {...versions} label="To version" name="to" value={to} />
      </Toolbar>
      <Loaded resource={older.data ? newer : older}>{() => diff}</Loaded>
    </>
  )
}

function NextVersion({ subject, latest }: Versions): JSX.Element {
  // Another person's registration must not replace the draft.
  const [start] = useState(latest)
  const found = useVersion(subject, start)
  if (start === undefined) return <Draft subject={subject} />
  return <Loaded resource={found}>{(data) => <Draft subject={subject} latest={data} />}</Loaded>
}

/** Deletes a version, or the whole subject. The dialog keeps the meaning that it opened with. */
function Delete(props: {
  subject: string
  version?: number
  isPermanent: boolean
}): JSX.Element | null {
  const [asked, setAsked] = useState<typeof props>()
  const { subject, version, isPermanent } = asked ?? props
  if (!useMay()('delete', 'subject', subject)) return null
  const what = version === undefined ? 'subject' : `version ${version}`
  const label = `Delete ${what}${isPermanent ? ' permanently' : ''}`
  const remove = async (): Promise<void> => {
    const path = `/subjects/${segmentOf(subject)}${version ? `/versions/${version}` : ''}`
    await api(path, { method: 'DELETE', query: { permanent: isPermanent } })
    toast(`Deleted ${version === undefined ? subject : what}${isPermanent ? ' permanently' : ''}.`)
    if (version === undefined) {
      navigate(href(['schemas']))
      return
    }
    setParams({ version: isPermanent ? null : version })
    reloadAll()
  }
  return (
    <>
      <Button kind="danger" icon="trash" onClick={() => setAsked(props)}>
        {label}
      </Button>
      {asked && (
        <ConfirmDialog
          title={`${label}?`}
          action="Delete"
          {...((isPermanent || version === undefined) && { name: subject })}
          onSubmit={remove}
          onClose={() => setAsked(undefined)}
        >
          <p>
            {isPermanent
              ? 'Records with a removed schema can no longer be decoded. This cannot be undone.'
              : 'Consumers still get a deleted schema by its id, but validation refuses it.'}
          </p>
        </ConfirmDialog>
      )}
    </>
  )
}
