// Measures the console's first view in Chromium: from the start of the navigation, with an empty
// cache, until the view's first table row is painted. The broker runs on the same machine.
//
//   node test/bench/console.ts [TOPICS]
import { setTimeout as sleep } from 'node:timers/promises'
import { buildConsole } from '../../infra/console/build.ts'
import { createTopics } from '../lanes/page/support/kafka.ts'
import { launch } from '../lanes/page/support/browser.ts'
import { setup } from '../lanes/page/support/scratch.ts'
import { startCluster } from '../lanes/page/support/servers.ts'

const TOPICS = Number(process.argv[2] ?? 10_000)
const RUNS = 5
const SETTLE_MS = 20_000

/** Runs in the page before its own script. */
function watch(): void {
  const painted = new Promise<number>((resolve) => {
    new MutationObserver((_, observer) => {
      if (document.querySelector('tbody tr') === null) return
      observer.disconnect()
      requestAnimationFrame(() => setTimeout(() => resolve(performance.now())))
    }).observe(document, { childList: true, subtree: true })
  })
  Object.assign(window, { painted })
}

/** Runs in the page. Lists when each request began and ended. */
const timeline = (): string =>
  performance
    .getEntries()
    .filter((entry) => entry instanceof PerformanceResourceTiming)
    .map(({ name, startTime, responseEnd }) => {
      return `${new URL(name).pathname} ${Math.round(startTime)}–${Math.round(responseEnd)}`
    })
    .join(', ')

setup()
await buildConsole()
const broker = await startCluster()
const names = Array.from({ length: TOPICS }, (_, index) => `topic-${index}`)
await createTopics(broker, names)
const browser = await launch()
// The broker and the browser are still busy with their start.
await sleep(SETTLE_MS)
for (const place of ['#/', '#/topics']) {
  const times: number[] = []
  for (let run = 0; run < RUNS; run++) {
    const page = await browser.newPage()
    await page.addInitScript(watch)
    // A new window loads the browser's own pages, which would compete for the cores.
    await sleep(1500)
    await page.goto(`${broker.url}/${place}`)
    times.push(Math.round(await page.evaluate<number>('painted')))
    console.log(`  ${await page.evaluate(timeline)}`)
    await page.close()
  }
  const median = times.toSorted((a, b) => a - b)[RUNS >> 1]
  console.log(`${place} with ${TOPICS} topics: median ${median} ms of ${times.join(', ')}`)
}
await browser.close()
await broker.stop()
