// Checks the chart without running it: refused values, and the API server's strict validation.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse, parseAllDocuments } from 'yaml'
import { VERSION } from '../../../src/base/version.ts'
import { exported, ok, run } from '../image/image.ts'

/** Helm's arguments for the chart with the lane's values. */
export const CHART: readonly string[] = [
  'infra/helm/stratalog',
  '--values=test/lanes/helm/values.yaml',
]

const REFUSALS = {
  'image=registry:5000/stratalog': /with its tag/,
  'store=file:///data': /a bucket that all brokers share/,
  'secret=': /Set secret to/,
  'brokers.count=2': /3 or more/,
  'brokers.cuont=4': /'cuont' not allowed/,
  'brokers.storage.size=1Gi': /5Gi or more/,
  'brokers.settings.node\\.id=7': /The chart sets it/,
  'brokers.settings.ssl\\.key\\.password=x': /Pass it from a Secret/,
  'gateway.service.type=LoadBalancer': /Set gateway.service.sourceRanges/,
  'monitoring.enabled=true': /Set monitoring.secret/,
  'mirrors={gs://cold}': /as NAME=URL/,
  'mirrors={cold=file:///cold}': /as NAME=URL/,
  'mirrors={a=gs://a,a=gs://b}': /must be unique/,
  'mirrors={a=gs://a},brokers.settings.store\\.mirrors=b=gs://b': /Remove store.mirrors/,
  'external.enabled=true': /Set external.host/,
  'external.enabled=true,external.host=kafka': /an address of its own/,
  'external.enabled=true,external.host=kafka-{id}:9094': /without a port/,
  'external.enabled=true,external.host=kafka-{id}': /Set external.sourceRanges/,
  'external.enabled=true,external.host=kafka,external.type=NodePort': /the node port of broker 1/,
  'external.protocol=PLAINTEXT': /must be one of/,
  'networkPolicy.enabled=true,monitoring.enabled=true,monitoring.secret=a': /block its scrapes/,
}

/** Renders the chart with further flags of Helm. */
export const render = (...flags: string[]): Promise<string> =>
  run('helm', 'template', 'stratalog', ...CHART, ...flags)

function validate(manifests: string): Promise<string> {
  const file = join(exported('WORK'), 'manifests.yaml')
  writeFileSync(file, manifests)
  return run(
    'kubectl',
    'create',
    '--dry-run=server',
    '--validate=strict',
    '--warnings-as-errors',
    '-f',
    file,
  )
}

/** Runs the checks. The control plane must be up. */
export async function checkRendering(): Promise<void> {
  await run('helm', 'lint', '--strict', ...CHART)
  assert.equal(parse(readFileSync('infra/helm/stratalog/Chart.yaml', 'utf8')).appVersion, VERSION)
  for (const [value, message] of Object.entries(REFUSALS))
    await assert.rejects(render('--set', value), message)
  ok('the chart passes the linter and refuses bad values')

  const options = '--values=test/lanes/helm/options.yaml'
  const manifests = await render(options)
  await validate(manifests)
  assert.match(manifests, /hostname":"kafka-3\.example\.com/)
  await assert.rejects(render(options, '--set=brokers.settings.listeners=x'), /Remove listeners/)
  ok('the API server accepts every option')
  await assert.rejects(
    validate(manifests.replace('readinessProbe', 'readynessProbe')),
    /unknown field.*readynessProbe/,
  )
  ok('the API server finds a planted typo')

  const monitored = await render(options, '--set=monitoring.enabled=true')
  const rule = parseAllDocuments(monitored).find((one) => one.get('kind') === 'PrometheusRule')
  assert.deepEqual(rule?.toJS().spec, parse(readFileSync('infra/monitoring/alerts.yaml', 'utf8')))
  assert.match(monitored, /stratalog-cluster\.json: .*panels/)
  ok('the chart carries the alerts and the dashboards')
  const crds = process.env['LANE_CRDS']
  if (crds === undefined) return
  await run('kubectl', 'create', '-f', crds)
  await run('kubectl', 'wait', '--for=condition=Established', '-f', crds)
  await validate(monitored)
  ok("the monitoring objects match the operator's schemas")
}
