// Reads and validates the keystore and the truststore of a listener. The result is plain PEM, which
// every runtime accepts. Errors name the setting and never quote the content.
import type { KeyObject } from 'node:crypto'
import { X509Certificate, createPrivateKey } from 'node:crypto'
import { UsageError } from '../../base/errors.ts'
import type { ServerTls, TlsSource, TlsStore } from '../../ports/tls.ts'
import { readSecretFile } from '../process/secret-files.ts'
import type { PemBlock } from './pkcs12.ts'

/** The first bytes of JKS and JCEKS files. */
const JAVA_STORE = /^(\xfe\xed\xfe\xed|\xce\xce\xce\xce)/
/** The first bytes of a DER sequence of more than 127 bytes. */
const DER = /^0[\x80-\x84]/

/** A validated certificate chain with its key. */
export interface Credentials {
  readonly leaf: X509Certificate
  /** The leaf, then its issuers. */
  readonly chain: readonly X509Certificate[]
  /** Unencrypted PEM. */
  readonly key: string
  /** The CAs of client certificates. */
  readonly trusted: readonly X509Certificate[]
}

const contentOf = (source: TlsSource): string =>
  'text' in source ? source.text : readSecretFile(source.setting, source.path)

function passwordOf(source: TlsSource | undefined): string {
  if (source === undefined || 'text' in source) return source?.text ?? ''
  return Buffer.from(contentOf(source), 'latin1')
    .toString()
    .replace(/\r?\n$/, '')
}

function pemOf({ label, der }: PemBlock): string {
  const lines = Buffer.from(der)
    .toString('base64')
    .replaceAll(/.{1,64}/g, '$&\n')
  return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`
}

/** Splits PEM text. A properties file joins its lines, so any white space separates them. */
function pemBlocks(text: string, setting: string): string[] {
  const blocks = [...text.matchAll(/-----BEGIN ([A-Z0-9 ]+)-----([^]*?)-----END \1-----/g)]
  if (blocks.length !== text.split('-----BEGIN').length - 1) {
    throw new UsageError(`${setting} has an incomplete PEM block: write the whole file`)
  }
  return blocks.map(([whole, label = '', body = '']) =>
    body.includes('Proc-Type:') ? whole : pemOf({ label, der: Buffer.from(body, 'base64') }),
  )
}

/** Returns the entries of a store as PEM blocks. */
async function readStore(store: TlsStore): Promise<string[]> {
  const { setting } = store
  const content = contentOf(store)
  const convert = 'keytool -importkeystore -srckeystore OLD -destkeystore NEW -deststoretype PKCS12'
  if (JAVA_STORE.test(content)) {
    throw new UsageError(`${setting} is a JKS file: convert it with "${convert}"`)
  }
  if (!DER.test(content)) return pemBlocks(content, setting)
  const { readPkcs12 } = await import('./pkcs12.ts')
  const password = passwordOf(store.password)
  try {
    const bytes = Buffer.from(content, 'latin1')
    const blocks = await readPkcs12(bytes, password).catch(async (error: unknown) => {
      const clear = store.password === undefined ? await readPkcs12(bytes, null) : []
      if (clear.some(({ label }) => label === 'CERTIFICATE')) return clear
      throw error
    })
    return blocks.map(pemOf)
  } catch {
    throw new UsageError(
      `Cannot read ${setting} as PKCS12: check ${store.password?.setting ?? 'its password'}. ` +
        `If the file uses RC2 or 3DES, convert it on Java 17 or later with "${convert}"`,
    )
  }
}

function certificatesOf(blocks: readonly string[], { setting }: TlsSource): X509Certificate[] {
  const pems = blocks.filter((block) => block.startsWith('-----BEGIN CERTIFICATE-'))
  if (pems.length === 0) throw new UsageError(`${setting} must hold a PEM certificate`)
  try {
    return pems.map((pem) => new X509Certificate(pem))
  } catch {
    throw new UsageError(`${setting} holds a damaged certificate: replace it`)
  }
}

/** Parses the certificates in PEM text. Throws UsageError if it is incomplete or has none. */
export const pemCertificates = (text: string, setting: string): X509Certificate[] =>
  certificatesOf(pemBlocks(text, setting), { setting, text })

const isKey = (block: string): boolean => /^-----BEGIN [A-Z ]*PRIVATE KEY-/.test(block)

function keyOf(blocks: readonly string[], { setting }: TlsSource, options: ServerTls): KeyObject {
  const [key, ...others] = blocks.filter(isKey)
  if (key === undefined || others.length > 0) {
    throw new UsageError(`${setting} must hold exactly one private key`)
  }
  const isEncrypted = key.includes('ENCRYPTED')
  const password = options.keyPassword ?? options.keystore.password
  const passphrase = passwordOf(password)
  try {
    return createPrivateKey(isEncrypted ? { key, passphrase } : key)
  } catch {
    const remedy = password ? `check ${password.setting}` : 'it is encrypted and has no password'
    const why = isEncrypted ? remedy : 'it is damaged'
    throw new UsageError(`Cannot read the private key in ${setting}: ${why}`)
  }
}

/** Follows the issuers of `leaf`. A keystore can hold them in any order, among unrelated ones. */
function chainOf(leaf: X509Certificate, all: readonly X509Certificate[]): X509Certificate[] {
  const chain = new Set([leaf])
  for (const { issuer } of chain) {
    for (const other of all) if (other.subject === issuer) chain.add(other)
  }
  return [...chain]
}

/** Reads the files of a listener. Throws UsageError. */
export async function loadCredentials(options: ServerTls): Promise<Credentials> {
  const { keystore, clients } = options
  const blocks = await readStore(keystore)
  const certificates = certificatesOf(blocks, keystore)
  const holder = blocks.some(isKey) ? keystore : (options.key ?? keystore)
  const key = keyOf(holder === keystore ? blocks : await readStore(holder), holder, options)
  const leaf = certificates.find((certificate) => certificate.checkPrivateKey(key))
  if (leaf === undefined) {
    const whose = holder === keystore ? 'its certificate' : keystore.setting
    throw new UsageError(`${holder.setting} must hold the key of ${whose}`)
  }
  return {
    leaf,
    chain: chainOf(leaf, certificates),
    key: String(key.export({ type: 'pkcs8', format: 'pem' })),
    trusted: clients ? certificatesOf(await readStore(clients.truststore), clients.truststore) : [],
  }
}
