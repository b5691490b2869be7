// Bundles a Worker into one deployable module with the test runner's bundler. An import that
// Workers lack, such as a Node module, fails the build.
import { join, resolve } from 'node:path'
import { gzipSync } from 'node:zlib'
import { rolldown } from 'rolldown'
import { buildConsole } from '../console/build.ts'

const root = join(import.meta.dirname, '../..')

/** A bundle and its size. */
export interface Bundle {
  readonly code: string
  readonly gzipBytes: number
}

/**
 * Bundles `entry`, an absolute or repository-relative path. The client resolves under its published
 * name.
 */
export async function bundle(entry: string): Promise<Bundle> {
  await buildConsole()
  const build = await rolldown({
    input: resolve(root, entry),
    resolve: {
      alias: {
        'stratalog/client': join(root, 'src/client/client.ts'),
        'stratalog/process': join(root, 'src/process/process.ts'),
      },
    },
    platform: 'browser',
    external: ['cloudflare:workers'],
    optimization: { inlineConst: { mode: 'all', pass: 3 } },
    onLog: (level, log) => {
      if (level === 'warn') throw new Error(`${entry} cannot be a Worker: ${log.message}`)
    },
  })
  try {
    // Licences stay. No later tool needs the annotations for tree shaking.
    const comments = { legal: true, annotation: false, jsdoc: false }
    const options = { format: 'esm', minify: true, codeSplitting: false, comments } as const
    const { output } = await build.generate(options)
    const { code } = output[0]
    return { code, gzipBytes: gzipSync(code).length }
  } finally {
    await build.close()
  }
}
