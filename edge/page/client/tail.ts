// Tail page script: reads partitions of one topic. It tracks the offsets, reconnects when a stream
// ends, and pauses while the page's buffer is full.
//
//   reading ──no room──▶ holding ──room──▶ reading ──stop(), or a client error──▶ stopped
//   reading ──connection lost──▶ waiting ──RETRY_MS──▶ reading

/** The JavaScript source of this part. */
export const TAIL_SCRIPT = String.raw`
const RETRY_MS = 2_000
/** Reconnect delay. The gateway ends streams before a proxy would time out. */
const AGAIN_MS = 100
/** Longest work without letting the browser draw. */
const WORK_MS = 10

const pause = (/** @type {number} */ ms) => new Promise((resolve) => setTimeout(resolve, ms))

const pathOf = (/** @type {string} */ topic) => 'v1/topics/' + encodeURIComponent(topic)

class Reader {
  /** Next offset by partition. @type {Map<number, number>} */
  positions
  #topic
  #host
  #abort = new AbortController()
  #wake = () => {}

  /**
   * @param {string} topic
   * @param {Map<number, number>} positions
   * @param {{
   *   take: (records: LogRecord[]) => void, hasRoom: () => boolean,
   *   onState: (state: string, problem?: Problem) => void, gap: (text: string) => void,
   * }} host
   */
  constructor(topic, positions, host) {
    this.#topic = topic
    this.positions = positions
    this.#host = host
  }

  /** Makes a paused reader check for room again. */
  wake() {
    this.#wake()
  }

  stop() {
    this.#abort.abort()
    this.#wake()
  }

  /** Reads until it is stopped or refused. */
  async run() {
    const { signal } = this.#abort
    while (!signal.aborted) {
      try {
        await this.#follow(signal)
        await pause(AGAIN_MS)
      } catch (error) {
        if (signal.aborted) return
        const problem =
          error instanceof Problem ? error : new Problem(0, 'The connection was lost', '')
        const isRefused = problem.status >= 400 && problem.status < 500 && problem.status !== 429
        this.#host.onState(isRefused ? 'stopped' : 'waiting', problem)
        if (isRefused) return
        await pause(RETRY_MS)
      }
    }
  }

  async #follow(/** @type {AbortSignal} */ signal) {
    const from = Array.from(this.positions, ([partition, at]) => partition + ':' + at).join()
    const partitions = [...this.positions.keys()].join()
    const query = new URLSearchParams({ partitions, from })
    const response = await request(pathOf(this.#topic) + '/tail?' + query, signal)
    this.#host.onState('reading')
    let sinceMs = performance.now()
    for await (const { name, data } of eventsOf(response)) {
      if (signal.aborted) return
      if (name === 'problem') throw new Problem(503, data.title, data.detail)
      this.positions.set(data.partition, data.nextOffset)
      if (name === 'gap') {
        const range = 'Offsets ' + data.from + ' to ' + (data.nextOffset - 1)
        this.#host.gap(range + ' of partition ' + data.partition + ' are gone.')
      } else {
        for (const record of data.records) record.partition = data.partition
        this.#host.take(data.records)
      }
      while (!this.#host.hasRoom() && !signal.aborted) {
        await new Promise((resolve) => (this.#wake = () => resolve(null)))
      }
      if (performance.now() - sinceMs > WORK_MS) {
        await pause(0)
        sinceMs = performance.now()
      }
    }
  }
}
`
