// The dialog that appends one record. Sending the same record again after a failure is safe,
// because it keeps its idempotency key.
import type { JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { toBase64 } from '../../../src/base/base64.ts'
import { hex } from '../../../src/base/bytes.ts'
import { api, url } from '../app/api.ts'
import { useAction } from '../app/hooks.ts'
import { Field, formatBytes, FormDialog, Segmented, Select, TextField, toast } from '../ui/index.ts'
import type { Option } from '../ui/index.ts'
import { prepare, type Draft, type Format } from './draft.ts'
import type { Selection } from './selection.ts'

/** In base64, a larger file would exceed the limit of a request. */
const FILE_BYTES_MAX = 11 * 1024 * 1024

type Result = { readonly partition: number; readonly baseOffset: number } | { receipt: string }

/** `subjects` are those of the topic's keys and values that exist. */
export function ProduceDialog(props: {
  readonly selection: Selection
  readonly subjects: readonly string[]
  readonly onClose: () => void
}): JSX.Element {
  const { topic, partitions, partition } = props.selection
  const bySchema = (part: string): Option<Format>[] =>
    props.subjects.includes(`${topic}-${part}`) ? [['schema', 'JSON by schema']] : []
  const [draft, setDraft] = useState<Draft>({
    key: '',
    keyFormat: bySchema('key').length > 0 ? 'schema' : 'text',
    value: '',
    valueFormat: bySchema('value').length > 0 ? 'schema' : 'text',
    headers: '',
    partition: String(partition ?? ''),
  })
  const [file, setFile] = useState<string | null>(null)
  const { valueFormat } = draft
  const { query, body, errors } = useMemo(
    () => prepare(valueFormat === 'file' ? { ...draft, value: file ?? '' } : draft, partitions),
    [draft, file, partitions],
  )
  const id = useMemo(() => hex(crypto.getRandomValues(new Uint8Array(16))), [draft, file])
  const bind = <Name extends keyof Draft>(name: Name) => ({
    value: draft[name],
    onChange: (value: Draft[Name]) => setDraft((old) => ({ ...old, [name]: value })),
  })
  const send = async (): Promise<void> => {
    const headers = { 'content-type': 'application/json', 'idempotency-key': id }
    const path = url`/v1/topics/${topic}/records`
    const result = await api<Result>(path, { method: 'POST', query, headers, body })
    toast(
      'receipt' in result
        ? 'The record is in the intake of the bucket. It shows once a broker has appended it.'
        : `Appended to partition ${result.partition} at offset ${result.baseOffset}.`,
    )
  }
  const hint = {
    schema: `The latest version of ${topic}-value encodes it.`,
    hex: 'Two digits for each byte, like 00 ff.',
  }[valueFormat as string]
  return (
    <FormDialog
      wide
      title={`Produce to ${topic}`}
      action="Produce"
      disabled={Object.values(errors).some(Boolean) || (valueFormat === 'file' && file === null)}
      onSubmit={send}
      onClose={props.onClose}
    >
      <div class="produce-head">
        <TextField label="Key" mono placeholder="None" error={errors.key} {...bind('key')} />
        <Select<Format>
          label="Key format"
          options={[['text', 'Text'], ...bySchema('key'), ['hex', 'Hex']]}
          {...bind('keyFormat')}
        />
        <TextField
          label="Partition"
          placeholder="Automatic"
          error={errors.partition}
          {...bind('partition')}
        />
      </div>
      <Segmented<Format>
        label="Value format"
        options={[
          ['text', 'Text'],
          ...bySchema('value'),
          ['hex', 'Hex'],
          ['file', 'File'],
          ['null', 'Tombstone'],
        ]}
        value={valueFormat}
        onChange={(format) => {
          if (format !== valueFormat) setFile(null)
          bind('valueFormat').onChange(format)
        }}
      />
      {valueFormat === 'null' ? (
        <p class="quiet">The value is null. In a compacted topic it deletes the key.</p>
      ) : valueFormat === 'file' ? (
        <FileField onChange={setFile} />
      ) : (
        <TextField
          label="Value"
          mono
          rows={6}
          hint={hint}
          error={draft.value === '' ? null : errors.value}
          {...bind('value')}
        />
      )}
      <TextField
        label="Headers"
        mono
        rows={2}
        hint="One name=value a line."
        error={errors.headers}
        {...bind('headers')}
      />
    </FormDialog>
  )
}

/** Reports the file's content in base64, or null. */
function FileField({ onChange }: { onChange: (base64: string | null) => void }): JSX.Element {
  const { run, error } = useAction(async (file: File | undefined) => {
    onChange(null)
    if (file === undefined) return
    if (file.size > FILE_BYTES_MAX) throw new Error(`The limit is ${formatBytes(FILE_BYTES_MAX)}.`)
    onChange(toBase64(new Uint8Array(await file.arrayBuffer())))
  })
  return (
    <Field label="Value" hint="The file is stored byte for byte." error={error?.message}>
      {(wiring) => (
        <input type="file" onChange={(event) => run(event.currentTarget.files?.[0])} {...wiring} />
      )}
    </Field>
  )
}
