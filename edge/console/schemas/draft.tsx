// The form that checks a schema against a subject, and registers it. A verdict belongs to the exact
// request that got it, so it disappears with the next edit.
import type { JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { api } from '../app/api.ts'
import { reloadAll, useAction, useDebounced } from '../app/hooks.ts'
import { useMay } from '../app/rights.ts'
import { href, navigate } from '../app/router.ts'
import { Button, Card, Diff, ErrorNotice, Grid, Notice, Select, TextField } from '../ui/index.ts'
import { Toolbar, cut, toast } from '../ui/index.ts'
import { indentJson } from '../ui/json.ts'
import { TYPE_NAMES, schemaText, versionsPath } from './registry.ts'
import type { Reference, SchemaType, Version } from './registry.ts'

/** Indenting a longer schema could take it over the registry's limit. */
const INDENTED_LENGTH_MAX = 500_000
const REASONS_MAX = 100
const EXAMPLES: Readonly<Record<SchemaType, string>> = {
  AVRO: '{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}',
  JSON: '{"type": "object", "properties": {"id": {"type": "integer"}}}',
  PROTOBUF: 'syntax = "proto3";\nmessage Order { int64 id = 1; }',
}

/** Starts from `latest`. Without `subject`, the person names one. */
export function Draft(props: {
  readonly subject?: string
  readonly latest?: Version | undefined
}): JSX.Element {
  const { latest } = props
  const [subject, setSubject] = useState(props.subject ?? '')
  const [schemaType, setType] = useState(latest?.schemaType ?? 'AVRO')
  const [references, setReferences] = useState(latest?.references ?? [])
  const [schema, setSchema] = useState(() => {
    const text = latest ? schemaText(latest) : ''
    return latest && text.length > INDENTED_LENGTH_MAX ? latest.schema : text
  })
  const [verdict, setVerdict] = useState<{ asked: string; reasons: readonly string[] }>()
  const may = useMay()
  const mayRegister = props.subject === undefined || may('write', 'subject', subject)
  const json = { schemaType, schema, references }
  const asked = JSON.stringify([subject, json])
  const send = useAction(async (isRegistering: boolean) => {
    setVerdict(undefined)
    const path = versionsPath(subject)
    const { messages } = await api<{ messages: string[] }>(`/compatibility${path}`, {
      method: 'POST',
      query: { verbose: true },
      json,
      isRead: true,
    })
    if (!isRegistering || messages.length > 0) {
      setVerdict({ asked, reasons: messages })
      return
    }
    const added = await api<Version>(path, { method: 'POST', json })
    toast(`The schema is version ${added.version}, with the id ${added.id}.`)
    reloadAll()
    navigate(href(['schemas', added.subject], { version: added.version }))
  })
  const settled = useDebounced(schema, 400)
  const change = useMemo(
    () => latest && { before: schemaText(latest), after: indentJson(settled) ?? settled.trimEnd() },
    [latest, settled],
  )
  const isEmpty = subject === '' || schema.trim() === ''
  return (
    <>
      <Card>
        <Grid>
          {props.subject === undefined && (
            <TextField
              label="Subject"
              mono
              hint="The values of the topic orders use the subject orders-value."
              value={subject}
              onChange={setSubject}
            />
          )}
          <div class="row">
            <Select
              label="Type"
              options={Object.entries(TYPE_NAMES) as [SchemaType, string][]}
              value={schemaType}
              onChange={setType}
            />
          </div>
        </Grid>
        <TextField
          label="Schema"
          mono
          rows={16}
          placeholder={EXAMPLES[schemaType]}
          value={schema}
          onChange={setSchema}
        />
        <References references={references} onChange={setReferences} />
        <div role="status" hidden={verdict?.asked !== asked}>
          {verdict?.asked === asked && <Verdict reasons={verdict.reasons} />}
        </div>
        <ErrorNotice error={send.error} />
        <div class="row">
          {mayRegister && (
            <Button
              kind="primary"
              busy={send.isBusy}
              disabled={isEmpty}
              onClick={() => send.run(true)}
            >
              Register
            </Button>
          )}
          <Button busy={send.isBusy} disabled={isEmpty} onClick={() => send.run(false)}>
            Check compatibility
          </Button>
        </div>
      </Card>
      {change && <Diff label={`Version ${latest?.version} to this schema`} {...change} />}
    </>
  )
}

function Verdict({ reasons }: { reasons: readonly string[] }): JSX.Element {
  if (reasons.length === 0) return <Notice tone="good" title="The schema is compatible" />
  return (
    <Notice tone="bad" title="The schema is not compatible">
      {reasons.slice(0, REASONS_MAX).map((reason) => (
        <p>{cut(reason.charAt(0).toUpperCase() + reason.slice(1), 1000)}.</p>
      ))}
    </Notice>
  )
}

function References(props: {
  references: readonly Reference[]
  onChange: (references: readonly Reference[]) => void
}): JSX.Element {
  const { references, onChange } = props
  const row = (reference: Reference, at: number): JSX.Element => {
    const set = (change: Partial<Reference>): void =>
      onChange(references.with(at, { ...reference, ...change }))
    return (
      <Toolbar>
        <TextField
          label="Reference name"
          mono
          value={reference.name}
          onChange={(name) => set({ name })}
        />
        <TextField
          label="Its subject"
          mono
          value={reference.subject}
          onChange={(subject) => set({ subject })}
        />
        <TextField
          label="Its version"
          type="number"
          min={1}
          placeholder="Latest"
          value={reference.version < 0 ? '' : String(reference.version)}
          onChange={(text) => set({ version: Number(text || -1) })}
        />
        <Button
          kind="quiet"
          icon="trash"
          label="Remove reference"
          onClick={() => onChange(references.toSpliced(at, 1))}
        />
      </Toolbar>
    )
  }
  const add = (): void => onChange([...references, { name: '', subject: '', version: -1 }])
  return (
    <>
      {references.map(row)}
      <div>
        <Button small icon="plus" onClick={add}>
          Add a reference
        </Button>
      </div>
    </>
  )
}
