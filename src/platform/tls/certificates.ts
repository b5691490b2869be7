// Holds the certificates of a process's listeners, reloads them when their files change, and
// reports their expiry. New connections use the new files. Unusable files leave the old ones in
// use.
//
// The files are polled, because change notifications miss the symbolic links that Kubernetes swaps.
// A change is loaded once it has lasted for one interval, which lets a writer finish both files.
import type { X509Certificate } from 'node:crypto'
import { stat } from 'node:fs/promises'
import type { SecureContextOptions } from 'node:tls'
import { UsageError, asError } from '../../base/errors.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { CertificateFacts } from '../../ports/machine.ts'
import type { Labels, Telemetry } from '../../ports/telemetry.ts'
import type { RejectionReporter, ServerTls } from '../../ports/tls.ts'
import { contextOptions } from './context.ts'
import type { Credentials } from './credentials.ts'
import { loadCredentials } from './credentials.ts'
import { VerifiedPeers } from './peers.ts'

const POLL_MS = 1000
/** A failed reload is retried even without a change: the cause can be the clock or a limit. */
const RETRY_MS = 10_000
const DAY_MS = 86_400_000
/** The warning starts this long before expiry, or in the last fifth of a shorter lifetime. */
const WARNING_MS = 30 * DAY_MS

/** The TLS state of one listener. */
export interface TlsEndpoint {
  readonly options: ServerTls
  readonly reporter: RejectionReporter
  readonly peers: VerifiedPeers
  /** A reload replaces the object. */
  readonly current: Credentials & { readonly context: SecureContextOptions }
}

interface Entry extends TlsEndpoint {
  current: TlsEndpoint['current']
  /** The state of the files when they were loaded, and at the last poll. */
  loaded: string
  seen: string
  failure: { readonly files: string; readonly retryMs: number } | null
  warned: { readonly advice: string; readonly atMs: number } | null
}

const expiryMs = ({ validTo }: X509Certificate): number => Date.parse(validTo)
const subjectOf = ({ subject }: X509Certificate): string => (subject || '').replaceAll('\n', ', ')

function renewAfterMs(certificate: X509Certificate): number {
  const lifetimeMs = expiryMs(certificate) - Date.parse(certificate.validFrom)
  return expiryMs(certificate) - Math.min(WARNING_MS, lifetimeMs / 5)
}

/** Describes certificates for `stratalog doctor`. */
export const certificateFacts = (
  usedBy: string,
  certificates: readonly X509Certificate[],
): CertificateFacts[] =>
  certificates.map((certificate) => ({
    usedBy,
    subject: subjectOf(certificate),
    notBeforeMs: Date.parse(certificate.validFrom),
    renewAfterMs: renewAfterMs(certificate),
    notAfterMs: expiryMs(certificate),
  }))

/** Returns why a certificate is invalid at `nowMs`, or null. */
function invalidity({ validFrom, validTo }: X509Certificate, nowMs: number): string | null {
  if (nowMs > Date.parse(validTo)) return `expired on ${validTo}`
  return nowMs < Date.parse(validFrom) ? `is not valid before ${validFrom}` : null
}

function expiryAdvice(certificate: X509Certificate, nowMs: number): string[] {
  const name = `The certificate '${subjectOf(certificate)}'`
  const why = invalidity(certificate, nowMs)
  if (why !== null) return [`${name} ${why}: replace it, or correct this machine's clock`]
  const isNear = nowMs > renewAfterMs(certificate)
  return isNear ? [`${name} expires on ${certificate.validTo}: replace it before then`] : []
}

/** Returns text that changes whenever one of the listener's files does. */
async function fileState({ keystore, key, keyPassword, clients }: ServerTls): Promise<string> {
  const truststore = clients?.truststore
  const sources = [keystore, keystore.password, key, keyPassword, truststore, truststore?.password]
  let state = ''
  for (const source of sources) {
    if (source === undefined || !('path' in source)) continue
    const file = await stat(source.path).catch(() => null)
    state += file === null ? 'absent;' : `${file.ino} ${file.size} ${file.mtimeMs} ${file.ctimeMs};`
  }
  return state
}

async function load(options: ServerTls): Promise<TlsEndpoint['current']> {
  const credentials = await loadCredentials(options)
  return { ...credentials, context: contextOptions(options, credentials) }
}

/** The certificates of all TLS listeners of one broker or gateway. */
export class ServerCertificates {
  readonly #telemetry: Pick<Telemetry, 'log' | 'gauge'>
  readonly #clock: Clock
  readonly #entries: Entry[] = []
  #cancel: Cancel | null = null
  #isClosed = false

  constructor(telemetry: Pick<Telemetry, 'log' | 'gauge'>, clock: Clock) {
    this.#telemetry = telemetry
    this.#clock = clock
    telemetry.gauge(
      'stratalog_tls_certificate_expiry_timestamp_seconds',
      'Unix time of the first expiry of a certificate, by listener and store.',
      () => this.#expiries(),
    )
  }

  /** Loads a listener's files and watches them until `close`. Throws UsageError. */
  async open(options: ServerTls, reporter: RejectionReporter): Promise<TlsEndpoint> {
    const seen = await fileState(options)
    const current = await load(options)
    const endpoint = { options, reporter, current, peers: new VerifiedPeers(current.trusted) }
    const entry = { ...endpoint, seen, loaded: seen, failure: null, warned: null }
    this.#entries.push(entry)
    this.#warnOfExpiry(entry)
    if (this.#cancel === null) this.#schedule()
    return entry
  }

  /** Describes the certificates in use, which can differ from the files. */
  facts(): CertificateFacts[] {
    return this.#entries.flatMap(({ options, current }) =>
      certificateFacts(options.listener, [...current.chain, ...current.trusted]),
    )
  }

  /** Stops watching. Idempotent. */
  close(): void {
    this.#isClosed = true
    this.#cancel?.()
  }

  #schedule(): void {
    if (!this.#isClosed) this.#cancel = this.#clock.after(POLL_MS, () => void this.#poll())
  }

  async #poll(): Promise<void> {
    for (const entry of this.#entries) {
      const files = await fileState(entry.options)
      if (this.#isClosed) return
      if (files === entry.seen && files !== entry.loaded) await this.#reload(entry, files)
      entry.seen = files
      this.#warnOfExpiry(entry)
    }
    this.#schedule()
  }

  async #reload(entry: Entry, files: string): Promise<void> {
    const { options, failure } = entry
    const { listener } = options
    const nowMs = this.#clock.monotonicMs()
    if (failure?.files === files && nowMs < failure.retryMs) return
    try {
      const next = await load(options)
      const [before, why] = [entry.current, next].map(({ leaf }) =>
        invalidity(leaf, this.#clock.wallMs()),
      )
      if (before === null && why !== null) throw new UsageError(`The new certificate ${why}`)
      entry.current = next
      entry.loaded = files
      const closed = await entry.peers.trust(next.trusted)
      const fields = { listener, expires: next.leaf.validTo, ...(closed > 0 && { closed }) }
      this.#telemetry.log('info', 'certificate reloaded', fields)
    } catch (error) {
      entry.failure = { files, retryMs: nowMs + RETRY_MS }
      if (failure?.files === files) return
      const reason = `${asError(error).message}. The previous files stay in use`
      this.#telemetry.log('warn', 'certificate not reloaded', { listener, reason })
    }
  }

  #warnOfExpiry(entry: Entry): void {
    const { chain, trusted } = entry.current
    const atMs = this.#clock.wallMs()
    const [advice] = [...chain, ...trusted].flatMap((each) => expiryAdvice(each, atMs))
    if (advice === undefined) return
    if (entry.warned?.advice === advice && atMs - entry.warned.atMs < DAY_MS) return
    entry.warned = { advice, atMs }
    const { listener } = entry.options
    this.#telemetry.log('warn', 'certificate needs replacing', { listener, advice })
  }

  *#expiries(): Generator<readonly [Labels, number]> {
    for (const { options, current } of this.#entries) {
      const stores = { keystore: current.chain, truststore: current.trusted }
      for (const [store, certificates] of Object.entries(stores)) {
        if (certificates.length === 0) continue
        const labels = { listener: options.listener, store }
        yield [labels, Math.min(...certificates.map(expiryMs)) / 1000]
      }
    }
  }
}
