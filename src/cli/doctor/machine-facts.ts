// Gathers the facts of `doctor machine`. It reads the settings as `start` does, creates no
// directory and contacts no other machine.
import { execFile } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { asError } from '../../base/errors.ts'
import { resolveSettings, type StartBrokerOptions } from '../../broker/start-options.ts'
import { tlsPlan } from '../../config/security/tls.ts'
import { inspectLimits } from '../../platform/machine/limits.ts'
import { inspectVolume } from '../../platform/machine/volume.ts'
import { certificateFacts } from '../../platform/tls/certificates.ts'
import { contextOptions } from '../../platform/tls/context.ts'
import { loadCredentials } from '../../platform/tls/credentials.ts'
import type { CertificateFacts } from '../../ports/machine.ts'
import type { TlsPlan } from '../../ports/tls.ts'
import type { LocalFacts } from './machine-checks.ts'

const TIMEDATECTL_MS_MAX = 5000

/** Inspects this machine for a broker with these options. Throws UsageError if they are invalid. */
export async function gatherLocal(options: StartBrokerOptions): Promise<LocalFacts> {
  const { settings, warnings } = await resolveSettings(options, readFileSync)
  const directory = resolve(settings.broker.dataDir)
  const meta = await stat(join(directory, 'meta.json')).catch(() => null)
  return {
    settingWarnings: warnings,
    ...(await readCertificates(tlsPlan(settings.read))),
    limits: inspectLimits(settings.broker),
    volume: await inspectVolume(directory, {
      reserveBytes: settings.broker.diskReserveBytes,
      // Testing the lock itself could make a starting broker fail.
      measuresThroughput: !existsSync(join(directory, 'lock.pid')),
    }),
    isClockSynchronized: await isClockSynchronized(),
    lastRunMs: meta?.mtimeMs ?? null,
    nowMs: Date.now(),
  }
}

async function readCertificates(
  plan: TlsPlan | null,
): Promise<Pick<LocalFacts, 'certificates' | 'tlsErrors'>> {
  const certificates: CertificateFacts[] = []
  const errors = new Set<string>()
  for (const options of plan === null ? [] : [...plan.kafka, plan.http, plan.internal]) {
    if (options === null) continue
    try {
      const credentials = await loadCredentials(options)
      // Throws if this runtime cannot serve the listener.
      contextOptions(options, credentials)
      const { chain, trusted } = credentials
      certificates.push(...certificateFacts(options.listener, [...chain, ...trusted]))
    } catch (error) {
      errors.add(asError(error).message)
    }
  }
  return { certificates, tlsErrors: [...errors] }
}

/** Reads the kernel's flag, which the NTP daemon sets. No runtime exposes adjtimex. */
function isClockSynchronized(): Promise<boolean | null> {
  const args = ['show', '--property=NTPSynchronized', '--value']
  return new Promise((done) => {
    execFile('timedatectl', args, { timeout: TIMEDATECTL_MS_MAX }, (error, stdout) =>
      done(error === null ? stdout.trim() === 'yes' : null),
    )
  })
}
