// Vitest configuration for lanes that need servers from outside npm.
import { defineConfig } from 'vitest/config'

export default defineConfig({
  test: {
    include: ['test/lanes/*/*.test.ts'],
    testTimeout: 120_000,
    hookTimeout: 120_000,
    pool: 'forks',
    maxWorkers: 1,
  },
})
