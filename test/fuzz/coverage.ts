// Collects V8 block coverage. Counting is cheap, but a query takes milliseconds, so the engine
// queries once per batch of inputs.
import { Session } from 'node:inspector'
import type { Profiler } from 'node:inspector'

/** Block coverage of the files below `src/`. */
export class Coverage {
  readonly #session = new Session()
  #scripts = new Map<string, number>()

  /** Begins to count. */
  start(): void {
    this.#session.connect()
    this.#post('Profiler.enable')
    this.#post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
  }

  /** Returns the ids of the blocks executed since the last call. Ids are stable within a run. */
  take(): Set<number> {
    const blocks = new Set<number>()
    const result = this.#post('Profiler.takePreciseCoverage') as
      Profiler.TakePreciseCoverageReturnType | undefined
    for (const script of result?.result ?? []) {
      if (!script.url.includes('/src/')) continue
      const id = this.#idOf(script.url)
      for (const { ranges } of script.functions) {
        for (const { startOffset, endOffset, count } of ranges) {
          // The id encodes the block's range and a bucket of its execution count.
          const bucket = count === 0 ? 0 : 1 + Math.min(3, Math.floor(Math.log2(count) / 3))
          if (count > 0)
            blocks.add(((id * 65536 + startOffset) * 65536 + endOffset) * 4 + bucket - 1)
        }
      }
    }
    return blocks
  }

  /** Stops counting. */
  stop(): void {
    this.#post('Profiler.stopPreciseCoverage')
    this.#session.disconnect()
  }

  #idOf(url: string): number {
    let id = this.#scripts.get(url)
    if (id === undefined) {
      id = this.#scripts.size
      this.#scripts.set(url, id)
    }
    return id
  }

  #post(method: string, params: object = {}): unknown {
    let response: unknown
    this.#session.post(method, params, (error: Error | null, result: unknown) => {
      if (error !== null) throw error
      response = result
    })
    return response
  }
}
