// Sorts the test files into Vitest projects by what they import, so a new file needs no entry.
// `npm test` runs the quick projects: the tests that need neither real time nor many seeds, and a
// few smoke tests. `npm run test:all` adds the long projects.
import { existsSync, globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

const ROOT = join(import.meta.dirname, '..')
const PROCESSES =
  /from '(node:(child_process|net|http|tls|worker_threads)|miniflare|.*src\/main.ts)'/
/** Changes state that other files in the same process would see. */
const GLOBAL_MOCKS = /\bvi\.(mock|stub|useFake|spyOn)|process\.env\[.*\] = /
/** Needs Vite to load its imports. */
const MODULE_MOCKS = /\bvi\.(mock|doMock|resetModules)\b/
/** Measures time, which the garbage of other files would distort. */
const MEASURES = /performance\.now|[cC]puUsage/
/** Measures the memory of its own process, and so needs the default garbage collector. */
const MEMORY = /memoryUsage|resourceUsage|node:v8|WeakRef|FinalizationRegistry/
const SIMULATION = /\bSimCluster\b/
const MUTANTS = /\bloadMutant\b/
/** Files that explore many seeds, states or faults. */
const SEARCH = /\b(simulation|crash|model|chaos|fuzz|million|scale|agreement|failover|outage)\b/
/** A variable such as TABLE_SEEDS marks a file that runs a cluster for each of many seeds. */
const SEEDS = /\b[A-Z]+_SEEDS\b/
/** Other files that take several seconds each. */
export const SLOW: readonly string[] = [
  ...['links/retries', 'links/rewind', 'links/problems', 'links/schemas', 'links/shared/tables'],
  ...['slow-producers', 'diskless/histories', 'diskless/reads', 'bystanders', 'stand-ins'],
  ...['edge/cluster/transactions', 'edge/cluster/queues', 'edge/cluster/stores', 'promises'],
  ...['segment-object', 'manifest/change', 'block-reader', 'shared-memory', 'doctor/probe'],
  ...['tier/cluster', 'queue/cluster', 'tables/broker/guard', 'new-partitions', 'iceberg/restore'],
  ...['log/sealed-segment', 'retention/sweeper', 'log/quarantine', 'stop-file', 'cost/metered'],
  ...['archived-prefix', 'cold-reader', 'damaged-files', 'directed', 'disk-cache', 'eviction'],
  ...['no-effect', 'restart-scenarios', 'skip', 'secondary/cluster', 'mirrors', 'docs/types'],
  ...['restore/restore', 'restore/return', 'histories/histories', 'moves/closing', 'moves/moves'],
  ...['authorization/matrix', 'diskless/restore', 'iceberg/lifecycle', 'iceberg/versions'],
  ...['store/retrying', 'keeping/keeper', 'holds/rules', 'holds/links', 'restore/rescue'],
  ...['span-search', 'push/delivery', 'push/losses', 'push/regions', 'secondary/lacking'],
  ...['push/replay', 'push/status', 'push/waits', 'damage-history', 'repaired-producers'],
]
/** The files that are quick although they need their own process. */
export const SMOKE: readonly string[] = [
  'test/adapters/local.test.ts',
  'test/broker/produce.test.ts',
  'test/cli/produce-consume.test.ts',
  'test/client/client.test.ts',
  'test/client/queue.test.ts',
  'test/golden/release/release.test.ts',
  'test/infra/projects.test.ts',
  'test/interop/kafkajs.test.ts',
  'test/platform/disk.test.ts',
  'test/services/queues/leader.test.ts',
  'test/tidy.test.ts',
]
const IMPORT = /^(?:import|export) (?!type )[^'=]*'(\.[^']+)'/gm

type Project =
  | `long-${'memory' | 'mocks' | 'search' | 'simulation' | 'system'}`
  | `quick-${'simulation' | 'smoke' | 'unit'}`

const texts = new Map<string, string>()

/** Returns the text of a file and of all test support that it imports. */
function sourcesOf(file: string): string[] {
  const paths = new Set([file])
  const sources: string[] = []
  for (const path of paths) {
    const text = texts.get(path) ?? readFileSync(join(ROOT, path), 'utf8')
    texts.set(path, text)
    sources.push(text)
    for (const [, specifier = ''] of text.matchAll(IMPORT)) {
      const target = join(dirname(path), specifier)
      if (target.startsWith('test/') && existsSync(join(ROOT, target))) paths.add(target)
    }
  }
  return sources
}

function projectOf(file: string): Project {
  const sources = sourcesOf(file)
  const uses = (pattern: RegExp): boolean => sources.some((text) => pattern.test(text))
  if (SMOKE.includes(file)) return 'quick-smoke'
  if (uses(MODULE_MOCKS)) return 'long-mocks'
  if (uses(MEMORY)) return 'long-memory'
  if ([PROCESSES, GLOBAL_MOCKS, MEASURES, MUTANTS].some(uses)) return 'long-system'
  if (SEARCH.test(file)) return 'long-search'
  if (SLOW.some((name) => file.endsWith(`/${name}.test.ts`))) return 'long-simulation'
  if (!uses(SIMULATION)) return 'quick-unit'
  return SEEDS.test(sources[0] ?? '') ? 'long-search' : 'quick-simulation'
}

/** Returns the test files of each project. Every file outside the lanes is in exactly one. */
export function projectFiles(): Partial<Record<Project, string[]>> {
  const projects: Partial<Record<Project, string[]>> = {}
  for (const file of globSync('test/**/*.test.ts', { cwd: ROOT })) {
    if (!file.startsWith('test/lanes/')) (projects[projectOf(file)] ??= []).push(file)
  }
  return projects
}

/** Returns the part of the product that a test file mirrors, such as `log` or `services/tables`. */
export function partOf(file: string): string {
  return /^test\/((services\/)?[^/]+)\//.exec(file)?.[1] ?? 'other'
}
