// Takes one step of ca-steps.ts in a cluster's folder. It needs no key of an old CA, so it also
// replaces one whose key is lost. Certificates of other CAs stay as they are.
import { X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { UsageError } from '../../base/errors.ts'
import { readText } from '../text-files.ts'
import { applyEdits, type Edits } from './addresses.ts'
import { authorityFiles, CA_KINDS, certifiedNames, checkOrder, isIssuedBy } from './ca-steps.ts'
import { recordText, REPLACEMENT_FILE, TRUSTSTORES, withProperty } from './ca-steps.ts'
import type { CaKind, CaStep, Replacement } from './ca-steps.ts'
import { createCa, issue, readBrokers, readReplacement, type FolderOptions } from './folder.ts'
import { brokerFolder } from './plan.ts'
import { replaceFile } from './private-files.ts'
import { firstCertificate, keyOf, recordIssued } from './issued.ts'

/** The choices of one step. */
export interface StepOptions extends FolderOptions {
  readonly only?: CaKind
  /** Throws unless the running brokers have the files of the previous step. */
  readonly confirm: (previous: Replacement) => Promise<void>
  readonly isRevoked: (key: string) => Promise<boolean>
  /** Reports a client's certificate that gets no successor. */
  readonly onEnded: (path: string) => Promise<void>
}

/** The file with a folder's own certificate, and the CA that signs it. */
const LEAVES = { 'broker.pem': 'broker', 'gateway.pem': 'broker', 'client.pem': 'client' } as const

const read = (path: string): Promise<string> => readText(path, 'the file')

async function readCertificate(path: string): Promise<X509Certificate> {
  const certificate = await firstCertificate(path)
  if (certificate !== null) return certificate
  throw new UsageError(`${path} holds no certificate; restore it from a backup`)
}

async function listFolders(dir: string): Promise<string[]> {
  const { brokers } = await readBrokers(dir)
  const folders = brokers.map((broker) => join(dir, brokerFolder(broker)))
  const needed = ['ca.crt', 'client-ca.crt', 'broker.pem']
  const paths = folders.flatMap((folder) => needed.map((name) => join(folder, name)))
  const missing = paths.find((path) => !existsSync(path))
  if (missing !== undefined) throw new UsageError(`There is no ${missing}; copy it from its broker`)
  for (const parent of [join(dir, 'clients'), join(dir, 'gateways')].filter(existsSync))
    folders.push(...(await readdir(parent)).map((name) => join(parent, name)))
  return [dir, join(dir, 'admin'), ...folders]
}

async function recordFor(
  step: CaStep,
  last: Replacement | null,
  { dir, only, confirm }: StepOptions,
): Promise<Replacement> {
  checkOrder(last, step)
  if (last === null || (last.step === 'retire' && step === 'trust')) {
    const cas: Replacement['cas'] = {}
    for (const kind of only ? [only] : CA_KINDS) {
      const old = String(await readCertificate(join(dir, 'authority', `${kind}-ca.crt`)))
      cas[kind] = { old, next: await createCa(kind) }
    }
    return { step, isDone: false, cas }
  }
  const kinds = Object.keys(last.cas).join(' and ')
  if (only !== undefined && only !== kinds)
    throw new UsageError(`This replacement is of the ${kinds} CA; finish it without --only`)
  if (step !== last.step) await confirm(last)
  return { ...last, step, isDone: false }
}

/** A new CA extends no client's access, unless the old CA's expiry has cut that short. */
async function daysLeft(leaf: X509Certificate, ca: string, options: StepOptions): Promise<number> {
  if (await options.isRevoked(keyOf(leaf))) return 0
  if (leaf.validTo === new X509Certificate(ca).validTo) return options.days
  return Math.min(options.days, (Date.parse(leaf.validTo) - Date.now()) / 86_400_000)
}

/** Adds the edits that replace a folder's certificate, if an old CA has signed it. */
async function reissue(folder: string, { cas }: Replacement, options: StepOptions, edits: Edits) {
  for (const [name, kind] of Object.entries(LEAVES)) {
    const [path, change] = [join(folder, name), cas[kind]]
    if (change === undefined || !existsSync(path)) continue
    const leaf = await readCertificate(path)
    if (!isIssuedBy(String(leaf), change.old)) continue
    const days = kind === 'client' ? await daysLeft(leaf, change.old, options) : options.days
    if (days <= 0) {
      await options.onEnded(path)
      continue
    }
    const subject = {
      commonName: String(leaf.toLegacyObject().subject.CN),
      hosts: certifiedNames(leaf),
      isServerOnly: name === 'gateway.pem',
    }
    const { cert, key } = await issue(subject, change.next, days)
    // The copy comes first, because a repetition skips a folder whose certificate is new.
    const java = join(folder, 'java.properties')
    if (existsSync(java)) {
      const keyed = withProperty(
        edits.get(java) ?? (await read(java)),
        'ssl.keystore.key',
        () => key,
      )
      edits.set(
        java,
        withProperty(keyed, 'ssl.keystore.certificate.chain', () => cert),
      )
    }
    edits.set(path, cert + key)
  }
}

/** Takes or repeats a step, and returns the CAs that it concerns. Throws UsageError. */
export async function replaceCa(step: CaStep, options: StepOptions): Promise<string[]> {
  const { dir } = options
  const folders = await listFolders(dir)
  const last = await readReplacement(dir)
  const record = await recordFor(step, last, options)
  const edits: Edits = new Map()
  for (const folder of folders) {
    for (const [name, change] of Object.entries(TRUSTSTORES)) {
      const path = join(folder, name)
      const before = existsSync(path) ? await read(path) : ''
      const after = change(before, record)
      if (after !== before) edits.set(path, after)
    }
    if (step !== 'trust') await reissue(folder, record, options, edits)
  }
  for (const [name, text] of Object.entries(authorityFiles(record)))
    await replaceFile(join(dir, 'authority', name), text)
  for (const folder of folders) {
    const next = edits.get(join(folder, 'client.pem'))
    if (next !== undefined) await recordIssued(dir, basename(folder), next)
  }
  await applyEdits(edits)
  await replaceFile(
    join(dir, 'authority', REPLACEMENT_FILE),
    recordText({ ...record, isDone: true }),
  )
  // No later step would check this one.
  if (step === 'retire' && last?.step === step && last.isDone) await options.confirm(record)
  return Object.keys(record.cas)
}
