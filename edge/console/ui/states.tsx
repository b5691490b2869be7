// What a view shows instead of data, or above it: loading, empty, forbidden and failed states.
import type { ComponentChildren, JSX } from 'preact'
import { ApiError } from '../app/api.ts'
import type { Resource } from '../app/hooks.ts'
import { Button, LinkButton } from './button.tsx'
import { cut } from './format.ts'
import { Icon, type IconName } from './icon.tsx'
import { Page } from './layout.tsx'

const MESSAGE_LENGTH_MAX = 1000

/** A message in the flow of a view. */
export function Notice(props: {
  readonly tone?: 'info' | 'good' | 'warn' | 'bad'
  readonly title?: string | undefined
  readonly actions?: ComponentChildren
  readonly children?: ComponentChildren
}): JSX.Element {
  const { tone = 'info', title, actions, children } = props
  return (
    <div class={`notice tone-${tone}`} role={tone === 'bad' ? 'alert' : undefined}>
      <Icon name={tone} />
      <div class="notice-text">
        {title !== undefined && <b>{title}</b>}
        {children && <div>{children}</div>}
      </div>
      {actions && <div class="row">{actions}</div>}
    </div>
  )
}

/** The error of an action, or nothing. */
export function ErrorNotice(props: { readonly error: ApiError | undefined }): JSX.Element | null {
  if (props.error === undefined) return null
  return (
    <Notice tone="bad" title={props.error.title}>
      {cut(props.error.message, MESSAGE_LENGTH_MAX)}
    </Notice>
  )
}

/** Says that there is nothing to show, why, and what to do. */
export function Empty(props: {
  readonly title: string
  readonly icon?: IconName
  readonly actions?: ComponentChildren
  readonly children?: ComponentChildren
}): JSX.Element {
  return (
    <div class="empty">
      {props.icon && <Icon name={props.icon} />}
      <b>{props.title}</b>
      {props.children && <div class="empty-text">{props.children}</div>}
      {props.actions && <div class="row">{props.actions}</div>}
    </div>
  )
}

/** A spinner. It appears late, so that a quick answer does not flicker. */
export function Loading({ label = 'Loading' }: { readonly label?: string }): JSX.Element {
  return (
    <div class="loading" role="status">
      <span class="spinner" />
      {label}
    </div>
  )
}

/** The state of a view whose data cannot be loaded. */
export function Failure(props: {
  readonly error: ApiError
  readonly onRetry?: () => void
  /** What the URL names, such as `topic`. The API's words for a 404 are meant for programmers. */
  readonly what?: string | undefined
}): JSX.Element {
  const { error, onRetry, what } = props
  if (error.status === 404 && what !== undefined) {
    const detail = 'Check its name. It may have been deleted.'
    return <Failure error={new ApiError(404, { title: `No such ${what}`, detail })} />
  }
  const icon = ({ 401: 'lock', 403: 'lock', 404: 'search', 501: 'info' } as const)[error.status]
  const retry = onRetry && icon === undefined && <Button onClick={onRetry}>Try again</Button>
  return (
    <div role="alert">
      <Empty icon={icon ?? 'warn'} title={error.title} actions={retry}>
        {cut(error.message, MESSAGE_LENGTH_MAX)}
      </Empty>
    </div>
  )
}

/** Renders a resource's data, or its loading or failed state. Stale data stays, with a warning. */
export function Loaded<T>(props: {
  readonly resource: Resource<T>
  /** See `Failure`. */
  readonly what?: string
  readonly children: (data: T) => ComponentChildren
}): JSX.Element {
  const { data, error, reload } = props.resource
  if (data === undefined)
    return error ? <Failure error={error} onRetry={reload} what={props.what} /> : <Loading />
  return (
    <>
      {/* The frame's banner reports a server that does not answer. */}
      {error !== undefined && error.status !== 0 && (
        <Notice tone="warn" title="This may be out of date">
          {cut(error.message, MESSAGE_LENGTH_MAX)}
        </Notice>
      )}
      {props.children(data)}
    </>
  )
}

/** The view for a URL that names nothing. */
export function NotFound(): JSX.Element {
  const home = <LinkButton href="#/">Go to the overview</LinkButton>
  return (
    <Page title="Not found">
      <Empty icon="search" title="The console has no such page" actions={home} />
    </Page>
  )
}
