// The records of one topic, a tab of the topic's page. The URL decides whether the list shows a
// tail or a search. Both are objects that run on their own, and ask for a render when they change.
import type { JSX } from 'preact'
import { useEffect, useLayoutEffect, useMemo, useState } from 'preact/hooks'
import type { TopicInfo } from '../../../src/ports/upstream.ts'
import { url } from '../app/api.ts'
import { useApi, useLoad } from '../app/hooks.ts'
import { useMay } from '../app/rights.ts'
import { setParams, usePlace } from '../app/router.ts'
import { useSession } from '../app/session.ts'
import { Button, Checkbox, download, Loaded, Notice, Toolbar } from '../ui/index.ts'
import { formatNumber } from '../ui/index.ts'
import { PartitionControl, SearchControl, StartControl } from './controls.tsx'
import { Detail } from './detail.tsx'
import { indexOf, List } from './list.tsx'
import { ProduceDialog } from './produce.tsx'
import { Search } from './search.ts'
import { modeOf, MODES, positionOf, searchQuery, startQuery } from './selection.ts'
import type { Mode, Selection } from './selection.ts'
import { Bars, isRunning, Nothing, Notices, SearchStatus, TailStatus } from './status.tsx'
import type { Source } from './status.tsx'
import { PARTITIONS_MAX, Tail } from './tail.ts'

/** A topic gains partitions rarely, and its description grows with them. */
const TOPIC_MS = 15_000
/** The shortest time between two renders for new records. */
const RENDER_MS = 50

/** The view at `#/topics/{topic}/records`. */
export function RecordsView(props: {
  readonly topic: string
  readonly isReadOnly: boolean
}): JSX.Element {
  const { topic, isReadOnly } = props
  const { query } = usePlace()
  const may = useMay()
  const [isProducing, setProducing] = useState(false)
  const [jumps, setJumps] = useState(0)
  const info = useApi<TopicInfo>(url`/v1/topics/${topic}`, { everyMs: TOPIC_MS })
  // Without a broker or the right to see schemas, records are shown as they are stored.
  const registry = useSession()?.hasBrokers === false ? null : '/subjects'
  const subjects =
    useApi<string[]>(registry, { query: { subjectPrefix: `:*:${topic}-` } }).data ?? []
  const hasSchema = subjects.some((name) => name.replace(/^:\.[^:]+:|-(key|value)$/g, '') === topic)
  const decode = query['decode'] === undefined ? hasSchema : query['decode'] === 'true'
  const jump = (): void => setJumps((count) => count + 1)
  const view = ({ partitions }: TopicInfo): JSX.Element => {
    const selection = { topic, partitions, decode, ...positionOf(query, partitions) }
    const produce = !isReadOnly && may('write', 'topic', topic) && (
      <Button kind="primary" icon="plus" label="Produce" onClick={() => setProducing(true)}>
        <span class="optional">Produce</span>
      </Button>
    )
    return (
      <div class="records">
        <Toolbar>
          <PartitionControl {...selection} />
          <StartControl start={selection.start} isSearch={Boolean(query['search'])} onJump={jump} />
          <div class="records-actions">
            <SearchControl
              text={query['filter'] ?? query['search'] ?? ''}
              mode={modeOf(query['by'])}
              onSearch={jump}
            />
            {produce}
          </div>
        </Toolbar>
        <Records selection={selection} jumps={jumps} onJump={jump} />
        {isProducing && (
          <ProduceDialog {...{ selection, subjects }} onClose={() => setProducing(false)} />
        )}
      </div>
    )
  }
  // The tail reports a failure itself, so the topic's stale description needs no warning.
  return info.data ? view(info.data) : <Loaded resource={info}>{view}</Loaded>
}

function Records(props: { selection: Selection; jumps: number; onJump: () => void }): JSX.Element {
  const { selection, jumps, onJump } = props
  const { topic, partitions, partition, decode } = selection
  const { query } = usePlace()
  const { search = '', filter = '' } = query
  const mode = modeOf(query['by'])
  const { source, render } = useSource(selection, search === '' ? null : [mode, search], jumps)
  const { rows } = source
  const tail = source instanceof Tail ? source : null
  if (tail) rows.filter(filter, MODES[mode][2])
  const chosen = /^\d{1,10}:\d{1,15}$/.exec(query['record'] ?? '')?.[0]
  const choose = (record: string | null): void => setParams({ record })
  const toLatest = (): void => {
    rows.isFollowing = true
    render()
    if (tail?.isLive !== false) return
    setParams({ ...startQuery({ kind: 'end' }), record: null })
    onJump()
  }
  useKeys({
    Escape: () => choose(null),
    End: toLatest,
    ' ': () => (isRunning(source) ? source.stop() : source.start()),
  })
  const save = (): void =>
    download(`${topic}.ndjson`, rows.shown.map((record) => `${JSON.stringify(record)}\n`).join(''))
  const track = tail?.tracks.find((one) => chosen?.startsWith(`${one.partition}:`))
  return (
    <>
      <Notices source={source} />
      {tail && partition === null && partitions > PARTITIONS_MAX && (
        <Notice>
          The list follows the first {PARTITIONS_MAX} of {formatNumber(partitions)} partitions.
          Enter a partition to see another. A search covers all of them.
        </Notice>
      )}
      <div class="records-box">
        <div class="records-status">
          {source instanceof Tail ? (
            <TailStatus tail={source} onLatest={toLatest} />
          ) : (
            <SearchStatus search={source} />
          )}
          <Checkbox
            label="Decode by schema"
            value={decode}
            onChange={(value) => setParams({ decode: value })}
          />
          <Button
            kind="quiet"
            small
            icon="download"
            label="Download the listed records"
            disabled={rows.shown.length === 0}
            onClick={save}
          />
        </div>
        <div class="records-main">
          <List
            rows={rows}
            filter={tail ? `${mode} ${filter}` : ''}
            term={tail ? filter : search}
            chosen={chosen}
            onChoose={choose}
            isLive={tail?.isLive === true}
            onMoved={render}
          >
            <Nothing source={source} partitions={partitions} />
          </List>
          {chosen !== undefined && (
            <Detail
              key={`${chosen} ${decode}`}
              selection={selection}
              id={chosen}
              listed={rows.all[indexOf(rows.all, chosen)]}
              localStart={track?.bounds.localStart ?? 0}
              onClose={() => choose(null)}
            />
          )}
        </div>
        {tail && <Bars tracks={tail.tracks} />}
      </div>
    </>
  )
}

/** Runs a tail, or a search for `terms`. It starts again whenever an argument changes. */
function useSource(selection: Selection, terms: [Mode, string] | null, jumps: number) {
  const [, setState] = useState({})
  const render = (): void => setState({})
  const source = useMemo((): Source => {
    let timer: ReturnType<typeof setTimeout> | undefined
    const changed = (): void => {
      timer ??= setTimeout(() => {
        timer = undefined
        render()
      }, RENDER_MS)
    }
    if (terms === null) return new Tail(selection, changed)
    return new Search(selection.topic, searchQuery(selection, ...terms), changed)
  }, [JSON.stringify([selection, terms, jumps])])
  useLayoutEffect(() => {
    source.start()
    return () => source.stop()
  }, [source])
  // A login reloads everything on the page.
  useLoad('login', async () => {
    if (source.error?.status === 401) source.start()
  })
  // Scrolling and filtering make room for more records.
  useEffect(() => {
    if (source instanceof Tail) source.wake()
  })
  return { source, render }
}

/** Handles keys that are pressed outside of controls. Escape also works inside them. */
function useKeys(actions: Readonly<Record<string, () => void>>): void {
  useLayoutEffect(() => {
    const press = (event: KeyboardEvent): void => {
      const { key, ctrlKey, metaKey, altKey } = event
      const own = key === 'Escape' ? 'dialog' : 'dialog, input, select, button, a, pre'
      if (ctrlKey || metaKey || altKey || (event.target as Element).closest(own)) return
      actions[key]?.()
      if (key in actions && key !== 'Escape') event.preventDefault()
    }
    addEventListener('keydown', press)
    return () => removeEventListener('keydown', press)
  })
}
