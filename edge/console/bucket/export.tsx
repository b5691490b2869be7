// Exports a range of a topic. A link cannot carry a person's credentials, so with a login the page
// fetches the file itself. Without one, the browser downloads it, at any size.
import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { TopicInfo } from '../../../src/ports/upstream.ts'
import { request, url } from '../app/api.ts'
import { useAction, useApi, useDebounced, useLoad } from '../app/hooks.ts'
import { useMay } from '../app/rights.ts'
import { setParams, useChoice, usePlace } from '../app/router.ts'
import { hasLogin } from '../app/session.ts'
import { queryText } from '../app/url.ts'
import { Button, Card, Checkbox, Code, Empty, ErrorNotice, Loaded, Notice } from '../ui/index.ts'
import { Section, Select, SuggestField, TextField, download, toast } from '../ui/index.ts'
import { formatBytes, plural } from '../ui/index.ts'
import { absolute } from './parts.tsx'
import { PARTITIONS_MAX, offsetsIn, parametersOf, partitionsIn } from './selection.ts'
import { TOKEN, shellLine } from './snippets.ts'

/** The browser keeps a fetched file in memory or in its temporary storage. */
const FETCHED_BYTES_MAX = 2 ** 30

const FORMATS = [
  ['ndjson', 'NDJSON: one record a line'],
  ['csv', 'CSV: safe for spreadsheets'],
  ['parquet', 'Parquet: for query engines'],
  ['kafka', 'Kafka record batches'],
] as const
const RANGES = [
  ['all', 'All records'],
  ['time', 'Between two times'],
  ['offsets', 'Between two offsets'],
] as const

/** The export view. */
export function ExportView(): JSX.Element {
  const topics = useApi<TopicInfo[]>('/v1/topics')
  const may = useMay()
  return (
    <Loaded resource={topics}>
      {(all) =>
        all.length > 0 && may('read', 'topic') ? (
          <Form topics={all} />
        ) : (
          <Empty icon="download" title="There is no topic that you may read" />
        )
      }
    </Loaded>
  )
}

function Form({ topics }: { readonly topics: readonly TopicInfo[] }): JSX.Element {
  const form = usePlace().query
  const [format, setFormat] = useChoice('format', ['ndjson', 'csv', 'parquet', 'kafka'])
  const [range, setRange] = useChoice('range', ['all', 'time', 'offsets'])
  const bound = (name: string) => ({
    value: form[name] ?? '',
    onChange: (value: string) => setParams({ [name]: value }),
  })
  const topic = topics.find(({ name }) => name === form['topic'])
  const names = topics.map(({ name }) => name)
  const typed = bound('topic').value.toLowerCase()
  const isUnknown = !names.some((name) => name.toLowerCase().includes(typed))
  const count = topic?.partitions ?? Infinity
  const isSingle = format === 'kafka' || range === 'offsets'
  const parsed = partitionsIn(form['partitions'] ?? (isSingle ? '0' : ''), count)
  const isSeveral = isSingle && typeof parsed !== 'string' && parsed.length > 1
  const partitions = isSeveral ? 'Offsets and batches need a single partition.' : parsed
  const path =
    topic && typeof partitions !== 'string'
      ? url`/v1/archive/${topic.name}` +
        queryText(parametersOf({ ...form, format }, partitions, count))
      : null
  const others = topic && count > PARTITIONS_MAX ? `0-${PARTITIONS_MAX - 1} of ${count}` : 'All'
  return (
    <>
      <Card>
        <div class="field-row">
          <SuggestField
            label="Topic"
            placeholder="Choose a topic"
            suggestions={names}
            error={isUnknown ? 'You may read no topic of this name.' : null}
            {...bound('topic')}
          />
          <TextField
            label="Partitions"
            placeholder={isSingle ? '0' : others}
            error={typeof partitions === 'string' ? partitions : null}
            {...bound('partitions')}
          />
          <Select label="Format" value={format} options={FORMATS} onChange={setFormat} />
        </div>
        <div class="field-row">
          <Select label="Range" value={range} options={RANGES} onChange={setRange} />
          {range === 'time' && (
            <>
              <TextField label="From, in local time" type="datetime-local" {...bound('from')} />
              <TextField label="Before, in local time" type="datetime-local" {...bound('to')} />
            </>
          )}
          {range === 'offsets' && (
            <>
              <TextField label="From offset" placeholder="Start" {...bound('fromOffset')} />
              <TextField label="Before offset" placeholder="End" {...bound('toOffset')} />
            </>
          )}
        </div>
        <Checkbox
          label="Decode records that have a registered schema"
          disabled={format === 'kafka'}
          value={form['decode'] === 'true'}
          onChange={(isOn) => setParams({ decode: isOn || null })}
        />
        <Download path={path} />
      </Card>
      {path !== null && (
        <Section
          title="From a shell"
          description={hasLogin() && `Set ${TOKEN} to an API key or a token, or use -u NAME.`}
        >
          <Code
            label="command"
            text={shellLine(
              hasLogin() ? `curl -fOJ -H "Authorization: Bearer $${TOKEN}"` : 'curl -fOJ',
              absolute(path),
            )}
          />
        </Section>
      )}
    </>
  )
}

/** Returns the headers of an export. A response to HEAD has no reason, so a failure is repeated. */
async function preview(path: string, signal: AbortSignal): Promise<Headers> {
  const response = await request(path, { method: 'HEAD', signal }).catch(() =>
    request(path, { signal }),
  )
  await response.body?.cancel()
  return response.headers
}

async function fetchFile(path: string, signal: AbortSignal, seen: (bytes: number) => void) {
  const { body, headers } = await request(path, { signal })
  let bytes = 0
  const counter = new TransformStream<Uint8Array, Uint8Array>({
    transform(chunk, to) {
      seen((bytes += chunk.length))
      if (bytes > FETCHED_BYTES_MAX) to.error()
      else to.enqueue(chunk)
    },
  })
  const file = await new Response(body?.pipeThrough(counter)).blob().catch(() => {
    throw new Error(
      bytes > FETCHED_BYTES_MAX
        ? 'This page saves at most 1 GiB. Narrow the range, or use the command below.'
        : `The transfer broke off after ${formatBytes(bytes)}, so nothing was saved.`,
    )
  })
  const name = /filename="(.+)"/.exec(headers.get('content-disposition') ?? '')?.[1] ?? 'export'
  download(name, file)
  toast(`Saved ${name}, ${formatBytes(bytes)}`)
}

function Download({ path }: { readonly path: string | null }): JSX.Element {
  const settled = useDebounced(path)
  const promised = useLoad(settled, (signal) => preview(settled ?? '', signal))
  const headers = settled === path ? promised.data : undefined
  const [bytes, setBytes] = useState(0)
  const stop = useRef<AbortController>(null)
  useEffect(() => () => stop.current?.abort(), [])
  const save = useAction(async () => {
    if (!hasLogin()) {
      const link = { href: absolute(path ?? ''), download: '' }
      Object.assign(document.createElement('a'), link).click()
      return
    }
    const { signal } = (stop.current = new AbortController())
    setBytes(0)
    await fetchFile(path ?? '', signal, setBytes).catch((error: unknown) => {
      if (!signal.aborted) throw error
    })
  })
  const offsets = offsetsIn(headers?.get('stratalog-ranges') ?? '')
  const isSearching = headers?.has('stratalog-search-ends') === true
  const summary = isSearching
    ? `The range has ${plural(offsets, 'offset')}. Late records of those times follow.`
    : `The range has ${plural(offsets, 'offset')}, archived or not. Aborted records are left out.`
  return (
    <>
      {headers?.has('stratalog-cut') && (
        <Notice tone="warn" title="The export ends where the archive ends">
          No broker answers, so newer records may be missing.
        </Notice>
      )}
      <ErrorNotice error={promised.error ?? save.error} />
      <div class="row">
        <Button
          kind="primary"
          icon="download"
          busy={save.isBusy}
          disabled={headers === undefined && !save.isBusy}
          onClick={() => save.run()}
        >
          Download
        </Button>
        {save.isBusy && <Button onClick={() => stop.current?.abort()}>Stop</Button>}
        <p class="quiet">{save.isBusy ? `${formatBytes(bytes)} so far` : headers && summary}</p>
      </div>
    </>
  )
}
