// Loads the commands now. A later import would take real time, which would change the order of
// simulated events. A mutant's bundle has them already.
import { globSync } from 'node:fs'
import { join } from 'node:path'

const SOURCE = join(import.meta.dirname, '../../../src')
const FILES = [
  'cli/{apply,commands}/**/*.ts',
  'cli/{http,profile}.ts',
  'manage/{apply,client}/**/*.ts',
  'platform/http/trusting-fetch.ts',
  'services/*/commands/*.ts',
]

for (const file of globSync(FILES, { cwd: SOURCE })) await import(join(SOURCE, file))
