// Pieces that several views of the bucket share.
import type { ComponentChildren, JSX } from 'preact'
import { must } from '../../../src/base/assert.ts'
import type { StoreInfo } from '../../inventory/types.ts'
import { useParam } from '../app/router.ts'
import { Badge, Failure, Loading, Notice, Select, cut, formatNumber, plural } from '../ui/index.ts'
import { sumOf, type PartitionRow } from './inventory.ts'
import type { Scan } from './scan.ts'

/** What each view of the bucket gets. */
export interface ViewProps {
  readonly stores: readonly StoreInfo[]
  readonly scan: Scan
}

/** Shows its children once a store has answered, below a note on what they still lack. */
export function Scanned(props: {
  readonly scan: Scan
  readonly children: ComponentChildren
}): JSX.Element {
  const { listings, partitions } = props.scan
  const failed = listings.filter(({ error }) => error !== undefined && error.status !== 0)
  const running = listings.filter((one) => !one.isComplete && !one.isCut && !one.error)
  const left = sumOf(running, (one) => one.left ?? 0)
  const progress = `Reading manifests: ${plural(left, 'partition')} left`
  if (partitions.length === 0 && listings.every(({ findings }) => findings.length === 0)) {
    if (running.length > 0) return <Loading label={left > 0 ? progress : 'Reading manifests'} />
    const error = listings.every(({ isComplete }) => !isComplete) && listings[0]?.error
    if (error) return <Failure error={error} />
  }
  return (
    <>
      {failed.map(({ store, error, left }) => (
        <Notice
          tone="warn"
          title={`The store ${store.name} is ${left === null ? 'left out' : 'out of date'} here`}
        >
          {cut(error?.message ?? '', 1000)}
        </Notice>
      ))}
      {listings.some(({ isCut }) => isCut) && (
        <Notice tone="warn" title="The list ends after 100,000 partitions">
          <code>stratalog tier ls</code> lists all of them.
        </Notice>
      )}
      {left > 0 && (
        <p class="row quiet" role="status">
          <span class="spinner" />
          {progress}
        </p>
      )}
      {props.children}
    </>
  )
}

/** Says whether the secondary stores of some partitions have caught up. Null if they have none. */
export function SecondaryState(props: {
  readonly rows: readonly PartitionRow[]
}): JSX.Element | null {
  const { rows } = props
  const lags = rows.flatMap((row) => row.lags)
  const behind = sumOf(lags, ({ offsets }) => offsets)
  if (rows.some(({ isMirror }) => isMirror)) {
    return (
      <Badge tone="warn" dot title="No store that answers has the primary">
        Only a secondary store
      </Badge>
    )
  }
  if (lags.length === 0) return null
  return (
    <Badge tone={behind > 0 ? 'warn' : 'good'} dot>
      {behind > 0 ? `${formatNumber(behind)} behind` : 'In sync'}
    </Badge>
  )
}

/** Returns the store that the URL names, and a control for it if there are several. */
export function useStoreChoice(stores: readonly StoreInfo[]): [StoreInfo, ComponentChildren] {
  const [name, setName] = useParam('store', 'main')
  const store = stores.find((one) => one.name === name) ?? must(stores[0], 'There is a store')
  const options = stores.map((one) => one.name)
  const control = <Select label="Store" value={store.name} options={options} onChange={setName} />
  return [store, stores.length > 1 && control]
}

/** Returns the URL of a route, for use outside the page. */
export const absolute = (path: string): string => new URL(`.${path}`, location.href).href
