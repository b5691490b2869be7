// Deliberate bugs in moves between stores. The seeds of test/simulator/moves must find each. The
// simulator lane checks that.
import type { Mutant } from './load.ts'

const bug = (file: string, find: string, replace = ''): Mutant => [
  { file: `src/${file}.ts`, find, replace },
]

/** The mutants by name. */
export const MOVE_MUTANTS: Readonly<Record<string, Mutant>> = {
  'copy-skips-unordered-packs': bug(
    'services/diskless/core/copy-tails',
    'await copyPacks(unordered)',
  ),
  'order-only-in-listed-stores': bug(
    'services/diskless/broker/order-writer',
    'if ((primaryOf(tier) ?? this.bucket.name) === this.bucket.name) return true',
  ),
  'restore-keeps-ack-stores': bug(
    'services/restore/broker/metadata',
    "name === 'tier.ack.stores'",
    'false',
  ),
  'restore-keeps-store-names': bug(
    'services/restore/broker/metadata',
    "name === 'tier.stores'",
    'false',
  ),
  'closure-only-in-bucket': bug(
    'broker/tier/tiering',
    'obeyClosure(member, bucket)',
    'void bucket',
  ),
  'closed-accepts-plaintext': bug(
    'tier/encryption/encrypted-store',
    'counts ? found',
    'true ? found',
  ),
  'gateway-keeps-retired-key': bug('tier/encryption/closure', 'this.#namedKeyId ?? '),
  'copy-never-promoted': bug(
    'tier/secondary/promote-copy',
    'copy.isCopy && isComplete',
    'false && isComplete',
  ),
}
