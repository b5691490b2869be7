// The rules for replacing a cluster's CAs, for `secure` and the operator alike. A record in
// `authority` names the step before any other file changes, and those files follow from the record.
// A step that was interrupted is therefore repeated with the same CAs. This module does no I/O.
//
//   none or retire ─▶ trust    every truststore has the old and the new CA
//   trust ─▶ issue             the new CA signs, and replaces the certificates of the old one
//   issue ─▶ retire            the old CA leaves every truststore
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { UsageError } from '../../base/errors.ts'
import type { KeyedCertificate } from './certificates.ts'

/** The steps, in their order. */
export const CA_STEPS = ['trust', 'issue', 'retire'] as const
/** Brokers and gateways have one CA, and clients another. */
export const CA_KINDS = ['broker', 'client'] as const
/** The name of the record in `authority`. */
export const REPLACEMENT_FILE = 'replacement.json'

/** One of CA_STEPS. */
export type CaStep = (typeof CA_STEPS)[number]
/** One of CA_KINDS. */
export type CaKind = (typeof CA_KINDS)[number]

/** The record of the latest replacement. It stays after the last step. */
export interface Replacement {
  readonly step: CaStep
  /** Whether the step has changed all of its files. */
  readonly isDone: boolean
  /** The certificate of each CA that goes, and its successor. */
  readonly cas: Partial<Record<CaKind, { readonly old: string; readonly next: KeyedCertificate }>>
}

const PEM = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\s*/g
const bare = (pem: string): string => pem.replaceAll(/\s/g, '')

/** Encodes the record. */
export const recordText = (record: Replacement): string => `${JSON.stringify(record, null, 2)}\n`

/** Parses the record. Throws UsageError. */
export function parseReplacement(text: string): Replacement {
  try {
    const record = JSON.parse(text) as Replacement
    const fits = Object.values(record.cas).every(
      ({ old, next }) =>
        new X509Certificate(old).ca &&
        new X509Certificate(next.cert).checkPrivateKey(createPrivateKey(next.key)),
    )
    if (fits && CA_STEPS.includes(record.step) && typeof record.isDone === 'boolean') return record
  } catch {
    // The parser's message could quote a key.
  }
  throw new UsageError(`The authority's ${REPLACEMENT_FILE} is damaged; restore it from a backup`)
}

/** Throws UsageError unless `step` repeats the recorded one, or follows it once it is done. */
export function checkOrder(record: Replacement | null, step: string): asserts step is CaStep {
  const { step: last = 'retire', isDone = true } = record ?? {}
  const due = isDone ? (CA_STEPS[CA_STEPS.indexOf(last) + 1] ?? 'trust') : last
  if (step === due || step === record?.step) return
  const why = isDone ? `the next step is '${due}'` : `repeat the interrupted step '${due}'`
  throw new UsageError(`Cannot take the step '${step}' of replacing a CA: ${why}`)
}

/** Returns the files of `authority` that the record determines, itself first. */
export function authorityFiles(record: Replacement): Record<string, string> {
  const files: Record<string, string> = { [REPLACEMENT_FILE]: recordText(record) }
  for (const [kind, { next }] of record.step === 'trust' ? [] : Object.entries(record.cas)) {
    files[`${kind}-ca.crt`] = next.cert
    files[`${kind}-ca.key`] = next.key
  }
  return files
}

/** Whether a truststore in PEM has this certificate. */
export const trusts = (store: string, ca: string): boolean => bare(store).includes(bare(ca))

/** Whether `ca` has signed the first certificate in `pem`. */
export const isIssuedBy = (pem: string, ca: string): boolean =>
  new X509Certificate(pem).verify(new X509Certificate(ca).publicKey)

/** Returns a truststore as the step needs it. Other CAs stay, and so does a store of only those. */
export function withTrust(store: string, kind: CaKind, { step, cas }: Replacement): string {
  const change = cas[kind]
  if (change === undefined) return store
  const both = [change.old, change.next.cert]
  const others = store.replaceAll(PEM, (pem) => (both.some((ca) => trusts(ca, pem)) ? '' : pem))
  if (others === store) return store
  const wanted = step === 'retire' ? both.slice(1) : both
  return wanted.map((pem) => `${pem.trim()}\n`).join('') + others
}

/** Changes one PEM value of the text of `java.properties`, and keeps the other lines. */
export function withProperty(text: string, name: string, change: (pem: string) => string): string {
  return text.replace(new RegExp(`(?<=^${name}=)(.*\\\\\r?\n)*.*`, 'm'), (value) => {
    const pem = value.replaceAll(/\\\r?\n */g, '').replaceAll('\\n', '\n')
    return change(pem).trim().replaceAll('\n', '\\n\\\n  ')
  })
}

/** The files of a folder that hold a truststore, each with the change that a step makes to it. */
export const TRUSTSTORES: Readonly<Record<string, (text: string, to: Replacement) => string>> = {
  'ca.crt': (text, to) => withTrust(text, 'broker', to),
  'client-ca.crt': (text, to) => withTrust(text, 'client', to),
  'java.properties': (text, to) =>
    withProperty(text, 'ssl.truststore.certificates', (pem) => withTrust(pem, 'broker', to)),
}

/** Returns the DNS names and IP addresses of a certificate. */
export const certifiedNames = ({ subjectAltName }: X509Certificate): string[] =>
  subjectAltName?.split(', ').map((name) => name.replace(/^.*?:/, '')) ?? []
