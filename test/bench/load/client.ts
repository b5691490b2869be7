// Runs the native load generator, compiled on first use. Falls back to the TypeScript generator if
// there is no C compiler.
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { exists, makeProgramDirectory, run } from '../process.ts'
import { loadArgs } from './options.ts'
import type { LoadMode, LoadOptions, LoadResult } from './options.ts'

/** A generator that is ready to run. */
export interface LoadClient {
  readonly kind: 'native' | 'node'
  readonly hasTls: boolean
  run(mode: LoadMode, options: Partial<LoadOptions>): Promise<LoadResult>
}

/** Errors from a broker that does not yet lead all partitions of a new topic. */
const NOT_YET = /error code (3|5|6)\b/
const TRIES = 40
const RETRY_MS = 250

const here = (name: string): string => fileURLToPath(new URL(name, import.meta.url))

/** Opens the requested generator. The default is the native one if it compiles. */
export async function openLoadClient(wanted?: 'native' | 'node'): Promise<LoadClient> {
  if (wanted !== 'node') {
    const compiled = await compile()
    if (compiled !== null) return compiled
    if (wanted === 'native') throw new Error('--load native requires a C compiler called cc')
  }
  const quiet = '--disable-warning=ExperimentalWarning'
  return clientOf('node', [process.execPath, quiet, here('generator.ts')])
}

async function compile(): Promise<LoadClient | null> {
  if (!(await exists('cc', '--version'))) return null
  const program = join(makeProgramDirectory(), 'load')
  try {
    const command = ['cc', '-O2', '-o', program, here('load.c')]
    const withTls = run([...command, '-DWITH_TLS', '-lssl', '-lcrypto'])
    const hasTls = (await withTls.catch(() => null)) !== null
    if (!hasTls) await run(command)
    return { ...clientOf('native', [program]), hasTls }
  } catch (error) {
    // The native generator needs epoll, so it compiles only on Linux.
    console.error(`The native generator does not compile here: ${String(error).split('\n')[0]}`)
    return null
  }
}

function clientOf(kind: LoadClient['kind'], words: readonly string[]): LoadClient {
  return {
    kind,
    hasTls: false,
    run: async (mode, options) => {
      for (let tries = 1; ; tries++) {
        try {
          return JSON.parse(await run([...words, mode, ...loadArgs(options)])) as LoadResult
        } catch (error) {
          if (tries === TRIES || !NOT_YET.test(String(error))) throw error
          await sleep(RETRY_MS)
        }
      }
    },
  }
}
