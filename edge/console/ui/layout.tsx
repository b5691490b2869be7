// The structure of a view: a Page holds Tabs, Toolbars, Cards and Sections, and spaces them evenly.
import type { ComponentChildren, JSX } from 'preact'
import { useEffect } from 'preact/hooks'
import { cut, formatCompact } from './format.ts'

/** A link with its text. */
export interface Link {
  readonly label: string
  readonly href: string
}

interface Titled {
  readonly title: string
  readonly description?: ComponentChildren
  /** Controls at the end of the title's line. */
  readonly actions?: ComponentChildren
  readonly children?: ComponentChildren
}

/** A view with its heading. It also names the browser's tab. */
export function Page(
  props: Titled & {
    /** The views above this one. */
    readonly crumbs?: readonly Link[]
    readonly badges?: ComponentChildren
  },
): JSX.Element {
  const { crumbs = [], badges, description, actions, children } = props
  const title = cut(props.title, 300)
  useEffect(() => void (document.title = `${title} · Stratalog`), [title])
  return (
    <div class="page">
      <div class="page-head">
        <div class="page-title">
          {crumbs.length > 0 && (
            <nav class="crumbs" aria-label="Breadcrumb">
              {crumbs.map(({ label, href }) => (
                <a href={href}>{cut(label, 60)}</a>
              ))}
            </nav>
          )}
          <h1>{title}</h1>
          {badges}
        </div>
        {actions && <div class="row">{actions}</div>}
        {description && <p class="page-description">{description}</p>}
      </div>
      {children}
    </div>
  )
}

/** Links to the parts of a view. `current` is the id of the part that is shown. */
export function Tabs(props: {
  readonly tabs: readonly (Link & { readonly id: string; readonly count?: number | undefined })[]
  readonly current: string
  readonly label?: string
}): JSX.Element {
  return (
    <nav class="tabs" aria-label={props.label ?? 'Sections'}>
      {props.tabs.map(({ id, label, href, count }) => (
        <a key={id} href={href} aria-current={id === props.current ? 'page' : undefined}>
          {label}
          {count !== undefined && <span class="count">{formatCompact(count)}</span>}
        </a>
      ))}
    </nav>
  )
}

function Head({ title, description, actions }: Titled): JSX.Element {
  return (
    <div class="section-head">
      <div>
        <h2>{title}</h2>
        {description && <p class="quiet">{description}</p>}
      </div>
      {actions && <div class="row">{actions}</div>}
    </div>
  )
}

/** A heading above content that has its own border, such as a Table. */
export function Section(props: Titled): JSX.Element {
  return (
    <section class="section">
      <Head {...props} />
      {props.children}
    </section>
  )
}

/** A bordered box. */
export function Card({ title, ...props }: Partial<Titled>): JSX.Element {
  return (
    <section class="card">
      {title !== undefined && <Head title={title} {...props} />}
      {props.children}
    </section>
  )
}

/** A line of filters and buttons that wraps. `end` goes to the right. */
export function Toolbar(props: {
  readonly children?: ComponentChildren
  readonly end?: ComponentChildren
}): JSX.Element {
  return (
    <div class="toolbar">
      {props.children}
      {props.end && <div class="row toolbar-end">{props.end}</div>}
    </div>
  )
}

/** Columns of equal width, as many as fit. */
export function Grid({ children }: { readonly children: ComponentChildren }): JSX.Element {
  return <div class="grid">{children}</div>
}
