// Sorts the test files into Vitest projects by what they import, so a new file needs no entry.
import { existsSync, globSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'

const ROOT = join(import.meta.dirname, '..')
const PROCESSES =
  /from '(node:(child_process|net|http|tls|worker_threads)|miniflare|.*src\/main.ts)'/
/** Changes state that other files in the same process would see. */
const GLOBAL_MOCKS = /\bvi\.(mock|stub|useFake|spyOn)|process\.env\[.*\] = /
/** Measures time, which the garbage of other files would distort. */
const MEASURES = /performance\.now|[cC]puUsage/
/** Measures the memory of its own process, and so needs the default garbage collector. */
const MEMORY = /memoryUsage|resourceUsage|node:v8|WeakRef|FinalizationRegistry/
const SIMULATION = /\bSimCluster\b/
const MUTANTS = /\bloadMutant\b/
/** Files that explore many seeds or states without a whole cluster. */
const SEARCH = /\b(simulation|crash|model|chaos|fuzz|million|scale|agreement)\b/
/** Other files that take several seconds each. */
const SLOW = [
  ...['archived-prefix', 'cold-reader', 'damaged-files', 'directed', 'disk-cache', 'eviction'],
  ...['no-effect', 'restart-scenarios', 'skip'],
]
const IMPORT = /^(?:import|export) (?!type )[^'=]*'(\.[^']+)'/gm

type Project = 'memory' | 'search' | 'simulation' | 'system' | 'unit'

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

/** Returns the test files of each project. Every file outside the lanes is in exactly one. */
export function projectFiles(): Record<Project, string[]> {
  const files: Record<Project, string[]> = {
    memory: [],
    search: [],
    simulation: [],
    system: [],
    unit: [],
  }
  for (const file of globSync('test/**/*.test.ts', { cwd: ROOT })) {
    if (file.startsWith('test/lanes/')) continue
    const sources = sourcesOf(file)
    const uses = (pattern: RegExp): boolean => sources.some((text) => pattern.test(text))
    if (uses(MEMORY)) files.memory.push(file)
    else if ([PROCESSES, GLOBAL_MOCKS, MEASURES, MUTANTS].some(uses)) files.system.push(file)
    else if (SEARCH.test(file) || SLOW.includes(basename(file, '.test.ts'))) files.search.push(file)
    else files[uses(SIMULATION) ? 'simulation' : 'unit'].push(file)
  }
  return files
}
