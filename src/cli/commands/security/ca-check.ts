// Asks the running brokers whether they have the files of a step. The next step would lock out a
// broker that lacks them. The brokers report the certificates in use, which can differ from files.
import { X509Certificate } from 'node:crypto'
import { OperatingError, asError } from '../../../base/errors.ts'
import type { CertificateFacts } from '../../../ports/machine.ts'
import { revocationsOf } from '../../../manage/client/admin/access.ts'
import { Client } from '../../../manage/client/client.ts'
import { gatherCluster } from '../../doctor/cluster-facts.ts'
import { resolveTarget } from '../../profile.ts'
import { withTrust, type Replacement } from '../../../manage/secure/ca-steps.ts'

const subjectOf = (pem: string): string => new X509Certificate(pem).subject.replaceAll('\n', ', ')

/** Returns a listener that trusts an old CA after its retirement, or without its successor. */
function laggard(
  facts: readonly CertificateFacts[],
  { cas, step }: Replacement,
): string | undefined {
  const usersOf = (pem: string): string[] =>
    facts.filter(({ subject }) => subject === subjectOf(pem)).map(({ usedBy }) => usedBy)
  return Object.values(cas).flatMap(({ old, next }) =>
    usersOf(old).filter((listener) => step === 'retire' || !usersOf(next.cert).includes(listener)),
  )[0]
}

async function inspect(record: Replacement, profile: string, stopped: AbortSignal): Promise<void> {
  const { bootstrap, security } = await resolveTarget({ profile })
  let { tls } = security
  // Without the old CA, only a broker with its new certificate can be reached.
  if (record.step === 'issue' && tls?.ca !== undefined)
    tls = { ...tls, ca: withTrust(tls.ca, 'broker', { ...record, step: 'retire' }) }
  const client = await Client.connect(bootstrap, stopped, { ...security, tls })
  const { survey, brokers } = await gatherCluster(client).finally(() => client.close())
  for (const { id } of survey.image.brokers()) {
    const broker = brokers.find((one) => one.id === id)
    if (broker === undefined) throw new Error(`broker ${id} is down`)
    if (broker.state === 'older') throw new Error(`broker ${id} is too old to tell`)
    if (broker.state === 'failed') throw new Error(broker.error)
    if (broker.machine === null) throw new Error(`broker ${id} reports no certificates`)
    const listener = laggard(broker.machine.certificates, record)
    const fault = record.step === 'retire' ? 'still trusts the old CA' : 'does not trust the new CA'
    if (listener !== undefined) throw new Error(`the listener ${listener} of broker ${id} ${fault}`)
  }
}

/** Throws OperatingError `refused` unless every broker has taken the recorded step. */
export function confirmStep(
  record: Replacement,
  profile: string,
  stopped: AbortSignal,
): Promise<void> {
  return inspect(record, profile, stopped).catch((error: unknown) => {
    stopped.throwIfAborted()
    const why = asError(error).message.replace(/an unknown CA;.*/, 'another CA than the new one')
    const text =
      `Cannot confirm that all brokers have the files of the step '${record.step}' (${why}). ` +
      'Copy them and try again, or skip this check with --offline'
    throw new OperatingError('refused', text, error)
  })
}

/** Returns the cluster's revoked users and keys. */
export async function revokedAt(profile: string, stopped: AbortSignal): Promise<readonly string[]> {
  const { bootstrap, security } = await resolveTarget({ profile })
  const client = await Client.connect(bootstrap, stopped, security)
  const { revoked } = await revocationsOf(client).finally(() => client.close())
  return [...revoked]
}
