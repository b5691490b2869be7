// Creates a table, shows and changes its settings, and deletes it. One route both creates and
// changes, so each request says with a condition which of the two it means.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { ConflictMode } from '../../../src/services/tables/ports/tables.ts'
import { api, url } from '../app/api.ts'
import { reloadAll } from '../app/hooks.ts'
import { useMay } from '../app/rights.ts'
import { href, navigate } from '../app/router.ts'
import { Badge, Button, Card, ConfirmDialog, Facts, FormDialog, Grid, Select } from '../ui/index.ts'
import { TextField, formatPercent, plural, toast } from '../ui/index.ts'
import type { TableState } from './entries.ts'
import { DURATION_RULE, durationText, parseDuration } from './expiry.ts'

/** The name of each mode, and what it does. */
export const CONFLICTS: Readonly<Record<ConflictMode, readonly [string, string]>> = {
  ordered: ['Ordered', 'The leader orders all writes. Writers coordinate with conditions.'],
  siblings: ['Siblings', 'Concurrent values all stay until a client merges them.'],
  'last-write-wins': ['Last write wins', 'Of concurrent values, the later one stays.'],
}

/** Parses lines of `name = path`. Returns null if one is malformed or a name repeats. */
function parseIndexes(text: string): Record<string, string> | null {
  const lines = text.match(/\S.*/g) ?? []
  const pairs = lines.map((line) => /^([^\s=]+)\s*=\s*(\S+)\s*$/.exec(line)?.slice(1) ?? [])
  const indexes = Object.fromEntries(pairs.filter((pair) => pair.length > 0)) as Record<
    string,
    string
  >
  return Object.keys(indexes).length === lines.length ? indexes : null
}

const textsOf = (table?: TableState) => ({
  name: table?.name ?? '',
  partitions: '6',
  ttlMs: durationText(table?.ttlMs ?? 0),
  historyMs: durationText(table?.historyMs ?? 0),
  indexes: Object.entries(table?.indexes ?? {})
    .map((pair) => pair.join(' = '))
    .join('\n'),
})

/** Changes `table`, or creates one. A change sends only the fields that were edited. */
export function TableDialog(props: {
  readonly table?: TableState
  readonly onClose: () => void
}): JSX.Element {
  // The page may find other indexes, or a later table of the same name, while the dialog is open.
  const [table] = useState(props.table)
  const initial = textsOf(table)
  const [texts, setTexts] = useState(initial)
  const [conflicts, setConflicts] = useState<ConflictMode>('ordered')
  const field = (name: keyof typeof texts) => ({
    value: texts[name],
    onChange: (value: string) => setTexts({ ...texts, [name]: value }),
  })
  const parsed = {
    ttlMs: parseDuration(texts.ttlMs),
    historyMs: parseDuration(texts.historyMs),
    indexes: parseIndexes(texts.indexes),
  }
  const submit = async (): Promise<void> => {
    const { name } = texts
    const edited = Object.entries(parsed).filter(
      ([member]) => texts[member as keyof typeof parsed] !== initial[member as keyof typeof parsed],
    )
    const ifIndexes = table?.id && texts.indexes !== initial.indexes ? table.indexes : undefined
    const fixed = table
      ? { ifId: table.id, ifIndexes }
      : { partitions: Number(texts.partitions), conflicts }
    await api(url`/v1/tables/${name}`, {
      method: 'PUT',
      headers: { [table ? 'if-match' : 'if-none-match']: '*' },
      json: { ...fixed, ...Object.fromEntries(edited) },
    })
    toast(`${table ? 'Changed' : 'Created'} the table ${name}.`)
    reloadAll()
    if (table === undefined) navigate(href(['tables', name]))
  }
  const warning = table ? ' A shorter time deletes older keys at once.' : ''
  const modes = Object.entries(CONFLICTS).map(
    ([mode, [name]]) => [mode as ConflictMode, name] as const,
  )
  return (
    <FormDialog
      title={table ? 'Change the settings' : 'Create a table'}
      action={table ? 'Save' : 'Create'}
      disabled={/^\.{0,2}$/.test(texts.name) || Object.values(parsed).includes(null)}
      wide={table === undefined}
      onSubmit={submit}
      onClose={props.onClose}
    >
      {table === undefined && (
        <>
          <TextField label="Name" mono required {...field('name')} />
          <Grid>
            <TextField
              label="Partitions"
              type="number"
              min={1}
              required
              hint="A table cannot gain partitions later."
              {...field('partitions')}
            />
            <Select
              label="Concurrent writes"
              options={modes}
              hint={`${CONFLICTS[conflicts][1]} This cannot change later.`}
              value={conflicts}
              onChange={setConflicts}
            />
          </Grid>
        </>
      )}
      <Grid>
        <TextField
          label="Time to live"
          placeholder="For ever"
          hint={`Keys expire this long after their last write, such as 30 min.${warning}`}
          error={parsed.ttlMs === null ? DURATION_RULE : null}
          {...field('ttlMs')}
        />
        <TextField
          label="History"
          placeholder="None"
          hint="A replaced value stays readable this long, such as 7 d."
          error={parsed.historyMs === null ? DURATION_RULE : null}
          {...field('historyMs')}
        />
      </Grid>
      <TextField
        label="Indexes"
        mono
        rows={3}
        placeholder="city = $.address.city"
        hint="One name and JSON path on each line."
        error={parsed.indexes === null ? 'Write each index once, as name = $.path.' : null}
        {...field('indexes')}
      />
    </FormDialog>
  )
}

/** The settings of a table. */
export function Settings({ table }: { readonly table: TableState }): JSX.Element {
  const may = useMay()
  const { name } = table
  const [isChanging, setChanging] = useState(false)
  const [doomed, setDoomed] = useState<TableState>()
  const remove = async (): Promise<void> => {
    await api(url`/v1/tables/${name}`, { method: 'DELETE', query: { id: doomed?.id } })
    toast(`Deleted the table ${name}.`)
    navigate(href(['tables']))
  }
  const indexes = Object.entries(table.indexes).map(([index, path]) => {
    const share = table.indexProgress[index] ?? 1
    const building = share < 1 && <Badge tone="info">{formatPercent(share)} built</Badge>
    return [
      index,
      <span class="row">
        <code>{path}</code>
        {building}
      </span>,
    ] as const
  })
  return (
    <>
      <Grid>
        <Card title="Table">
          <Facts
            facts={[
              ['Concurrent writes', CONFLICTS[table.conflicts].join('. ')],
              ['Time to live', durationText(table.ttlMs) || 'For ever'],
              ['History', durationText(table.historyMs) || 'None'],
              ['Partitions', table.partitions],
              ['Replicas', table.replicas],
              ['Topic', <a href={href(['topics', name])}>{name}</a>],
            ]}
          />
        </Card>
        <Card title="Indexes">
          {indexes.length > 0 ? (
            <Facts facts={indexes} />
          ) : (
            <p class="quiet">The table has none.</p>
          )}
        </Card>
      </Grid>
      <div class="row">
        {may('alterConfigs', 'topic', name) && (
          <Button icon="edit" onClick={() => setChanging(true)}>
            Change settings
          </Button>
        )}
        {may('delete', 'topic', name) && (
          <Button kind="danger" icon="trash" onClick={() => setDoomed(table)}>
            Delete table
          </Button>
        )}
      </div>
      {isChanging && <TableDialog table={table} onClose={() => setChanging(false)} />}
      {doomed && (
        <ConfirmDialog
          title="Delete this table?"
          action="Delete"
          name={name}
          onSubmit={remove}
          onClose={() => setDoomed(undefined)}
        >
          <p>This deletes its topic and its {plural(table.keys, 'key')}. It cannot be undone.</p>
        </ConfirmDialog>
      )}
    </>
  )
}
