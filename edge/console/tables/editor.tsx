// The form that writes a key. If the key has changed since the form opened, the write fails. The
// form then shows the other change, keeps the draft, and writes again only after a confirmation.
import type { JSX } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { Entry, Value } from '../../../src/services/tables/ports/tables.ts'
import { reloadAll, useAction } from '../app/hooks.ts'
import { Button, Card, Checkbox, Diff, ErrorNotice, FileButton, Grid } from '../ui/index.ts'
import { Notice, Segmented, Select, TextField, Toolbar } from '../ui/index.ts'
import { formatAgo, formatBytes, formatDuration, formatTime, toast } from '../ui/index.ts'
import { indentJson } from '../ui/json.ts'
import { bytesOf, comparable, hexOf, typedOf, type Form } from './bytes.ts'
import type { TableState } from './entries.ts'
import { DURATION_RULE, expiryOf, parseDuration, type Expiry } from './expiry.ts'
import { readKey, serverNowMs, writeKey } from './requests.ts'

/** A longer text makes typing slow. */
const TYPED_LENGTH_MAX = 256 * 1024
/** The gateway's default limit of a request. */
const FILE_BYTES_MAX = 16 * 1024 * 1024

/** The message for hex that `bytesOf` refuses. */
export const HEX_RULE = 'Type pairs of hex digits, such as 00 ff.'
/** The value with which a new key starts. */
export const NO_VALUE: Value = { bytes: new Uint8Array(0), contentType: 'application/json' }

/** `bytes` is null while the text is invalid. */
interface Draft {
  readonly form: Form
  readonly text: string
  readonly bytes: Uint8Array | null
}

const draftOf = (bytes: Uint8Array): Draft => ({ ...typedOf(bytes), bytes })

/** The form. It reads `seen` and `value` only when it opens. */
export function Editor(props: {
  readonly title?: string
  readonly table: TableState
  /** Null while a new key is invalid. */
  readonly keyBytes: Uint8Array | null
  readonly seen: Entry | null
  readonly value: Value
  readonly onSaved: (key: Uint8Array) => void
  readonly onCancel: () => void
  /** The fields of a new key. */
  readonly children?: JSX.Element
}): JSX.Element {
  const { table, keyBytes: key, seen } = props
  const [draft, setDraft] = useState(() => draftOf(props.value.bytes))
  const [type, setType] = useState(props.value.contentType ?? '')
  const [expiry, setExpiry] = useState(expiryOf(seen, table.ttlMs))
  const [ttl, setTtl] = useState('1 h')
  const [found, setFound] = useState<{ key: Uint8Array; current: Entry | null }>()
  const [isConfirmed, setConfirmed] = useState(false)
  const form = useRef<HTMLFormElement>(null)
  // The button that opened the form is gone.
  useEffect(() => form.current?.querySelector<HTMLElement>('.input')?.focus(), [])
  const conflict = found?.key === key ? found : undefined
  const value = useMemo(
    () => draft.bytes && { bytes: draft.bytes, contentType: type === '' ? null : type },
    [draft.bytes, type],
  )
  const typedMs = parseDuration(ttl) || null
  const isTtlValid = expiry !== 'after' || typedMs !== null
  const isReady = key && value && isTtlValid && (conflict === undefined || isConfirmed)
  const save = useAction(async () => {
    if (!isReady) return
    const leftMs = (seen?.expiresMs ?? 0) - serverNowMs()
    if (expiry === 'keep' && leftMs <= 0) throw new Error('That expiry has passed. Choose another.')
    const ttlMs = { table: undefined, never: 0, keep: leftMs, after: typedMs ?? 0 }[expiry]
    const write = { key, value, ttlMs, seen: conflict ? conflict.current : seen }
    if (await writeKey(table.name, write)) {
      toast('Saved the key.')
      props.onSaved(key)
      return
    }
    setConfirmed(false)
    setFound({ key, current: await readKey(table.name, key) })
    reloadAll()
  })
  const submit = (event: Event): void => {
    event.preventDefault()
    save.run()
  }
  const expiries: [Expiry, string][] = [
    ['table', `As the table: ${table.ttlMs ? `after ${formatDuration(table.ttlMs)}` : 'never'}`],
    ['after', 'After a time'],
    ['never', 'Never'],
  ]
  if (seen?.expiresMs) expiries.unshift(['keep', `As before: ${formatTime(seen.expiresMs)}`])
  return (
    <Card {...(props.title && { title: props.title })}>
      <form ref={form} class="stack" onSubmit={submit}>
        {props.children}
        <ValueField draft={draft} isJson={/\bjson\b/i.test(type)} onChange={setDraft} />
        <Grid>
          <TextField label="Content type" mono placeholder="none" value={type} onChange={setType} />
          <Select label="Expires" options={expiries} value={expiry} onChange={setExpiry} />
          {expiry === 'after' && (
            <TextField
              label="Time to live"
              error={isTtlValid ? null : DURATION_RULE}
              value={ttl}
              onChange={setTtl}
            />
          )}
        </Grid>
        {conflict && <Conflict seen={seen} current={conflict.current} mine={value} />}
        {conflict && (
          <Checkbox
            label="Overwrite it with my value"
            value={isConfirmed}
            onChange={setConfirmed}
          />
        )}
        <ErrorNotice error={save.error} />
        <div class="row">
          <Button type="submit" kind="primary" busy={save.isBusy} disabled={!isReady}>
            Save
          </Button>
          <Button onClick={props.onCancel}>Cancel</Button>
        </div>
      </form>
    </Card>
  )
}

function ValueField(props: {
  draft: Draft
  isJson: boolean
  onChange: (draft: Draft) => void
}): JSX.Element {
  const { draft, onChange } = props
  const { form, text, bytes } = draft
  const type = (next: string): void => onChange({ form, text: next, bytes: bytesOf(next, form) })
  const isLarge = text.length > TYPED_LENGTH_MAX
  const indented = props.isJson && form !== 'hex' && !isLarge ? indentJson(text) : text
  const convert = useAction((wanted: Form) => {
    if (bytes === null) return
    const next = wanted === 'hex' ? { form: wanted, text: hexOf(bytes), bytes } : draftOf(bytes)
    if (wanted === 'text' && next.form === 'hex') throw new Error('These bytes are not plain text.')
    onChange(next)
  })
  const load = useAction(async (file: File) => {
    if (file.size > FILE_BYTES_MAX) throw new Error('The file is too large for a value.')
    onChange(draftOf(new Uint8Array(await file.arrayBuffer())))
  })
  const size = formatBytes(bytes?.length)
  return (
    <>
      {isLarge ? (
        <Notice title={`The value has ${size}, which is too much to edit here`}>
          Saving keeps it as it is. To change it, download it, edit the file and load that.
        </Notice>
      ) : (
        <TextField
          label="Value"
          mono
          rows={10}
          hint={indented === null && text !== '' ? `${size}. This is not valid JSON.` : size}
          error={bytes === null ? HEX_RULE : null}
          value={text}
          onChange={type}
        />
      )}
      <Toolbar>
        <Segmented<Form>
          label="Form of the value"
          options={[
            ['text', 'Text'],
            ['hex', 'Hex'],
          ]}
          value={form === 'hex' ? form : 'text'}
          onChange={convert.run}
        />
        <FileButton onFile={load.run}>Load a file</FileButton>
        {indented !== null && indented !== text && (
          <Button onClick={() => type(indented)}>Indent JSON</Button>
        )}
      </Toolbar>
      <ErrorNotice error={load.error ?? convert.error} />
    </>
  )
}

function Conflict(props: {
  seen: Entry | null
  current: Entry | null
  mine: Value | null
}): JSX.Element {
  const { seen, current, mine } = props
  const values = current?.values ?? []
  const theirs = useMemo(() => comparable(seen?.values ?? [], values), [seen, current])
  const ours = useMemo(() => mine && comparable(values, [mine]), [current, mine])
  const title = seen === null ? 'The key already exists' : 'The key changed while you edited it'
  return (
    <>
      <div role="alert">
        <Notice tone="warn" title={title}>
          Your value was not saved.{' '}
          {current === null
            ? 'The key was deleted, or it expired.'
            : `Revision ${current.revision} was written ${formatAgo(current.timestampMs)}.`}
          {current?.expiresMs && ` It expires ${formatAgo(current.expiresMs)}.`}
        </Notice>
      </div>
      <Grid>
        {seen !== null && <Diff label="The other change" {...theirs} />}
        {ours && <Diff label="What saving would change" {...ours} />}
      </Grid>
    </>
  )
}
