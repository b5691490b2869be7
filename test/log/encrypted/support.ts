// Support for tests on an encrypted disk. With `STRATALOG_TEST_ENCRYPTED=1`, every store harness
// and simulated machine uses one. Its cipher fails the test if a key and a nonce are used twice.
import { Prng } from '../../../src/base/prng.ts'
import type { DiskEncryption } from '../../../src/broker/security/disk-encryption.ts'
import { Keyring } from '../../../src/encryption/keyring.ts'
import { EncryptedDisk } from '../../../src/log/encrypted/encrypted-disk.ts'
import { FileKeys } from '../../../src/log/encrypted/file-keys.ts'
import { createCipher } from '../../../src/platform/cipher.ts'
import type { SyncCipher } from '../../../src/ports/cipher.ts'
import type { Disk } from '../../../src/ports/disk.ts'
import type { Telemetry } from '../../../src/ports/telemetry.ts'

const real = createCipher()
const usedNonces = new WeakMap<Prng, Set<string>>()

/** A cipher that remembers the keys and nonces of all runs that share `prng`. */
export function auditedCipher(prng: Prng): SyncCipher {
  const used = usedNonces.get(prng) ?? new Set()
  usedNonces.set(prng, used)
  return {
    ...real,
    encrypt(params, plain, into) {
      const pair = Buffer.concat([params.key, params.nonce]).toString('latin1')
      if (used.has(pair)) throw new Error('A key and a nonce were used twice')
      used.add(pair)
      real.encrypt(params, plain, into)
    },
  }
}

/** The plaintext view of `disk` for one process, with a fixed directory key. */
export function encrypted(disk: Disk, prng: Prng = new Prng(1)): EncryptedDisk {
  const crypto = { randomBytes: (count: number) => prng.bytes(count) }
  const keys = new FileKeys({ cipher: auditedCipher(prng), crypto }, [new Uint8Array(32).fill(7)])
  return new EncryptedDisk(disk, keys)
}

/** The options of a broker whose master keys repeat the bytes in `masters`. */
export function diskEncryption(
  prng: Prng,
  telemetry: Telemetry,
  masters: readonly number[] = [1],
): DiskEncryption {
  const cipher = auditedCipher(prng)
  const crypto = { randomBytes: (count: number) => prng.bytes(count) }
  const keys = masters.map((byte) => new Uint8Array(32).fill(byte))
  return { keyring: new Keyring({ cipher, crypto }, keys), cipher, isEnabled: true, telemetry }
}

let isForced = false

/** Whether store harnesses and simulated machines encrypt their disks. */
export const encryptsFixtures = (): boolean =>
  isForced || process.env['STRATALOG_TEST_ENCRYPTED'] === '1'

/** Makes the fixtures encrypt their disks while `work` runs. No other test may run meanwhile. */
export async function withEncryptedFixtures(work: () => Promise<void>): Promise<void> {
  isForced = true
  try {
    await work()
  } finally {
    isForced = false
  }
}
