// Runs the HTTP load generator (http.ts) and parses its output.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Bench } from '../bench.ts'
import { makeProgramDirectory, run } from '../process.ts'
import type { Figures } from '../report.ts'
import { ROOT } from '../targets/target.ts'
import type { HttpLoad, HttpResult } from './http.ts'

let files = 0
let folder: string | null = null

/** A file with the body of a request, removed with the run. */
export function bodyFile(body: Uint8Array | string): string {
  folder ??= makeProgramDirectory()
  const path = join(folder, `body-${String(files++)}`)
  writeFileSync(path, body)
  return path
}

/** Runs one load. The default is unthrottled POST requests for the plan's duration. */
export async function loadHttp(
  bench: Bench,
  load: Pick<HttpLoad, 'port' | 'path'> & Partial<HttpLoad>,
): Promise<Figures> {
  const { seconds, warmup } = bench.plan
  const whole = { method: 'POST', headers: {}, connections: 1, rate: 0, seconds, warmup, ...load }
  const quiet = '--disable-warning=ExperimentalWarning'
  const words = [process.execPath, quiet, 'test/bench/load/http.ts', JSON.stringify(whole)]
  const result = JSON.parse(await run(words, ROOT)) as HttpResult
  return {
    perSecond: result.perSecond,
    mibPerS: result.mibPerS,
    p50Us: result.p50_us,
    p99Us: result.p99_us,
    cpuMsPerMib: null,
    idleMib: null,
    loadedMib: null,
  }
}
