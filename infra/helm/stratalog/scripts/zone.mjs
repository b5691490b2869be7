// Writes the zone of this pod's node to a file. The downward API does not expose node labels.
import { readFileSync, writeFileSync } from 'node:fs'

const [node, label] = process.argv.slice(2)
const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = process.env
const server = `https://${host.includes(':') ? `[${host}]` : host}:${port}`
try {
  const response = await fetch(`${server}/api/v1/nodes/${node}`, {
    headers: { authorization: `Bearer ${readFileSync('/run/api/token', 'utf8')}` },
    signal: AbortSignal.timeout(10_000),
  })
  const body = await response.json()
  if (!response.ok) throw new Error(body.message)
  const zone = body.metadata.labels[label]
  if (!zone) throw new Error(`add the label ${label}, or set brokers.zones.enabled=false`)
  writeFileSync('/run/zone/name', zone)
} catch (error) {
  console.error(`Cannot read the zone of node ${node}: ${(error.cause ?? error).message}`)
  process.exitCode = 1
}
