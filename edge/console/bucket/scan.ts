// Reads the lists of archives page by page, each store by itself. The first pass shows its pages as
// they arrive. Later passes replace the list at their end, and a long list is read less often.
import { useEffect, useMemo, useState } from 'preact/hooks'
import type { ArchivePage, StoreInfo } from '../../inventory/types.ts'
import { ApiError, api, asApiError, url } from '../app/api.ts'
import { pause } from '../app/hooks.ts'
import { isRefused } from '../app/session.ts'
import { useStore } from '../app/store.ts'
import { partitionsOf, type Listing, type PartitionRow } from './inventory.ts'

/** The pause between passes, for each page that the last one took. */
const REST_MS = 10_000
const RETRY_MS = 3_000
/** A pass ends here, so that the page's memory is bounded. */
const PARTITIONS_MAX = 100_000
const TIMEOUT_MS = 30_000

/** A store's list and the state of its pass. */
export interface StoreScan extends Listing {
  /** The partitions that the first pass has yet to look at. Null before its first page. */
  readonly left: number | null
  readonly isCut: boolean
  readonly error?: ApiError | undefined
}

/** The lists of all stores. */
export interface Scan {
  readonly listings: readonly StoreScan[]
  readonly partitions: readonly PartitionRow[]
}

const unread = (store: Listing['store']): StoreScan => {
  return { store, partitions: [], findings: [], isComplete: false, isCut: false, left: null }
}

async function follow(
  path: string,
  store: Listing['store'],
  signal: AbortSignal,
  show: (scan: StoreScan) => void,
): Promise<void> {
  let [shown, pass, pages] = [unread(store), unread(store), 0]
  let cursor: string | null = null
  while (!signal.aborted) {
    try {
      const page: ArchivePage = await api(path, {
        query: { store: store.name, cursor },
        signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]),
      })
      const partitions = [...pass.partitions, ...page.partitions]
      const findings = [...pass.findings, ...page.findings]
      const isCut = page.next !== null && partitions.length + findings.length >= PARTITIONS_MAX
      pass = { store, partitions, findings, isCut, isComplete: page.next === null, left: page.left }
      cursor = isCut ? null : page.next
      pages++
      if (cursor === null || !(shown.isComplete || shown.isCut)) shown = pass
      show(shown)
      if (cursor !== null) continue
      await pause(pages * REST_MS, signal)
      ;[pass, pages] = [unread(store), 0]
    } catch (cause) {
      const error = asApiError(cause)
      show({ ...shown, error })
      if (error.status >= 400 && !error.isTransient) return
      await pause(RETRY_MS, signal)
    }
  }
}

/** Lists one topic, or all for ''. A null topic lists nothing. */
export function useScan(stores: readonly StoreInfo[], topic: string | null): Scan {
  const key = `${stores.map(({ name }) => name).join()}/${topic}`
  const [state, setState] = useState({ key, scans: new Map<string, StoreScan>() })
  useEffect(() => {
    if (topic === null) return undefined
    const closed = new AbortController()
    const path = topic === '' ? '/v1/bucket/topics' : url`/v1/bucket/topics/${topic}`
    const scans = new Map<string, StoreScan>()
    for (const store of stores) {
      void follow(path, store, closed.signal, (scan) => {
        if (!closed.signal.aborted) setState({ key, scans: scans.set(store.name, scan) })
      })
    }
    return () => closed.abort()
    // A pass that an expired login has ended starts again after the next one.
  }, [key, useStore(isRefused)])
  return useMemo(() => {
    const scans = state.key === key ? state.scans : undefined
    const listings = stores.map((store): StoreScan => {
      const scan = scans?.get(store.name) ?? unread(store)
      if (store.error === null || scan.partitions.length + scan.findings.length > 0) return scan
      const problem = { title: `The store ${store.name} cannot be used`, detail: store.error }
      return { ...unread(store), error: new ApiError(503, problem) }
    })
    return { listings, partitions: partitionsOf(listings) }
  }, [state, key, stores.map(({ error }) => error).join()])
}
