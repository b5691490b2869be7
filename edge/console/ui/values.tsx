// Small displays of single values: badges, figures, facts, meters and times.
import type { ComponentChildren, JSX } from 'preact'
import { formatAgo, formatTime } from './format.ts'

/** What a colour means. */
export type Tone = 'neutral' | 'good' | 'warn' | 'bad' | 'info'

/** A word or two on a coloured ground. `dot` marks a state, as opposed to a kind. */
export function Badge(props: {
  readonly tone?: Tone | undefined
  readonly dot?: boolean
  readonly title?: string | undefined
  readonly children: ComponentChildren
}): JSX.Element {
  const { tone = 'neutral', dot = false, title, children } = props
  return (
    <span class={`badge tone-${tone}${dot ? ' dot' : ''}`} title={title}>
      {children}
    </span>
  )
}

/** A strip of Stat figures. */
export function Stats({ children }: { readonly children: ComponentChildren }): JSX.Element {
  return <dl class="stats">{children}</dl>
}

/** A key figure. It must be inside Stats. */
export function Stat(props: {
  readonly label: string
  readonly value: ComponentChildren
  readonly hint?: ComponentChildren
  readonly tone?: Tone | undefined
}): JSX.Element {
  return (
    <div class="stat">
      <dt>{props.label}</dt>
      <dd class={props.tone ? `stat-value toned tone-${props.tone}` : 'stat-value'}>
        {props.value}
      </dd>
      {props.hint && <dd class="stat-hint">{props.hint}</dd>}
    </div>
  )
}

/** Names and values in two columns. A null or undefined value leaves its line out. */
export function Facts(props: {
  readonly facts: readonly (readonly [string, ComponentChildren])[]
}): JSX.Element {
  return (
    <dl class="facts">
      {props.facts
        .filter(([, value]) => value !== undefined && value !== null)
        .map(([name, value]) => (
          <>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </>
        ))}
    </dl>
  )
}

/** A bar that is filled to `share`, from 0 to 1. It shows usage or progress. */
export function Meter(props: {
  readonly share: number
  readonly label: string
  readonly tone?: Tone | undefined
}): JSX.Element {
  const percent = Math.round(Math.min(1, Math.max(0, props.share || 0)) * 100)
  return (
    <span
      class={`meter tone-${props.tone ?? 'good'}`}
      role="progressbar"
      aria-label={props.label}
      aria-valuenow={percent}
    >
      <span style={{ width: `${percent}%` }} />
    </span>
  )
}

/** A time as `5 min ago`, with the exact time as its tooltip. */
export function Ago({ ms }: { readonly ms: number | null | undefined }): JSX.Element {
  return (
    <span class="nowrap" title={formatTime(ms)}>
      {formatAgo(ms)}
    </span>
  )
}
