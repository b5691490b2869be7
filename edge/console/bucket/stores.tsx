// The gateway's stores, and how far each secondary store is behind.
import type { JSX } from 'preact'
import type { StoreInfo } from '../../inventory/types.ts'
import { href } from '../app/router.ts'
import { Ago, Badge, Card, Code, Empty, Facts, Grid, Notice, Section } from '../ui/index.ts'
import { Table, cut, formatBytes, formatDuration, formatNumber, plural } from '../ui/index.ts'
import type { Column } from '../ui/index.ts'
import { sumOf, type SecondaryLag, type PartitionRow } from './inventory.ts'
import { Scanned, type ViewProps } from './parts.tsx'
import type { Scan } from './scan.ts'
import { alterLine } from './snippets.ts'

const KINDS: Readonly<Record<StoreInfo['kind'], string>> = {
  s3: 'S3 or compatible',
  gcs: 'Google Cloud Storage',
  azure: 'Azure Blob Storage',
  r2: 'Cloudflare R2',
  file: 'Directory',
  memory: 'Memory, lost when the broker stops',
}

interface Behind extends SecondaryLag {
  readonly row: PartitionRow
}

const COLUMNS: readonly Column<Behind>[] = [
  {
    id: 'topic',
    label: 'Topic',
    grow: true,
    cell: ({ row }) => row.topic,
    sort: ({ row }) => row.topic,
  },
  { id: 'partition', label: 'Partition', numeric: true, cell: ({ row }) => row.partition },
  {
    id: 'mirror',
    label: 'Secondary store',
    cell: ({ store }) => store,
    sort: ({ store }) => store,
  },
  { id: 'primary', label: 'Primary', optional: true, cell: ({ row }) => row.store },
  {
    id: 'offsets',
    label: 'Offsets behind',
    numeric: true,
    cell: ({ offsets }) => formatNumber(offsets),
    sort: ({ offsets }) => offsets,
  },
  {
    id: 'time',
    label: 'Time behind',
    numeric: true,
    optional: true,
    cell: ({ ms }) => (ms === null ? 'Has nothing yet' : formatDuration(ms)),
    sort: ({ ms }) => ms,
  },
]

/** The view of the primary and secondary stores. */
export function StoresView({ stores, scan }: ViewProps): JSX.Element {
  const lags = scan.partitions.flatMap((row) => row.lags.map((lag) => ({ ...lag, row })))
  const mirrored = scan.partitions.filter((row) => row.lags.length > 0).length
  const isWhole = scan.listings.every(({ isComplete, error }) => isComplete && !error)
  return (
    <>
      <Grid>
        {stores.map((store) => (
          <StoreCard store={store} scan={scan} />
        ))}
      </Grid>
      <Section
        title="Lag of secondary stores"
        description="A secondary store has the same objects as the primary. Reads fail over to it."
      >
        {stores.length === 1 ? (
          <NoSecondaries title="There is no secondary store" />
        ) : (
          <Scanned scan={scan}>
            <Table
              label="Partitions whose secondary store is behind"
              columns={COLUMNS}
              rows={lags.filter(({ offsets }) => offsets > 0)}
              sort="-offsets"
              rowKey={({ row, store }) => `${store}/${row.topic}/${row.partition}`}
              rowHref={({ row }) => href(['bucket', 'topics', row.topic])}
              empty={
                !isWhole ? (
                  <Empty icon="clock" title="The lag is unknown until every store is read" />
                ) : lags.length === 0 ? (
                  <NoSecondaries title="No archived topic has a secondary store" />
                ) : (
                  <Empty icon="good" title="Every secondary store is in sync">
                    The secondary stores of {plural(mirrored, 'partition')} end where their
                    primaries do.
                  </Empty>
                )
              }
            />
          </Scanned>
        )}
      </Section>
    </>
  )
}

function StoreCard({ store, scan }: { readonly store: StoreInfo; readonly scan: Scan }) {
  const { name, kind, url, error, isEncrypted, snapshotMs } = store
  const listing = scan.listings.find((one) => one.store.name === name)
  const own = listing?.isComplete === true ? listing.partitions : undefined
  const count = (isMirror: boolean): string | undefined =>
    own && plural(own.filter((row) => row.isMirror === isMirror).length, 'partition')
  const state = (
    <>
      {isEncrypted && <Badge tone="info">Encrypted</Badge>}
      <Badge tone={error === null ? 'good' : 'bad'} dot>
        {error === null ? 'Reachable' : 'Failing'}
      </Badge>
    </>
  )
  return (
    <Card title={name} actions={state}>
      {error !== null && <Notice tone="bad">{cut(error, 1000)}</Notice>}
      <Facts
        facts={[
          ['Type', KINDS[kind]],
          ['URL', url && <code>{url}</code>],
          ['Size', own && formatBytes(sumOf(own, (row) => row.objectBytes))],
          ['Primary of', count(false)],
          ['Secondary for', scan.listings.length > 1 ? count(true) : null],
          ['Last snapshot', error === null ? snapshotMs ? <Ago ms={snapshotMs} /> : 'None' : null],
        ]}
      />
    </Card>
  )
}

function NoSecondaries({ title }: { readonly title: string }): JSX.Element {
  return (
    <Empty icon="bucket" title={title}>
      <p>
        Give brokers and gateways a second store with <code>--mirror cold=URL</code>, and list both
        for a topic.
      </p>
      <Code label="command" text={alterLine('TOPIC', 'tier.stores=main,cold')} />
    </Empty>
  )
}
