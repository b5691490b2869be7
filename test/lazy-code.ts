// Loads the optional code behind a test file's imports. Virtual time does not wait for an import,
// so in a shared process a test would pass only if an earlier file had loaded that code.
import { beforeAll } from 'vitest'
import { loadAll } from '../src/flow/lazy.ts'

beforeAll(() => loadAll())
