// Says what a tail or a search is doing, how far it has come, and why its list is empty.
import type { JSX } from 'preact'
import { setParams } from '../app/router.ts'
import { Badge, Button, Empty, ErrorNotice, Failure, Loading, Meter, Notice } from '../ui/index.ts'
import { formatBytes, formatNumber, formatPercent, plural, type Tone } from '../ui/index.ts'
import { Search } from './search.ts'
import { BARS_MAX, type Tail, type Track } from './tail.ts'

/** The source of the list. */
export type Source = Tail | Search

const STATES: Readonly<Record<Source['state'], readonly [string, Tone]>> = {
  opening: ['Opening', 'neutral'],
  reading: ['Reading', 'info'],
  searching: ['Searching', 'info'],
  waiting: ['Trying again', 'warn'],
  paused: ['Paused', 'neutral'],
  complete: ['Search complete', 'good'],
  failed: ['Stopped', 'bad'],
}

/** Whether the source runs, or tries to. */
export const isRunning = ({ state }: Source): boolean =>
  state !== 'paused' && state !== 'failed' && state !== 'complete'

const isArchiveOnly = (source: Source): boolean =>
  source instanceof Search
    ? source.progress.isArchiveEnd
    : source.tracks.some(({ bounds }) => bounds.isArchiveEnd === true)

function State({ state: [text, tone] }: { state: readonly [string, Tone] }): JSX.Element {
  return (
    <span role="status">
      <Badge dot tone={tone}>
        {text}
      </Badge>
    </span>
  )
}

/** The state of a tail and its buttons. */
export function TailStatus(props: {
  readonly tail: Tail
  readonly onLatest: () => void
}): JSX.Element {
  const { tail, onLatest } = props
  const { rows, isLive, behind, rate } = tail
  let state = STATES[tail.state]
  if (isLive) state = isArchiveOnly(tail) ? ['End of the archive', 'neutral'] : ['Live', 'good']
  else if (tail.state === 'reading' && !rows.hasRoom) state = ['Scroll down for more', 'info']
  const passing =
    rows.shown.length === rows.all.length ? '' : `${formatNumber(rows.shown.length)} of `
  const held = tail.tracks.reduce((sum, track) => sum + (track.held ?? 0), 0)
  const counts = [
    passing + plural(rows.all.length, 'record'),
    ...(behind > rate ? [`${formatNumber(behind)} to come`] : []),
    ...(held > 0 ? [`${formatNumber(held)} held back by an open transaction`] : []),
    ...(rate > 0 ? [`${formatNumber(rate)} a second`] : []),
  ]
  return (
    <>
      <State state={state} />
      <span class="records-count">{counts.join(', ')}</span>
      {!(isLive && rows.isFollowing) && tail.state !== 'opening' && (
        <Button small icon="down" aria-keyshortcuts="End" onClick={onLatest}>
          To the latest
        </Button>
      )}
      <Toggle source={tail} labels={['Pause', 'Resume']} />
    </>
  )
}

/** The progress of a search and its buttons. */
export function SearchStatus({ search }: { readonly search: Search }): JSX.Element {
  const { share, records, bytes } = search.progress
  const { length } = search.rows.all
  const isComplete = search.state === 'complete'
  return (
    <>
      <State state={STATES[search.state]} />
      {!isComplete && <Meter label="Progress of the search" share={share} />}
      <span class="records-count">
        {!isComplete && `${formatPercent(Math.min(share, 0.99))}, `}
        {plural(search.hits, 'hit')} in {plural(records, 'record')}, {formatBytes(bytes)}
        {length < search.hits && `. The list keeps the last ${formatNumber(length)}`}
      </span>
      {!isComplete && <Toggle source={search} labels={['Stop', 'Continue']} />}
      <Button small onClick={() => setParams({ search: null, filter: null, record: null })}>
        End search
      </Button>
    </>
  )
}

function Toggle({ source, labels }: { source: Source; labels: [string, string] }): JSX.Element {
  const runs = isRunning(source)
  return (
    <Button
      small
      icon={runs ? 'pause' : 'play'}
      aria-keyshortcuts="Space"
      onClick={() => (runs ? source.stop() : source.start())}
    >
      {labels[runs ? 0 : 1]}
    </Button>
  )
}

/** The failure of a source, and what its records lack. */
export function Notices({ source }: { readonly source: Source }): JSX.Element {
  const { error, rows } = source
  let note = source instanceof Search ? null : source.note
  if (source instanceof Search && source.skipped !== null) {
    const { partition, from, to, reason } = source.skipped.last
    const range = `Offsets ${from} to ${to - 1} of partition ${partition}`
    note = [
      `The search skipped ${plural(source.skipped.count, 'offset')}`,
      `${range} are ${reason}.`,
    ]
  }
  return (
    <>
      {/* The frame's banner reports a server that does not answer. */}
      {rows.shown.length > 0 && error?.type !== 'unreachable' && <ErrorNotice error={error} />}
      {note && (
        <Notice tone="warn" title={note[0]}>
          {note[1]}
        </Notice>
      )}
      {isArchiveOnly(source) && (
        <Notice title="These records come from the bucket">
          Newer ones may exist, but reading them needs a broker.
        </Notice>
      )}
    </>
  )
}

/** The reason for an empty list. */
export function Nothing(props: {
  readonly source: Source
  readonly partitions: number
}): JSX.Element {
  const { source, partitions } = props
  const { error, state } = source
  if (error !== undefined) return <Failure error={error} />
  if (source instanceof Search) {
    if (isRunning(source)) return <Loading label="No hit so far" />
    return (
      <Empty icon="search" title={state === 'complete' ? 'No record matches' : 'No hit so far'} />
    )
  }
  if (source.rows.all.length > 0) {
    return (
      <Empty icon="search" title="None of the loaded records has that text">
        Press Enter in the box to search all records.
      </Empty>
    )
  }
  if (state === 'paused') return <Empty icon="pause" title="No records were loaded" />
  if (state === 'opening' || source.behind > 0) return <Loading />
  if (isArchiveOnly(source)) return <Empty icon="bucket" title="The bucket has no records here" />
  const { length } = source.tracks
  const where = length === 1 ? 'in this partition' : 'in these partitions'
  return source.tracks.every(({ bounds }) => bounds.start === bounds.end) ? (
    <Empty icon="topic" title={`No records ${length < partitions ? where : 'yet'}`}>
      They show here as soon as they are written.
    </Empty>
  ) : (
    <Empty icon="clock" title="Nothing from here on yet">
      New records will show here. There are earlier ones.
    </Empty>
  )
}

/** Each partition's offsets, with the part that is only in the archive and the tail's position. */
export function Bars({ tracks }: { readonly tracks: readonly Track[] }): JSX.Element {
  const bar = ({ partition, bounds: { start, end, localStart = start }, at }: Track) => {
    const last = Math.max(end, at)
    const percent = (offset: number): string =>
      `${(100 * Math.max(offset - start, 0)) / Math.max(last - start, 1)}%`
    const archived = localStart > start ? `, ${formatNumber(localStart - start)} archived` : ''
    const range = last === start ? 'empty' : `${formatNumber(start)} to ${formatNumber(last - 1)}`
    return (
      <li key={partition} title={`Partition ${partition}: ${range}${archived}`}>
        <b>{partition}</b>
        <span class="records-bar">
          <span style={{ width: percent(at) }} />
          <span style={{ width: percent(localStart) }} />
        </span>
        <span class={tracks.length > 8 ? 'unseen' : undefined}>{range + archived}</span>
      </li>
    )
  }
  return (
    <ul class="records-bars" aria-label="Offsets of the partitions">
      {tracks.slice(0, BARS_MAX).map(bar)}
      {tracks.length > BARS_MAX && <li>and {tracks.length - BARS_MAX} more</li>}
    </ul>
  )
}
