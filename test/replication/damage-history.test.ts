// Runs one seed of the random history of damage on each kind of disk. The soak runs fresh ones.
import { test } from 'vitest'
import { withEncryptedFixtures } from '../log/encrypted/support.ts'
import { runDamageHistory } from './damage-history.ts'

test('Replicas recover from a random history of damage', () => runDamageHistory(1017))

test('Encrypted replicas recover from a random history of damage', () =>
  withEncryptedFixtures(() => runDamageHistory(1008)))
