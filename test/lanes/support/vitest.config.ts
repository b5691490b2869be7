// Vitest configuration for lanes that need servers from outside npm.
import { defineConfig } from 'vitest/config'
import { COMPILE_CACHE, THROUGHPUT_FLAGS } from '../../node-flags.ts'

export default defineConfig({
  test: {
    include: ['test/lanes/*/*.test.ts'],
    globalSetup: ['infra/console/build.ts'],
    testTimeout: 120_000,
    hookTimeout: 120_000,
    pool: 'forks',
    execArgv: THROUGHPUT_FLAGS,
    env: COMPILE_CACHE,
    maxWorkers: 1,
  },
})
