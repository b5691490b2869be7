// Tests that an idle broker releases the memory it used for large requests.
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { MiB } from '../../src/base/units.ts'
import { testFolder } from '../support/scratch.ts'
import { startProcess } from '../support/broker-process.ts'

const UPLOAD_BYTES = 15_000_000
const CACHE_MIB = 16

/** Resident memory of a process. */
async function residentMib(pid: number): Promise<number> {
  const status = await readFile(`/proc/${String(pid)}/status`, 'utf8')
  return Number(/VmRSS:\s+(\d+)/.exec(status)?.[1]) / 1024
}

test.runIf(process.platform === 'linux')(
  'uploads of 15 MB leave no more than the write cache behind',
  { timeout: 60_000 },
  async () => {
    const folder = testFolder()
    const flags = ['--set', `cache.bytes=${String(CACHE_MIB * MiB)}`]
    const broker = await startProcess(join(folder, 'data'), { flags })
    try {
      const topic = `http://${broker.http}/v1/topics/uploads`
      const settings = { 'max.message.bytes': String(2 * UPLOAD_BYTES) }
      await fetch(topic, { method: 'PUT', body: JSON.stringify({ settings }) })
      const resident = (): Promise<number> => residentMib(broker.child.pid ?? 0)
      const before = await resident()
      const body = new Uint8Array(UPLOAD_BYTES).fill(1)
      const headers = { 'content-type': 'application/octet-stream' }
      for (let round = 0; round < 3; round++) {
        const uploads = Array.from({ length: 8 }, () =>
          fetch(`${topic}/records?partition=0`, { method: 'POST', headers, body }),
        )
        for (const { status } of await Promise.all(uploads)) expect(status).toBe(200)
      }
      await expect
        .poll(resident, { timeout: 20_000, interval: 200 })
        .toBeLessThan(before + CACHE_MIB + 32)
    } finally {
      await broker.end('SIGKILL')
    }
  },
)
