// Delays SIGTERM while another broker is out of sync. That protects against a pod that is deleted
// by hand, and against a failure just after the rollout has deleted this pod.
//
// The wait ends if the broker cannot be reached by its name, because it then serves no client. That
// covers a hung process and the deleted Service of an uninstalled release.
import { readFileSync } from 'node:fs'
import { get } from 'node:https'
import { setTimeout as pause } from 'node:timers/promises'

const FAILURES_MAX = 3
const [seconds, caFile] = process.argv.slice(2)
const url = `https://${process.env.STRATALOG_HTTP_ADVERTISED}/stopz`
const ca = readFileSync(caFile)

const probe = () =>
  new Promise((resolve) => {
    const options = { ca, agent: false, signal: AbortSignal.timeout(8000) }
    const request = get(url, options, (response) => resolve(response.resume().statusCode))
    request.on('error', () => resolve(null))
  })

for (let failures = 0; failures < FAILURES_MAX && process.uptime() < Number(seconds);) {
  const status = await probe()
  if (status === 200) break
  failures = status === 503 ? 0 : failures + 1
  await pause(1000)
}
