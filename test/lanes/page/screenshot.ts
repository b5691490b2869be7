// Makes the README's screenshot: the overview of three brokers under a changing load. It looks best
// with the font Inter installed.
//
//   node test/lanes/page/screenshot.ts [SECONDS]
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { loadSample } from '../../../edge/console/overview/sample.ts'
import { buildConsole } from '../../../infra/console/build.ts'
import { launch } from './support/browser.ts'
import { kafkaOf } from './support/kafka.ts'
import { setup } from './support/scratch.ts'
import { startCluster } from './support/servers.ts'

const SECONDS = Number(process.argv[2] ?? 300)
const TOPIC = 'sample-clicks'

setup()
await buildConsole()
const settings = { 'default.replication.factor': '3', 'offsets.topic.num.partitions': '3' }
const cluster = await startCluster({ brokers: 3, settings })
const browser = await launch()
const page = await browser.newPage({ viewport: { width: 1280, height: 656 } })
await loadSample((...request) => cluster.send(...request), Date.now())
const kafka = kafkaOf(cluster)
const producer = kafka.producer()
await producer.connect()
const consumers = ['search', 'billing'].map((groupId) => kafka.consumer({ groupId }))
for (const consumer of consumers) {
  await consumer.subscribe({ topic: TOPIC })
  await consumer.run({ eachBatch: () => Promise.resolve() })
}
const value = JSON.stringify({ page: '/products/lamp'.repeat(140) })
const startMs = Date.now()
for (let share = 0; share < 1; share = (Date.now() - startMs) / 1000 / SECONDS) {
  const length = Math.round(30 + 15 * share + 8 * Math.sin(share * 9) + 4 * Math.sin(share * 31))
  const messages = Array.from({ length }, () => ({ value }))
  await Promise.all([producer.send({ topic: TOPIC, messages }), sleep(100)])
}
await page.goto(cluster.url)
await page
  .getByText(/KiB\/s|MiB\/s/)
  .first()
  .waitFor()
await page.evaluate('new Promise((r) => requestAnimationFrame(() => setTimeout(r, 200)))')
await page.screenshot({ path: join(import.meta.dirname, '../../../docs/console.png') })
await browser.close()
process.exit()
