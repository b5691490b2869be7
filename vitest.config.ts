// Configuration of the main test suite. Tests that need tools from outside npm are in test/lanes.
import { defineConfig } from 'vitest/config'
import { COMPILE_CACHE, REUSED_MEMORY, THROUGHPUT_FLAGS } from './test/node-flags.ts'
import { projectFiles } from './test/projects.ts'
import { Totals } from './test/totals.ts'

/** Short files share a process, which loads the source once. A search is faster in a fresh one. */
const isShared = (project: string): boolean => /simulation|unit/.test(project)

export default defineConfig({
  test: {
    maxWorkers: 2,
    globalSetup: ['infra/console/build.ts'],
    ...('TEST_TOTALS' in process.env && { reporters: ['minimal', new Totals()] }),
    projects: Object.entries(projectFiles()).map(([name, include]) => ({
      test: {
        name,
        include,
        isolate: !isShared(name),
        pool: 'forks',
        // Node loads the sources itself, as in production. That saves Vite's transform, and its
        // getter on each use of an import.
        ...(name !== 'long-mocks' && {
          experimental: { viteModuleRunner: false, nodeLoader: false },
        }),
        // KafkaJS sets negative timeouts.
        execArgv: [
          ...(name === 'long-memory' ? [] : THROUGHPUT_FLAGS),
          ...(name === 'quick-smoke' ? ['--disable-warning=TimeoutNegativeWarning'] : []),
        ],
        env: {
          ...COMPILE_CACHE,
          ...(/search|simulation|unit/.test(name) && REUSED_MEMORY),
          // Deno otherwise asks the internet for its newest version, once a day.
          DENO_NO_UPDATE_CHECK: '1',
          // Google's SDK otherwise probes the machine's metadata service if it lacks credentials.
          METADATA_SERVER_DETECTION: 'none',
        },
        setupFiles: ['test/equal-bytes.ts', ...(isShared(name) ? ['test/lazy-code.ts'] : [])],
        testTimeout: 120_000,
        hookTimeout: 60_000,
        // The default of one second is too short for a busy machine.
        expect: { poll: { timeout: 20_000 } },
      },
    })),
  },
})
