// Measures a search in a broker: the time to its first hit, its speed, and the latency of a
// producer with and without it. The broker runs in a process of its own.
//
//   node test/bench/search.ts [MEGABYTES] [none|gzip|snappy|lz4|zstd]
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { SearchLine } from '../../edge/search/messages.ts'
import { startBroker } from '../../src/main.ts'
import type { Codec } from '../../src/ports/compression.ts'
import { build, utf8 } from '../record/support.ts'
import { newFolder, removeFolder } from '../support/folders.ts'

const [megabytes = '1000', codec = 'none'] = process.argv.slice(2)
const PARTITIONS = 4

async function measure(base: string): Promise<void> {
  const send = async (path: string, init: RequestInit): Promise<void> => {
    const response = await fetch(`${base}/${path}`, init)
    const text = await response.text()
    if (!response.ok) throw new Error(text)
  }
  /** Returns percentiles of single appends while `isRunning`. */
  const produce = async (isRunning: () => boolean): Promise<string> => {
    const times: number[] = []
    while (isRunning()) {
      const beganMs = performance.now()
      await send('other/records', { method: 'POST', body: 'x' })
      times.push(performance.now() - beganMs)
      await sleep(1)
    }
    times.sort((a, b) => a - b)
    const at = (share: number): string => times[Math.floor(times.length * share)]?.toFixed(1) ?? ''
    return `producer p50 ${at(0.5)} ms, p99 ${at(0.99)} ms`
  }
  const search = async (query: string): Promise<string> => {
    const beganMs = performance.now()
    const { body } = await fetch(`${base}/orders/search?${query}`)
    let [text, firstMs] = ['', NaN]
    for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
      text += chunk
      if (Number.isNaN(firstMs) && text.includes('"hit"')) firstMs = performance.now() - beganMs
    }
    const seconds = (performance.now() - beganMs) / 1000
    const last = JSON.parse(text.trim().split('\n').at(-1) ?? '') as SearchLine
    if (!('end' in last) || last.end.next !== null) throw new Error(JSON.stringify(last))
    const speed = `${seconds.toFixed(2)} s, ${Math.round(Number(megabytes) / seconds)} MB/s`
    const first = `first hit after ${Math.round(firstMs)} ms`
    return `${query}: ${first}, ${last.end.records} records, ${speed}`
  }

  const settings = { 'remote.storage.enable': 'false' }
  for (const topic of ['orders', 'other']) {
    await send(topic, { method: 'PUT', body: JSON.stringify({ partitions: PARTITIONS, settings }) })
  }
  // A batch has 500 kB before compression. One in 100 has the record to find.
  const [usual, rare] = ['customer-0', 'Zoë-Refund'].map((first) => {
    const records = Array.from({ length: 1_000 }, (_, id) => {
      const key = id === 0 ? first : `customer-${id}`
      const items = Array.from({ length: 16 }, (_, n) => ({
        sku: `A-${(id * 7919 + n) % 9973}`,
        n,
      }))
      const value = JSON.stringify({ id, state: 'paid', items }).padEnd(480, ' shipped today')
      return { timestampMs: Date.now(), key: utf8(key), value: utf8(value) }
    })
    return build(records, { codec: codec as Codec }) as Uint8Array<ArrayBuffer>
  })
  for (let index = 0; index < Number(megabytes) * 2; index++) {
    const headers = { 'content-type': 'application/vnd.stratalog.batch' }
    const body = (index % 100 === 40 ? rare : usual) ?? null
    await send(`orders/records?partition=${index % PARTITIONS}`, { method: 'POST', headers, body })
  }
  for (const query of ['text=refund', 'key=Zoë-Refund', 'text=ZOË'])
    console.log(await search(query))
  // Eight searches take all slots, which their clients must free by leaving.
  const leave = new AbortController()
  const open = (): Promise<Response> =>
    fetch(`${base}/orders/search?text=absent`, { signal: leave.signal })
  await Promise.all(Array.from({ length: 8 }, open))
  const { status } = await open()
  leave.abort()
  const leftMs = performance.now()
  while ((await fetch(`${base}/other/search`)).status !== 200) await sleep(1)
  const freedMs = Math.round(performance.now() - leftMs)
  console.log(`a ninth search: ${status}, and 200 ${freedMs} ms after the clients have left`)
  const untilMs = performance.now() + 2_000
  console.log(`without a search: ${await produce(() => performance.now() < untilMs)}`)
  let isSearching = true
  const searched = search('text=refund').finally(() => (isSearching = false))
  console.log(`${await produce(() => isSearching)} during ${await searched}`)
}

if (process.send !== undefined) {
  const broker = await startBroker({ dataDir: megabytes })
  process.send(broker.http.port)
  process.once('disconnect', () => void broker.close())
} else {
  const folder = newFolder('search-bench')
  const child = spawn(process.execPath, [import.meta.filename, folder], {
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  })
  try {
    const [port] = (await once(child, 'message')) as [number]
    await measure(`http://127.0.0.1:${port}/v1/topics`)
  } finally {
    child.kill('SIGKILL')
    await once(child, 'exit')
    removeFolder(folder)
  }
}
