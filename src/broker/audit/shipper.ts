// Copies the audit files to the audit topic, one batch at a time. The files are the queue, so an
// outage of the topic needs no memory and loses nothing within their retention. An append with an
// unknown outcome is repeated, so the topic may hold an entry twice but never out of order.
import { OperatingError, asError } from '../../base/errors.ts'
import { FailureLog } from '../../flow/failure-log.ts'
import type { NewRecord } from '../../record/builder.ts'
import { buildBatch } from '../../record/builder.ts'
import type { AuditFiles, Cursor, Position } from '../../security/audit/audit-files.ts'
import { parseEntry } from '../../security/audit/chain.ts'
import { WriteBehind } from '../../security/audit/write-behind.ts'
import type { BrokerPorts } from '../options.ts'

/** Entries within this time share one batch. */
const SHIP_DELAY_MS = 100
/** The longest time that a shutdown waits for the topic. */
const FLUSH_WAIT_MS = 500

type ShipperPorts = Pick<BrokerPorts, 'clock' | 'crypto' | 'compression' | 'telemetry'>

/** Appends a batch to the topic, and resolves once a write quorum has it. */
export type AppendToTopic = (batch: Uint8Array) => Promise<unknown>

/** Ships the entries of one broker. */
export class Shipper {
  readonly #ports: ShipperPorts
  readonly #files: AuditFiles
  readonly #writes: WriteBehind
  #position: Position
  #append: AppendToTopic | null = null
  /** The number of the last entry that the topic is known to have. */
  shippedSeq: number

  constructor(ports: ShipperPorts, files: AuditFiles, shipped: Position | Cursor) {
    const { clock, telemetry } = ports
    this.#ports = ports
    this.#files = files
    this.#position = shipped
    this.shippedSeq = 'seq' in shipped ? shipped.seq : -1
    const failures = new FailureLog(telemetry, clock, {
      failing: 'cannot write to the audit topic',
      recovered: 'the audit topic is written again',
    })
    this.#writes = new WriteBehind({
      clock,
      failures,
      delayMs: SHIP_DELAY_MS,
      write: () => this.#ship(),
    })
  }

  start(append: AppendToTopic): void {
    this.#append = append
    this.wake()
  }

  /** Signals that the files have grown. */
  wake(): void {
    if (this.#append !== null) this.#writes.wake()
  }

  /** Ships the pending entries if the topic is available. Later ones wait for the next start. */
  async stop(): Promise<void> {
    await this.#writes.flush(FLUSH_WAIT_MS)
    this.#append = null
  }

  /** Waits for the append in flight. */
  close(): Promise<void> {
    this.#append = null
    return this.#writes.close()
  }

  async #ship(): Promise<void> {
    for (;;) {
      const read = await this.#files.read(this.#position)
      if (read === null || this.#append === null) return
      const records: NewRecord[] = []
      let cursor: Cursor | null = null
      for (const value of read.lines) {
        const entry = parseEntry(value)
        if (entry === null) continue
        records.push({ timestampMs: entry.timeMs, key: null, value })
        cursor = { ...entry, ...read.next }
      }
      if (cursor !== null) {
        await this.#append(buildBatch(records, {}, this.#ports)).catch((error: unknown) => {
          throw new OperatingError('retry', asError(error).message, error)
        })
        this.shippedSeq = cursor.seq
      }
      this.#position = read.next
      if (cursor !== null) await this.#files.saveCursor(cursor)
    }
  }
}
