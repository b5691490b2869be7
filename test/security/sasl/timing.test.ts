// Compares the time of a failed login for existing and unknown users. It measures the checks alone,
// without the network and the failure delay, which hide more. The statistic is the z-score of the
// Mann-Whitney test. TIMING_SCALE=10 takes ten times the samples and prints the results.
// Thousands of pairs resolve a known difference of about 1 µs in SCRAM, and those cases then fail.
import { expect, test } from 'vitest'
import { Users, encodeCredential } from '../../../src/broker/security/users.ts'
import { NO_SECURITY, applySecurity } from '../../../src/cluster/security/security-image.ts'
import type { Challenge } from '../../../src/security/sasl/authenticator.ts'
import { DerivationQueue } from '../../../src/security/sasl/derivation-queue.ts'
import { parseInitialCredentials } from '../../../src/security/sasl/initial-credentials.ts'
import { scramExchange } from '../../../src/security/sasl/mechanisms.ts'
import { SCRAM_MECHANISMS } from '../../../src/security/sasl/scram.ts'
import { PORTS, USERS_FILE } from './support.ts'

const SCALE = Number(process.env['TIMING_SCALE'] ?? 1)
/** Equal distributions exceed this score in fewer than 1 of 100,000 runs. */
const Z_MAX = 4.5

const security = parseInitialCredentials(PORTS.hashing, USERS_FILE).reduce(
  (image, line) =>
    applySecurity(image, {
      ...line,
      kind: 'credential',
      credential: encodeCredential(line.credential),
    }),
  NO_SECURITY,
)
const users = new Users({ ...PORTS, queue: new DerivationQueue(), security: () => security })
const [mechanism] = SCRAM_MECHANISMS
const scram = scramExchange({
  ...PORTS,
  mechanism,
  nonce: () => 'S',
  account: (user) => users.account(user, mechanism),
})

type Attempt = (user: string) => unknown

async function zScore(name: string, pairs: number, attempt: Attempt): Promise<number> {
  const samples: { user: string; ms: number }[] = []
  for (let pair = 0; pair < pairs; pair++) {
    for (const user of Math.random() < 0.5 ? ['alice', 'carol'] : ['carol', 'alice']) {
      const startMs = performance.now()
      await attempt(user)
      samples.push({ user, ms: performance.now() - startMs })
    }
  }
  samples.sort((a, b) => a.ms - b.ms)
  const ranks = samples.reduce((sum, { user }, at) => sum + (user === 'alice' ? at + 1 : 0), 0)
  const z = (ranks - pairs * (pairs + 0.5)) / (pairs * Math.sqrt((2 * pairs + 1) / 12))
  const medianUs = (user: string) =>
    (1000 * (samples.filter((one) => one.user === user)[pairs >> 1]?.ms ?? 0)).toFixed(1)
  if (SCALE > 1)
    console.log(`${name}: z ${z.toFixed(1)}, ${medianUs('alice')} and ${medianUs('carol')} µs`)
  return Math.abs(z)
}

/** Computes a decoy only for unknown users. */
const lazyDecoy: Attempt = (user) => user === 'carol' && users.account(user, mechanism)

const CASES: { name: string; pairs: number; attempt: Attempt; leak: Attempt }[] = [
  {
    name: 'A SCRAM challenge',
    pairs: 500,
    attempt: (user) => scram(`n,,n=${user},r=C`),
    leak: lazyDecoy,
  },
  {
    name: 'A SCRAM failure',
    pairs: 500,
    attempt: (user) =>
      (scram(`n,,n=${user},r=C`) as Challenge).next(`c=biws,r=CS,p=${'A'.repeat(43)}=`),
    leak: lazyDecoy,
  },
  {
    name: 'A PLAIN failure',
    pairs: 60,
    attempt: (user) => users.checkPassword(user, 'wrong', 'host'),
    // Derives keys only for existing users.
    leak: (user) => user === 'alice' && users.checkPassword(user, 'wrong', 'host'),
  },
]

test.each(CASES)(
  '$name takes the same time for an unknown user',
  { retry: 2, timeout: 60_000 * SCALE },
  async ({ name, pairs, attempt, leak }) => {
    expect(await attempt('alice')).not.toEqual(await attempt('carol'))
    const leaky: Attempt = (user) => Promise.all([attempt(user), leak(user)])
    expect(await zScore(`${name} with a planted leak`, pairs, leaky)).toBeGreaterThan(Z_MAX)
    expect(await zScore(name, pairs * SCALE, attempt)).toBeLessThan(Z_MAX)
  },
)
