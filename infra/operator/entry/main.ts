// Starts the operator in its pod. Only this file imports the Kubernetes client, which supplies the
// credentials and the watches. It never reads a kubeconfig, so it reaches only its own cluster.
import type { IncomingMessage } from 'node:http'
import { Agent, request, type RequestOptions } from 'node:https'
import { join } from 'node:path'
import { getHeapStatistics } from 'node:v8'
import { text } from 'node:stream/consumers'
import { KubeConfig, Watch } from '@kubernetes/client-node'
import { loadGc } from '../../../src/platform/process/idle-collection.ts'
import { ApiError, jsonOf, MANAGER, type Api, type Settings } from '../kube.ts'
import { runOperator } from '../operator.ts'

const REQUEST_MS_MAX = 30_000
const PATCH_TYPES: Record<string, string> = { PATCH: 'merge-patch+json', APPLY: 'apply-patch+yaml' }
const COLLECTION_MS = 5000
/** More than this is the data of a running pass, which will soon be garbage. */
const LIVE_BYTES_MAX = 32 * 1024 * 1024
const GARBAGE_BYTES_MAX = 6 * 1024 * 1024

const [pod = '', json] = process.argv.slice(2)
const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = process.env
if (host === undefined || json === undefined)
  throw new Error('The operator runs only in a pod of the chart infra/helm/operator')
const server = `https://${host.includes(':') ? `[${host}]` : host}:${port}`
const config = new KubeConfig()
config.loadFromClusterAndUser(
  { name: 'own', server, caFile: '/run/api/ca.crt', skipTLSVerify: false },
  { name: 'own', authProvider: { name: 'tokenFile', config: { tokenFile: '/run/api/token' } } },
)
const agent = new Agent({ keepAlive: true })

const api: Api = {
  async request(method, path, body) {
    const bytes = Buffer.from(body === undefined ? '' : jsonOf(body))
    const type = `application/${PATCH_TYPES[method] ?? 'json'}`
    const query = method === 'APPLY' ? `?fieldManager=${MANAGER}&force=true` : ''
    const options: RequestOptions = {
      method: method in PATCH_TYPES ? 'PATCH' : method,
      headers: { 'content-type': type, 'content-length': bytes.length, 'user-agent': 'stratalog' },
      signal: AbortSignal.timeout(REQUEST_MS_MAX),
    }
    await config.applyToHTTPSOptions(options)
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(server + path + query, { ...options, agent }, resolve)
        .on('error', ({ message }) => reject(new ApiError(503, message)))
        .end(bytes)
    })
    const { statusCode = 500, headers } = response
    const content = await text(response)
    const isJson = headers['content-type']?.includes('json') === true
    const result = (isJson ? JSON.parse(content) : { message: content }) as { message: string }
    if (statusCode >= 300) throw new ApiError(statusCode, result.message)
    return result
  },
  watch: (path, query, onEvent) =>
    new Promise((resolve, reject) => {
      const done = (error: Error | null): void => (error ? reject(error) : resolve())
      new Watch(config).watch(path, query, onEvent, done).catch(reject)
    }),
}

// V8 sizes its heap for the machine, and would keep the garbage of many passes.
const collect = loadGc()
let liveBytes = 0
setInterval(() => {
  if (getHeapStatistics().used_heap_size < liveBytes + GARBAGE_BYTES_MAX) return
  collect({ type: 'major', flavor: 'last-resort' })
  liveBytes = Math.min(getHeapStatistics().used_heap_size, LIVE_BYTES_MAX)
}, COLLECTION_MS)

// The first process of a container ignores signals that it does not handle.
process.on('SIGTERM', () => process.exit(0))
const chart = join(import.meta.dirname, 'chart')
await runOperator(api, { ...(JSON.parse(json) as Settings), pod, chart })
