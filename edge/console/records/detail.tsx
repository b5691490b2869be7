// The panel with one record. It loads the record if the list lacks it, or has only its start.
import type { JSX } from 'preact'
import { useMemo, useRef } from 'preact/hooks'
import type { Bytes, LogRecord } from '../../search/messages.ts'
import { api, ApiError, credentials, url } from '../app/api.ts'
import { useLoad } from '../app/hooks.ts'
import { href } from '../app/router.ts'
import { Button, Code, Copy, cut, download, ErrorNotice, Facts, Loading } from '../ui/index.ts'
import { formatBytes, formatNumber, formatTime } from '../ui/index.ts'
import { bytesOf, DUMP_BYTES, formatted, textOf } from './bytes.ts'
import type { Selection } from './selection.ts'

const HEADERS_MAX = 100

interface DetailProps {
  readonly selection: Selection
  /** `PARTITION:OFFSET` */
  readonly id: string
  readonly listed: LogRecord | undefined
  /** The first offset of the partition that is not only in the archive. */
  readonly localStart: number
  readonly onClose: () => void
}

/** One record. Give it a key that changes with the record. */
export function Detail({ selection, id, listed, localStart, onClose }: DetailProps): JSX.Element {
  const { topic, decode } = selection
  const [partition = 0, offset = 0] = id.split(':').map(Number)
  const path = url`/v1/topics/${topic}/partitions/${partition}/records`
  // The list may evict the record while the panel is open.
  const kept = useRef(listed)
  kept.current ??= listed
  const load = async (signal: AbortSignal): Promise<LogRecord> => {
    const query = { offset, limit: 1, decode: decode || null }
    const [found] = (await api<{ records: LogRecord[] }>(path, { query, signal })).records
    if (found?.offset === offset) return { ...found, partition }
    const detail = 'It may have been compacted or aborted, or is not written yet.'
    throw new ApiError(404, { title: `There is no record at offset ${offset}`, detail })
  }
  const isPartial = kept.current === undefined || kept.current.isCut === true
  const whole = useLoad(isPartial ? id : null, load, { timeoutMs: 120_000 })
  const record = whole.data ?? kept.current
  const link = href(['topics', topic, 'records'], { partition, offset, record: id, decode })
  return (
    <aside class="record-detail" aria-label="The chosen record">
      <div class="row">
        <h2>
          Partition {partition}, offset {offset}
        </h2>
        <Button kind="quiet" small icon="close" label="Close" onClick={onClose} />
      </div>
      <ErrorNotice error={whole.error} />
      {record === undefined ? (
        whole.error === undefined && <Loading />
      ) : (
        <>
          <Facts
            facts={[
              [
                'Time',
                record.timestamp < 0 ? 'None' : formatTime(record.timestamp, { millis: true }),
              ],
              ['Unix time', record.timestamp < 0 ? null : `${record.timestamp} ms`],
              ['Read from', offset < localStart ? 'The archive' : null],
            ]}
          />
          <div class="row">
            {record.isCut !== true && <Copy text={() => JSON.stringify(record)}>Copy as JSON</Copy>}
            <Copy text={new URL(link, location.href).href}>Copy link</Copy>
            {/* A link cannot send credentials. */}
            {record.value !== null && Object.keys(credentials.headers()).length === 0 && (
              <a href={`.${path}?format=raw&offset=${offset}`} target="_blank">
                Raw value
              </a>
            )}
          </div>
          {(['key', 'value'] as const).map((part) => (
            <Part
              title={part === 'key' ? 'Key' : 'Value'}
              bytes={record[part]}
              file={record.isCut === true ? null : `${topic}-${partition}-${offset}-${part}`}
            />
          ))}
          <Headers headers={record.headers} />
        </>
      )}
    </aside>
  )
}

/** `file` names its download. It is null while only the start of the record is there. */
function Part(props: { title: string; bytes: Bytes; file: string | null }): JSX.Element {
  const { title, bytes, file } = props
  const { kind, text } = useMemo(() => formatted(bytes), [bytes])
  const stored = useMemo(
    () => (bytes === null || file === null ? null : bytesOf(bytes)),
    [bytes, file],
  )
  const size = stored?.length ?? 0
  const notes = [
    kind === 'null' && title === 'Value' ? 'null, a tombstone' : kind,
    ...(size > 0 ? [formatBytes(size)] : []),
    ...(file === null && text !== '' ? ['perhaps only its start'] : []),
    ...(kind === 'binary' && size > DUMP_BYTES ? [`the first ${formatBytes(DUMP_BYTES)}`] : []),
  ]
  const name = `${file}.${{ JSON: 'json', text: 'txt' }[kind as string] ?? 'bin'}`
  return (
    <section class="record-part">
      <div class="row">
        <h3>{title}</h3>
        <span class="quiet small">{notes.join(' · ')}</span>
        {stored !== null && size > 0 && (
          <Button
            kind="quiet"
            small
            icon="download"
            label={`Download ${title.toLowerCase()}`}
            onClick={() => download(name, stored)}
          />
        )}
      </div>
      {text !== '' && <Code text={text} label={title.toLowerCase()} wrap={kind !== 'binary'} />}
    </section>
  )
}

function Headers({ headers }: Pick<LogRecord, 'headers'>): JSX.Element | null {
  if (headers.length === 0) return null
  const facts = headers
    .slice(0, HEADERS_MAX)
    .map(([name, value]): [string, JSX.Element] => [
      cut(textOf(name)),
      value === null ? <i>null</i> : <code>{cut(textOf(value), 2_000)}</code>,
    ])
  return (
    <section class="record-part">
      <h3>Headers</h3>
      <Facts facts={facts} />
      {headers.length > HEADERS_MAX && (
        <p class="quiet">
          The first {HEADERS_MAX} of {formatNumber(headers.length)}.
        </p>
      )}
    </section>
  )
}
