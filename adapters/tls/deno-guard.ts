// Adds the checks of chain.ts to each verifying node:tls client of this thread, on Deno only. The
// SDKs fetch credentials through agents of their own, so an option on our agents would miss those.
// The guard can only refuse more than Deno does. It also refuses if Deno's internals have changed.
import { Buffer } from 'node:buffer'
import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import * as tls from 'node:tls'
import { isSignedChain } from './chain.ts'

const TRUST_STORES_MAX = 8
const PEM = /-----BEGIN [A-Z\d ]*CERTIFICATE-----([^-]+)-/g
const REFUSAL =
  "Cannot verify the server's certificate: on Deno it needs X.509 version 3 and a valid " +
  'signature of a public CA or of one in DENO_CERT'

type Pem = string | Uint8Array

interface DenoSocket extends tls.TLSSocket {
  readonly _handle: { getPeerCertificateChain(): { certificates: Uint8Array[] } }
  readonly _tlsOptions: {
    readonly isServer?: boolean
    readonly rejectUnauthorized?: boolean
    readonly secureContext?: { readonly context: { readonly ca?: Pem | Pem[] } }
  }
}

/** Parsed trust stores by their text. The empty text stands for the runtime's own. */
const stores = new Map<string, X509Certificate[]>()
let isGuarded = false

/** Reading or parsing may fail, which only means fewer anchors. */
function attempt<T>(work: () => T): T[] {
  try {
    return [work()]
  } catch {
    return []
  }
}

/** Deno lists neither the CAs of DENO_CERT nor those of its flag --cert. */
function defaultAuthorities(): string {
  const read = (path = ''): string => attempt(() => readFileSync(path, 'utf8')).join()
  const [, flag] = /\0--cert[\0=]([^\0]+)/.exec(read('/proc/self/cmdline')) ?? []
  return [...tls.getCACertificates(), read(flag ?? process.env['DENO_CERT'])].join()
}

function anchorsOf(ca: Pem | Pem[] = []): X509Certificate[] {
  const texts = [ca].flat().map((pem) => (typeof pem === 'string' ? pem : Buffer.from(pem)))
  const text = texts.join()
  const anchors =
    stores.get(text) ??
    [...(text || defaultAuthorities()).matchAll(PEM)].flatMap(([, body = '']) =>
      attempt(() => new X509Certificate(Buffer.from(body, 'base64'))),
    )
  if (stores.size >= TRUST_STORES_MAX) stores.clear()
  stores.set(text, anchors)
  return anchors
}

function isAcceptable({ _tlsOptions: options, _handle: handle }: DenoSocket): boolean {
  if (options.isServer === true || options.rejectUnauthorized === false) return true
  const anchors = anchorsOf(options.secureContext?.context.ca)
  return isSignedChain(handle.getPeerCertificateChain().certificates, anchors, Date.now())
}

/** Call it before a library connects. Idempotent, and without effect on Node and Bun. */
export function guardDenoTls(): void {
  if (isGuarded || process.versions['deno'] === undefined) return
  isGuarded = true
  const prototype: { emit: (this: DenoSocket, event: string, ...rest: unknown[]) => boolean } =
    tls.TLSSocket.prototype
  const { emit } = prototype
  // Deno checks the host name on this event, before it sends any queued data.
  prototype.emit = function (event, ...rest) {
    if (event !== 'secure' || attempt(() => isAcceptable(this))[0] === true)
      return emit.call(this, event, ...rest)
    this.destroy(Object.assign(new Error(REFUSAL), { code: 'UNABLE_TO_VERIFY_LEAF_SIGNATURE' }))
    return false
  }
}
