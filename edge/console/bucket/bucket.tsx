// The Bucket area. Its views read the bucket alone, so they work while every broker is down.
import type { JSX } from 'preact'
import { useRef } from 'preact/hooks'
import type { StoreInfo } from '../../inventory/types.ts'
import { useApi, type Resource } from '../app/hooks.ts'
import { href, type AreaProps } from '../app/router.ts'
import { Badge, LinkButton, Loaded, NotFound, Page, Section, Tabs } from '../ui/index.ts'
import { ArchiveView, TopicArchive } from './archive.tsx'
import { CostView } from './cost.tsx'
import { ExportView } from './export.tsx'
import { IcebergTable, IcebergView } from './iceberg.tsx'
import { IntakeView } from './intake.tsx'
import { useScan } from './scan.ts'
import { StoresView } from './stores.tsx'
import { VerifyView, useVerifier } from './verify.tsx'

const STORES_EVERY_MS = 15_000

/** The tabs by their path, and whether each needs the list of all archives. */
const VIEWS = [
  ['', 'Archive', ArchiveView, true],
  ['cost', 'Cost', CostView, true],
  ['verify', 'Verify', VerifyView, true],
  ['stores', 'Stores', StoresView, true],
  ['intake', 'Intake', IntakeView, false],
  ['export', 'Export', ExportView, false],
  ['iceberg', 'Iceberg', IcebergView, false],
] as const

const TABS = VIEWS.map(([id, label]) => ({ id, label, href: href(['bucket', id].filter(Boolean)) }))

const useStores = (): Resource<StoreInfo[]> =>
  useApi('/v1/bucket/stores', { everyMs: STORES_EVERY_MS })

/** The archive, for an overview without brokers. It is empty if the gateway has no store. */
export function ArchiveSection(): JSX.Element | null {
  const { data: stores } = useStores()
  const scan = useScan(stores ?? [], '')
  if (stores === undefined) return null
  const actions = <LinkButton href={href(['bucket'])}>Open the bucket</LinkButton>
  return (
    <Section title="In the bucket" description="The archive needs no broker." actions={actions}>
      <ArchiveView stores={stores} scan={scan} pageSize={10} />
    </Section>
  )
}

/** The views below `#/bucket`. */
export function BucketArea({ path: [tab = '', topic] }: AreaProps): JSX.Element {
  const resource = useStores()
  const stores = resource.data ?? []
  const [, , View, needsList = false] = VIEWS.find(([id]) => id === tab) ?? []
  const isListing = useRef(false)
  isListing.current ||= needsList
  const scan = useScan(stores, isListing.current ? '' : null)
  const verifier = useVerifier()
  if (tab === 'iceberg' && topic !== undefined) return <IcebergTable topic={topic} />
  if (tab === 'topics' && topic !== undefined) {
    return <TopicArchive resource={resource} topic={topic} />
  }
  if (View === undefined) return <NotFound />
  const failing = stores.filter(({ error }) => error !== null).map(({ name }) => name)
  const badges = (
    <>
      {stores[0]?.isEncrypted && <Badge tone="info">Encrypted</Badge>}
      {failing.map((name) => (
        <Badge tone="bad" dot>
          Store {name} fails
        </Badge>
      ))}
      {verifier.run?.stop && <Badge dot>Verifying</Badge>}
    </>
  )
  const description = stores[0]?.url && <code>{stores[0].url}</code>
  return (
    <Page title="Bucket" badges={badges} description={description}>
      <Tabs tabs={TABS} current={tab} />
      {/* Brokers alone can serve an export. */}
      {tab === 'export' ? (
        <ExportView />
      ) : (
        <Loaded resource={resource}>
          {() => <View stores={stores} scan={scan} verifier={verifier} />}
        </Loaded>
      )}
    </Page>
  )
}
