// A broker's audit log. It takes statements from the queue, adds them to the chain and appends
// them to the files. A failing disk never stops the broker: the queue fills, and the chain later
// records how many events were dropped.
import { hex } from '../../base/bytes.ts'
import { FailureLog } from '../../flow/failure-log.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Counter, Telemetry } from '../../ports/telemetry.ts'
import type { Audit, AuditEvent } from './audit-event.ts'
import type { AuditFiles, Recovered } from './audit-files.ts'
import { FILE_BYTES, WRITE_BYTES_MAX } from './audit-files.ts'
import { AuditQueue, WINDOW_MS, ownStatement } from './audit-queue.ts'
import type { Head, Signer, Statement } from './chain.ts'
import { LINE_BYTES_MAX, LogAction, headText, seal } from './chain.ts'
import { WriteBehind } from './write-behind.ts'

/** Events within this time share one sync. */
const WRITE_DELAY_MS = 5
/** The longest time that a response waits for its entry. */
const FLUSH_WAIT_MS = 1000

/** Dependencies of AuditLog. */
export interface AuditLogDeps extends Signer {
  readonly files: AuditFiles
  readonly clock: Clock
  readonly crypto: Pick<Crypto, 'randomBytes'>
  readonly telemetry: Telemetry
  readonly retentionBytes: number
  /** Called when more entries are durable. */
  onWritten(): void
}

function startDetail({ head, tornBytes, isTruncated }: Recovered): string {
  if (head === null) return 'new chain'
  if (isTruncated) return 'the newest entries are missing from the files'
  if (tornBytes > 0) return `after a crash; truncated a torn write of ${tornBytes} bytes`
  return head.action === LogAction.STOP ? 'after a clean stop' : 'after a crash'
}

/** Writes the chain of one broker. */
export class AuditLog implements Audit {
  readonly #deps: AuditLogDeps
  readonly #queue: AuditQueue
  readonly #writes: WriteBehind
  readonly #entries: Counter
  readonly #lost: Counter
  #head: Head
  /** Sealed lines that are not durable yet. A retry writes the same bytes. */
  #unwritten: Uint8Array[] = []
  #cancelWindow: Cancel | null = null
  #loggedLosses = 0
  #state: 'open' | 'stopping' | 'stopped' = 'open'

  private constructor(deps: AuditLogDeps, head: Head) {
    const { clock, telemetry } = deps
    this.#deps = deps
    this.#head = head
    this.#entries = telemetry.counter('stratalog_audit_entries_total', 'Audit entries written.')
    this.#lost = telemetry.counter('stratalog_audit_lost_total', 'Audit events dropped.')
    this.#queue = new AuditQueue(deps.broker, this.#lost)
    const failures = new FailureLog(telemetry, clock, {
      failing: 'cannot write the audit log',
      recovered: 'the audit log is written again',
    })
    this.#writes = new WriteBehind({
      clock,
      failures,
      delayMs: WRITE_DELAY_MS,
      write: () => this.#drain(),
    })
  }

  /** Continues the recovered chain, or starts one. */
  static start(deps: AuditLogDeps, recovered: Recovered): AuditLog {
    const head = recovered.head ?? { chain: hex(deps.crypto.randomBytes(8)), seq: -1, hash: '' }
    if (recovered.isTruncated)
      deps.telemetry.log('error', 'audit files lack entries', { head: headText(head) })
    const log = new AuditLog(deps, head)
    log.#sealOwn(LogAction.START, startDetail(recovered))
    log.#writes.wake()
    return log
  }

  get head(): Head {
    return this.#head
  }

  record(event: AuditEvent): void {
    if (this.#state !== 'open') return
    this.#queue.add(event, this.#nowMs())
    this.#cancelWindow ??= this.#deps.clock.after(WINDOW_MS, () => this.#endWindow())
    if (this.#queue.length > 0) this.#writes.wake()
  }

  flush(): Promise<void> {
    return this.#writes.flush(FLUSH_WAIT_MS)
  }

  /** Writes the queue and a final entry. Idempotent. */
  async close(): Promise<void> {
    if (this.#state === 'open') {
      this.#state = 'stopping'
      this.#endWindow()
    }
    await this.#writes.close()
  }

  #endWindow(): void {
    this.#cancelWindow?.()
    this.#cancelWindow = null
    this.#queue.endWindow(this.#nowMs())
    const events = this.#lost.value - this.#loggedLosses
    this.#loggedLosses = this.#lost.value
    if (events > 0) this.#deps.telemetry.log('warn', 'audit events were dropped', { events })
    this.#writes.wake()
  }

  async #drain(): Promise<void> {
    await this.#write()
    const isLast = this.#state === 'stopping'
    let bytes = 0
    for (let left = this.#queue.length; left > 0; left--) {
      const statement = this.#queue.take(this.#nowMs())
      if (statement !== null) bytes += this.#seal(statement)
      if (bytes < WRITE_BYTES_MAX - LINE_BYTES_MAX) continue
      await this.#write()
      bytes = 0
    }
    await this.#write()
    await this.#prune()
    if (!isLast) return
    this.#state = 'stopped'
    this.#sealOwn(LogAction.STOP, '')
    await this.#write()
    this.#deps.telemetry.log('info', 'audit log closed', { head: headText(this.#head) })
  }

  /** The chain announces each deletion first, so the verifier can tell it from tampering. */
  async #prune(): Promise<void> {
    const { files, retentionBytes } = this.#deps
    const kept = await files.oldestKept(Math.floor(retentionBytes / FILE_BYTES))
    if (kept === null) return
    this.#sealOwn(LogAction.PRUNE, `the files now begin at entry ${kept.seq}`, kept.seq)
    await this.#write()
    await files.removeBefore(kept.file)
  }

  async #write(): Promise<void> {
    if (this.#unwritten.length === 0) return
    await this.#deps.files.append(this.#unwritten)
    this.#entries.value += this.#unwritten.length
    this.#unwritten = []
    this.#deps.onWritten()
  }

  #sealOwn(action: string, detail: string, count = 1): void {
    this.#seal(ownStatement(this.#deps.broker, { timeMs: this.#nowMs(), action, detail, count }))
  }

  /** Returns the size of the line. */
  #seal(statement: Statement): number {
    const { line, head } = seal(this.#deps, this.#head, statement)
    this.#head = head
    this.#unwritten.push(line)
    return line.length
  }

  #nowMs(): number {
    return Math.max(0, Math.floor(this.#deps.clock.wallMs()))
  }
}
