// What the views of security share: a list that the server filters and pages, the state of a
// feature that is off, and the way to send a change.
import type { ComponentChildren, JSX } from 'preact'
import type { Listed } from '../../../src/ports/admin/security.ts'
import { request, type RequestOptions } from '../app/api.ts'
import { reloadAll, useApi, useDebounced, type Resource } from '../app/hooks.ts'
import { setParams, useParam } from '../app/router.ts'
import type { Query } from '../app/url.ts'
import { Button, Code, Empty, Loaded, PAGE_SIZE, SearchField, Table, Toolbar } from '../ui/index.ts'
import { cut, toast, useTableState, type Column } from '../ui/index.ts'

/** Sends a change and confirms it. Everything is loaded again, because rights may have changed. */
export async function change(path: string, options: RequestOptions, done: string): Promise<void> {
  report(await request(path, { method: 'POST', ...options }), done)
  reloadAll()
}

/** Confirms a change, and names the brokers that may lack it. */
export function report({ headers }: Response, done: string): void {
  toast(done)
  const ids = headers.get('stratalog-unconfirmed-brokers')
  if (ids !== null) toast(`Access may go on. Broker ${ids} did not confirm this.`, 'bad')
}

/** Changes filters, and returns to the first page. */
export const setFilters = (changes: Query): void =>
  setParams({ ...changes, page: null, before: null })

/** The filter on one principal, which a link from another view sets. */
export function PrincipalFilter(): JSX.Element | null {
  const [principal] = useParam('principal')
  if (principal === '') return null
  const label = `Stop filtering by ${cut(principal, 40)}`
  return (
    <Button icon="close" label={label} onClick={() => setFilters({ principal: null })}>
      {cut(principal, 30)}
    </Button>
  )
}

/** A feature that brokers can lack, and the settings that turn it on. */
export interface Feature {
  readonly off: string
  readonly settings: string
  readonly warning?: string
}

/** ACLs and roles. */
export const AUTHORIZER: Feature = {
  off: 'The cluster enforces no ACLs',
  settings: 'authorizer.class.name=StandardAuthorizer\nsuper.users=User:admin',
  warning: 'They then refuse all but super users, so make sure that you can log in as one.',
}

/** Shows the toolbar and the data, unless the feature is off or the person may not see it. */
export function Filtered<T>(props: {
  readonly resource: Resource<T>
  readonly feature?: Feature | undefined
  readonly toolbar: ComponentChildren
  readonly children: (data: T) => ComponentChildren
}): JSX.Element {
  const { resource, feature } = props
  const { type, status = 0 } = resource.error ?? {}
  if (type === 'disabled' && feature !== undefined) {
    return (
      <Empty icon="shield" title={feature.off}>
        <div class="stack">
          <p>Add this to the settings of every broker, and restart them. {feature.warning}</p>
          <Code text={feature.settings} label="settings" />
        </div>
      </Empty>
    )
  }
  return (
    <>
      {status !== 403 && status !== 501 && props.toolbar}
      <Loaded resource={resource}>{props.children}</Loaded>
    </>
  )
}

/** A list with its search box. */
export function List<Item>(props: {
  readonly path: string
  /** The items' name in the plural, as within a sentence. */
  readonly noun: string
  readonly columns: readonly (Column<Item> | false)[]
  /** Further filters, and their controls. */
  readonly query?: Query
  readonly filters?: ComponentChildren
  readonly action: ComponentChildren
  readonly feature?: Feature
  /** Explains an empty list. */
  readonly children: ComponentChildren
}): JSX.Element {
  const { path, noun } = props
  const [search] = useParam('search')
  const filters = { ...props.query, search: useDebounced(search) }
  const offset = (useTableState().page - 1) * PAGE_SIZE
  const query = { ...filters, offset, limit: PAGE_SIZE }
  const resource = useApi<Listed<Item>>(path, { query, keep: true })
  const toolbar = (
    <Toolbar end={props.action}>
      <SearchField
        label={`Filter ${noun}`}
        value={search}
        onChange={(text) => setFilters({ search: text })}
      />
      {props.filters}
    </Toolbar>
  )
  const empty = Object.values(filters).some(Boolean) ? (
    <Empty icon="search" title={`No ${noun} match`} />
  ) : (
    <Empty title={`There are no ${noun}`}>{props.children}</Empty>
  )
  return (
    <Filtered resource={resource} feature={props.feature} toolbar={toolbar}>
      {({ total, items }) => (
        <Table
          label={`List of ${noun}`}
          columns={props.columns.filter((column) => column !== false)}
          rows={items}
          total={total}
          stacks
          rowKey={(item) => JSON.stringify(item)}
          empty={empty}
        />
      )}
    </Filtered>
  )
}
