// Runs the console's browser tests in one process, so that all files share a browser and brokers.
//
//   SHOTS=shots vitest run --config test/lanes/page/vitest.config.ts overview
import { defineConfig } from 'vitest/config'
import { COMPILE_CACHE } from '../../node-flags.ts'

export default defineConfig({
  test: {
    include: ['test/lanes/page/*.test.ts'],
    globalSetup: ['infra/console/build.ts', 'test/lanes/page/support/scratch.ts'],
    setupFiles: ['test/lanes/page/support/setup.ts'],
    testTimeout: 240_000,
    hookTimeout: 240_000,
    expect: { poll: { timeout: 60_000 } },
    pool: 'forks',
    isolate: false,
    maxWorkers: 1,
    env: COMPILE_CACHE,
  },
})
