// A gateway's client of its brokers, for trust-change.test.ts. It takes the path of its CAs,
// fetches each URL on its input, and prints the outcomes and its log.
import { createInterface } from 'node:readline'
import { createClock } from '../../../src/platform/clock.ts'
import { reloadingFetch } from '../../../src/platform/http/reloading-fetch.ts'

const client = reloadingFetch(process.argv[2] ?? '', createClock(), (_, text) => console.log(text))
for await (const url of createInterface({ input: process.stdin })) {
  client
    .fetch(url, {})
    .then((response) => response.text())
    .then(console.log, () => console.log('failed'))
}
client.close()
