// The plots of the cluster's traffic and latency. They begin where the brokers' history begins.
import type { JSX } from 'preact'
import type { Series, Traffic } from '../../../src/ports/admin/cluster.ts'
import { Card, formatByteRate, formatDuration, formatRate, Grid, Plot } from '../ui/index.ts'

/** Three plots side by side. They are empty until `traffic` is known. */
export function TrafficPlots({ traffic }: { readonly traffic: Traffic | undefined }): JSX.Element {
  const first = traffic?.produceBytes.findIndex((value) => value !== null) ?? -1
  const since = <T,>(values: readonly T[] = []): T[] => (first < 0 ? [] : values.slice(first))
  const timesMs = since(traffic?.timesMs)
  const lines = (all: Record<string, Series | undefined>) =>
    Object.entries(all).map(([label, values]) => ({ label, values: since(values) }))
  const bytes = lines({ Produced: traffic?.produceBytes, Consumed: traffic?.fetchBytes })
  const requests = lines({ Produce: traffic?.produceRequests, Fetch: traffic?.fetchRequests })
  const latency = lines({
    p99: traffic?.produceP99Ms,
    p50: traffic?.produceP50Ms,
    Sync: traffic?.syncP99Ms,
  })
  return (
    <Grid>
      <Card>
        <Plot title="Throughput" timesMs={timesMs} series={bytes} format={formatByteRate} binary />
      </Card>
      <Card>
        <Plot title="Requests" timesMs={timesMs} series={requests} format={formatRate} />
      </Card>
      <Card>
        <Plot title="Produce latency" timesMs={timesMs} series={latency} format={formatDuration} />
      </Card>
    </Grid>
  )
}
