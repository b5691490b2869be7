// The first view: is the cluster well, how busy is it, and how do I connect? It also greets a
// person who may not see the cluster, and a gateway that has only a bucket.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { ClusterStatus, Traffic } from '../../../src/ports/admin/cluster.ts'
import { api } from '../app/api.ts'
import { POLL_MS, reloadAll, useAction, useApi, type Resource } from '../app/hooks.ts'
import { href, useParam, type AreaProps } from '../app/router.ts'
import { ArchiveSection } from '../bucket/bucket.tsx'
import { Button, Card, Dialog, Empty, LinkButton, Loaded, Notice, Page } from '../ui/index.ts'
import { formatBytes, formatNumber, plural, Section, Stat, Stats, toast } from '../ui/index.ts'
import { Brokers, Problems, Verdict } from './health.tsx'
import { loadSample } from './sample.ts'
import { Connect, Welcome } from './start.tsx'
import { TrafficPlots } from './traffic.tsx'

/** The verdict visits every partition, so a large cluster is asked less often. */
const LARGE_PARTITIONS = 2000
const LARGE_POLL_MS = 30_000

/** The view at `#/`. */
export function OverviewArea(_: AreaProps): JSX.Element {
  const [isLarge, setLarge] = useState(false)
  const everyMs = isLarge ? LARGE_POLL_MS : POLL_MS
  const cluster = useApi<ClusterStatus>('/v1/admin/cluster', { everyMs })
  if (!isLarge && (cluster.data?.partitions ?? 0) > LARGE_PARTITIONS) setLarge(true)
  const traffic = useApi<Traffic>('/v1/admin/traffic', { everyMs: POLL_MS })
  const [dialog, setDialog] = useParam('dialog')
  const { data: status, error } = cluster
  if (error?.status === 403 || error?.status === 501) return <Limited error={error} />
  return (
    <Page
      title="Overview"
      badges={status && error === undefined && <Verdict status={status} />}
      actions={
        status &&
        status.topics > 0 && <Button onClick={() => setDialog('connect')}>Connect a client</Button>
      }
    >
      <Loaded resource={cluster}>{(data) => <Cluster status={data} traffic={traffic} />}</Loaded>
      {status === undefined && error !== undefined && error.status > 500 && <ArchiveSection />}
      {status && dialog === 'connect' && (
        <Dialog title="Connect a client" wide onClose={() => setDialog('')}>
          <Connect brokers={status.brokers} />
        </Dialog>
      )}
    </Page>
  )
}

function Cluster(props: { status: ClusterStatus; traffic: Resource<Traffic> }): JSX.Element {
  const { brokers, problems, topics, partitions, controller, clusterId } = props.status
  const { data: traffic, error } = props.traffic
  const sample = useAction(async () => {
    await loadSample((method, path, json) => api(path, { method, json }), Date.now())
    toast('Loaded the sample data')
    reloadAll()
  })
  const sum = (valueOf: (broker: (typeof brokers)[number]) => number | undefined): number =>
    brokers.reduce((total, broker) => total + (valueOf(broker) ?? 0), 0)
  const live = sum(({ state }) => Number(state === 'live'))
  const unknown = sum(({ disk }) => Number(disk === null))
  const absent = traffic?.missing.map(({ broker }) => broker) ?? []
  const gap =
    absent.length > 0 &&
    `The plots lack broker${absent.length > 1 ? 's' : ''} ${absent.join(', ')}.`
  return (
    <>
      {problems.length > 0 && <Problems problems={problems} />}
      {(topics === 0 || sample.isBusy || sample.error) && (
        <Welcome brokers={brokers} sample={sample} />
      )}
      <Stats>
        <Stat
          label="Live brokers"
          value={`${live} of ${brokers.length}`}
          tone={live < brokers.length ? 'bad' : undefined}
          hint={controller === null ? 'No controller' : `Broker ${controller} is the controller`}
        />
        <Stat
          label="Topics"
          value={formatNumber(topics)}
          hint={<a href={href(['topics'])}>Browse topics</a>}
        />
        <Stat
          label="Partitions"
          value={formatNumber(partitions)}
          hint={`And ${formatNumber(props.status.internalPartitions)} internal`}
        />
        <Stat
          label="On disk"
          value={formatBytes(sum(({ disk }) => disk?.usedBytes))}
          hint={
            unknown > 0
              ? `Without ${plural(unknown, 'broker')}`
              : `${formatBytes(sum(({ disk }) => disk?.freeBytes))} free`
          }
        />
      </Stats>
      <Section title="Traffic" description={error && error.status !== 0 ? error.message : gap}>
        <TrafficPlots traffic={traffic} />
      </Section>
      <Section title="Brokers" actions={<span class="quiet small">Cluster {clusterId}</span>}>
        <Brokers brokers={brokers} />
      </Section>
    </>
  )
}

/** The overview without the cluster's status. */
function Limited({ error }: { error: NonNullable<Resource<unknown>['error']> }): JSX.Element {
  const topics = <LinkButton href={href(['topics'])}>Browse topics</LinkButton>
  return (
    <Page title="Overview">
      {error.type === 'needs-broker' ? (
        <>
          <Notice title="This gateway serves a bucket" actions={topics}>
            You can read, search, export and verify the archived records. Health, traffic, groups,
            tables, schemas and users need a broker.
          </Notice>
          <ArchiveSection />
        </>
      ) : (
        <>
          <Empty icon="lock" title="The cluster's status is not available to you" actions={topics}>
            {error.message}
          </Empty>
          <Card title="Connect over HTTP">
            <Connect brokers={[]} />
          </Card>
        </>
      )}
    </Page>
  )
}
