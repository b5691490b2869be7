// One key: its value or its siblings, and its history. The view follows the key, but the editor and
// the deletion hold on to the version that the person saw when they began.
import type { ComponentChildren, JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { toBase64 } from '../../../src/base/base64.ts'
import type { Entry, Value } from '../../../src/services/tables/ports/tables.ts'
import { url } from '../app/api.ts'
import { POLL_MS, reloadAll, useLoad } from '../app/hooks.ts'
import { useMay } from '../app/rights.ts'
import { href, navigate, useChoice, useNumberParam, useParam, usePlace } from '../app/router.ts'
import { Ago, Badge, Button, Card, Checkbox, Code, ConfirmDialog, Copy, Diff } from '../ui/index.ts'
import { Empty, Grid, Loaded, Notice, Page, Pager, Section, Segmented } from '../ui/index.ts'
import { Stat, Stats, Table, TextField, cut, download, formatBytes } from '../ui/index.ts'
import { formatDuration, formatTime, plural, toast, type Link } from '../ui/index.ts'
import { indentJson } from '../ui/json.ts'
import { pageRange } from '../ui/rows.ts'
import { bytesOf, comparable, hexOf, keyText, textOf } from './bytes.ts'
import { Editor, HEX_RULE, NO_VALUE } from './editor.tsx'
import type { TableState } from './entries.ts'
import { CursorPager, VERSION_COLUMNS, keyHref } from './lists.tsx'
import { readKey, readPage, writeKey } from './requests.ts'

const SIBLINGS_PER_PAGE = 12
const VERSIONS_PER_PAGE = 10

interface KeyProps {
  readonly table: TableState
  readonly keyBytes: Uint8Array
}

/** Opens the editor with a value. It is undefined while the person cannot edit. */
type Edit = ((title: string, value: Value) => void) | undefined

const crumbsOf = ({ name }: TableState): Link[] => [
  { label: 'Tables', href: href(['tables']) },
  { label: name, href: href(['tables', name]) },
]

/** The page that adds a key. */
export function NewKey({ table }: { readonly table: TableState }): JSX.Element {
  const [text, setText] = useState('')
  const [isHex, setHex] = useState(false)
  const key = useMemo(() => bytesOf(text, isHex ? 'hex' : 'text'), [text, isHex])
  return (
    <Page title="New key" crumbs={crumbsOf(table)}>
      <Editor
        table={table}
        keyBytes={key?.length ? key : null}
        seen={null}
        value={NO_VALUE}
        onSaved={(saved) => navigate(keyHref(table.name, saved), { replace: true })}
        onCancel={() => navigate(href(['tables', table.name]))}
      >
        <>
          <TextField
            label="Key"
            mono
            error={key ? null : HEX_RULE}
            value={text}
            onChange={setText}
          />
          <Checkbox label="The key is in hex" value={isHex} onChange={setHex} />
        </>
      </Editor>
    </Page>
  )
}

/** The page of a key. */
export function KeyView({ table, keyBytes }: KeyProps): JSX.Element {
  const mayWrite = useMay()('write', 'topic', table.name)
  const current = useLoad('key', (signal) => readKey(table.name, keyBytes, signal), {
    everyMs: POLL_MS,
  })
  const [editing, setEditing] = useState<{ title: string; value: Value; seen: Entry | null }>()
  const [doomed, setDoomed] = useState<Entry>()
  const entry = current.data
  const edit: Edit =
    mayWrite && entry !== undefined && editing === undefined
      ? (title, value) => {
          setEditing({ title, value, seen: entry })
          scrollTo(0, 0)
        }
      : undefined
  const close = (): void => {
    setEditing(undefined)
    reloadAll()
  }
  const remove = async (seen: Entry): Promise<void> => {
    const isDeleted = await writeKey(table.name, { key: keyBytes, seen })
    reloadAll()
    if (!isDeleted) throw new Error('The key has changed, so it was not deleted. Look at it again.')
    toast('Deleted the key.')
  }
  const { isHex, text } = keyText(keyBytes)
  const only = entry?.values.length === 1 ? entry.values[0] : undefined
  const actions = edit && entry && (
    <>
      <Button kind="danger" icon="trash" onClick={() => setDoomed(entry)}>
        Delete
      </Button>
      {only && (
        <Button kind="primary" icon="edit" onClick={() => edit('Edit the value', only)}>
          Edit
        </Button>
      )}
    </>
  )
  const create = edit && <Button onClick={() => edit('Create the key', NO_VALUE)}>Create it</Button>
  const badges = (
    <>
      {isHex && <Badge>hex</Badge>}
      <Copy text={text} label="Copy key" />
    </>
  )
  return (
    <Page title={cut(text, 120)} crumbs={crumbsOf(table)} badges={badges} actions={actions}>
      {editing && (
        <Editor {...editing} table={table} keyBytes={keyBytes} onSaved={close} onCancel={close} />
      )}
      <Loaded resource={current}>
        {(found) =>
          found === null ? (
            <Empty icon="search" title="No such key" actions={create}>
              It was never written, is deleted or has expired.
            </Empty>
          ) : (
            <Version entry={found} edit={edit} />
          )
        }
      </Loaded>
      {table.historyMs > 0 ? (
        <History table={table} keyBytes={keyBytes} latest={entry?.revision} edit={edit} />
      ) : (
        <p class="quiet">This table keeps no history of replaced values.</p>
      )}
      {doomed && (
        <ConfirmDialog
          title="Delete this key?"
          action="Delete key"
          onSubmit={() => remove(doomed)}
          onClose={() => setDoomed(undefined)}
        >
          <p>
            This deletes revision {doomed.revision} of <code>{cut(text)}</code>
            {doomed.values.length > 1 && ' with all its siblings'}.
          </p>
        </ConfirmDialog>
      )}
    </Page>
  )
}

function Version({ entry, edit }: { entry: Entry; edit: Edit }): JSX.Element {
  const { values, revision, timestampMs, expiresMs } = entry
  const [wanted, setPage] = useNumberParam('siblings')
  const total = values.length
  const { page, from, to } = pageRange({ page: wanted ?? 1, pageSize: SIBLINGS_PER_PAGE, total })
  const card = (value: Value, at: number): JSX.Element => (
    <ValueCard title={total > 1 ? `Sibling ${from + at + 1}` : 'Value'} value={value}>
      {total > 1 && edit && (
        <Button onClick={() => edit('Replace all siblings', value)}>Resolve with this</Button>
      )}
    </ValueCard>
  )
  return (
    <>
      <Stats>
        <Stat label="Revision" value={revision} />
        <Stat label="Written" value={<Ago ms={timestampMs} />} hint={formatTime(timestampMs)} />
        <Stat
          label="Expires"
          value={expiresMs === null ? 'Never' : <Ago ms={expiresMs} />}
          hint={expiresMs !== null && formatTime(expiresMs)}
        />
      </Stats>
      {total > 1 && (
        <Notice tone="warn" title={`This key has ${plural(total, 'sibling')}`}>
          They were written concurrently. To resolve them, start from one, merge the others into it
          and save.
        </Notice>
      )}
      <Grid>{values.slice(from, to).map(card)}</Grid>
      {total > SIBLINGS_PER_PAGE && (
        <Pager
          onPrevious={page > 1 ? () => setPage(page - 1) : undefined}
          onNext={to < total ? () => setPage(page + 1) : undefined}
        />
      )}
    </>
  )
}

function ValueCard(props: {
  title: string
  value: Value
  children?: ComponentChildren
}): JSX.Element {
  const { bytes, contentType } = props.value
  const [wanted, setForm] = useChoice('as', ['JSON', 'Text', 'Hex'])
  const text = useMemo(() => textOf(bytes), [bytes])
  const json = useMemo(() => (text === null ? null : indentJson(text)), [text])
  const forms = (['JSON', 'Text', 'Hex'] as const).slice(json ? 0 : text === null ? 2 : 1)
  const form = forms.includes(wanted) ? wanted : (forms[0] ?? 'Hex')
  const shown = useMemo(
    () => ({ JSON: json, Text: text, Hex: null })[form] ?? hexOf(bytes),
    [bytes, form],
  )
  const actions = (
    <>
      {forms.length > 1 && (
        <Segmented label="Show as" options={forms} value={form} onChange={setForm} />
      )}
      <Button
        icon="download"
        label="Download"
        onClick={() => download('value', new Uint8Array(bytes))}
      />
    </>
  )
  const description = `${contentType ?? 'No content type'} · ${formatBytes(bytes.length)}`
  return (
    <Card title={props.title} description={description} actions={actions}>
      {bytes.length === 0 ? (
        <p class="quiet">The value is empty.</p>
      ) : (
        <Code text={shown} label="value" wrap />
      )}
      {props.children && <div class="row">{props.children}</div>}
    </Card>
  )
}

function History(props: KeyProps & { latest: number | undefined; edit: Edit }): JSX.Element {
  const { table, edit } = props
  const { path, query } = usePlace()
  const [cursor] = useParam('cursor')
  const [revision] = useNumberParam('revision')
  const route = url`history/${toBase64(props.keyBytes).replaceAll('/', '_')}`
  const paging = { encoding: 'base64url', descending: true, limit: VERSIONS_PER_PAGE, cursor }
  const history = useLoad(
    `${props.latest} ${cursor}`,
    (signal) => readPage(table.name, route, { query: paging, signal }),
    { keep: true },
  )
  const entries = history.data?.entries ?? []
  const at = entries.findIndex((entry) => entry.revision === revision)
  const [chosen, older] = at < 0 ? [] : entries.slice(at)
  const change = useMemo(
    () => chosen && older && comparable(older.values, chosen.values),
    [chosen, older],
  )
  const description = `A replaced value stays for ${formatDuration(table.historyMs)}.`
  return (
    <Section title="History" description={description}>
      <Loaded resource={history}>
        {(page) => (
          <>
            <Table
              label="History"
              columns={[
                { id: 'revision', label: 'Revision', cell: (row) => row.revision },
                ...VERSION_COLUMNS,
              ]}
              rows={page.entries}
              rowKey={(row) => row.revision}
              rowHref={(row) => href(path, { ...query, revision: row.revision })}
              isSelected={(row) => row === chosen}
              empty={<Empty icon="clock" title="No version is kept" />}
            />
            <CursorPager page={page} />
          </>
        )}
      </Loaded>
      {change && <Diff label={`Revision ${older?.revision} to ${revision}`} {...change} />}
      {chosen?.values.slice(0, SIBLINGS_PER_PAGE).map((value) => (
        <ValueCard title={`Revision ${revision}`} value={value}>
          {edit && revision !== props.latest && (
            <Button onClick={() => edit(`Restore revision ${revision}`, value)}>Restore</Button>
          )}
        </ValueCard>
      ))}
    </Section>
  )
}
