// Bundles edge/console into edge/page/bundle.js, the module from which gateways serve the console.
// Its first line records a hash of its inputs, so a current bundle is not built again. Style sheets
// are not imported: every CSS file below edge/console is included, the shared ones first.
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { utimes } from 'node:fs/promises'
import { join, relative } from 'node:path'

const ROOT = join(import.meta.dirname, '../..')
const SOURCES = 'edge/console'
const SHARED_STYLES = `${SOURCES}/ui/`
const PLOT_STYLE = 'node_modules/uplot/dist/uPlot.min.css'

/** The generated module, relative to the repository. */
export const BUNDLE = 'edge/page/bundle.js'
/** The packages whose code is in the bundle. */
export const BUNDLED_PACKAGES: readonly string[] = ['preact', 'uplot']

interface Stamp {
  readonly hash: string
  /** The inputs outside the console's folder. */
  readonly imports: readonly string[]
}

/** Builds the bundle unless it is current. Returns whether it built. */
export async function buildConsole(root = ROOT): Promise<boolean> {
  const read = (path: string): string => fs.readFileSync(join(root, path), 'utf8')
  const sources = fs
    .readdirSync(join(root, SOURCES), { recursive: true, encoding: 'utf8' })
    .filter((path) => /\.(tsx?|css)$/.test(path))
    .map((path) => `${SOURCES}/${path}`)
    .sort()
  const hashOf = (imports: readonly string[]): string => {
    const hash = createHash('sha256').update(fs.readFileSync(import.meta.filename))
    for (const path of [...sources, ...imports]) hash.update(`${path}\0${read(path)}\0`)
    return hash.digest('hex')
  }
  try {
    const stamp = JSON.parse(read(BUNDLE).split('\n', 1)[0]?.slice(2) ?? '') as Stamp
    if (stamp.hash === hashOf(stamp.imports)) return false
  } catch {
    // The bundle or one of its inputs is missing.
  }
  const { code, inputs } = await compile(root)
  const sheets = sources.filter((path) => path.endsWith('.css'))
  const style = [PLOT_STYLE, ...new Set([...sheets.filter(isShared), ...sheets])].map(read)
  const notices = BUNDLED_PACKAGES.map((name) => read(`node_modules/${name}/LICENSE`).trim())
  const names = BUNDLED_PACKAGES.join(' and ')
  const script = `/*! Includes ${names}.\n${notices.join('\n\n')}\n*/${code}`
  const imports = [PLOT_STYLE, ...inputs.filter((path) => !sources.includes(path))].sort()
  const lines = [
    `// ${JSON.stringify({ hash: hashOf(imports), imports } satisfies Stamp)}`,
    `export const SCRIPT = ${JSON.stringify(inlined(script))}`,
    `export const STYLE = ${JSON.stringify(minified(style.join('\n')))}\n`,
  ]
  // A broker that starts meanwhile must not load half a file.
  const partial = join(root, `${BUNDLE}.${process.pid}`)
  fs.writeFileSync(partial, lines.join('\n'))
  fs.renameSync(partial, join(root, BUNDLE))
  return true
}

async function compile(root: string): Promise<{ code: string; inputs: string[] }> {
  const { rolldown } = await import('rolldown').catch((cause: unknown) => {
    const advice = "run 'npm ci' with the development dependencies, on Node 26 or newer"
    throw new Error(`rolldown does not load; ${advice}`, { cause })
  })
  const build = await rolldown({
    input: join(root, SOURCES, 'main.tsx'),
    cwd: root,
    platform: 'browser',
    resolve: { symlinks: false },
    tsconfig: false,
    transform: { jsx: { runtime: 'automatic', importSource: 'preact' } },
    checks: { pluginTimings: false },
    onLog: (level, log) => {
      if (level === 'warn') throw new Error(log.message)
    },
  })
  try {
    const { output } = await build.generate({ format: 'esm', minify: true, codeSplitting: false })
    const [{ code, moduleIds }] = output
    const files = new Set([...moduleIds, ...(await build.watchFiles)])
    const inputs = [...files].filter((id) => fs.existsSync(id)).map((id) => relative(root, id))
    for (const path of inputs) {
      const name = /node_modules\/([^/]+)/.exec(path)?.[1]
      if (name !== undefined && !BUNDLED_PACKAGES.includes(name)) {
        throw new Error(`The console imports ${name}; add it to BUNDLED_PACKAGES for its licence`)
      }
    }
    return { code, inputs }
  } finally {
    await build.close()
  }
}

const isShared = (path: string): boolean => path.startsWith(SHARED_STYLES)

/** Escapes the sequences that would end or nest a script element. */
const inlined = (script: string): string => script.replaceAll(/<(?=\/script|!--)/gi, '\\x3c')

const minified = (css: string): string =>
  css
    .replaceAll(/\/\*[^]*?\*\//g, '')
    .replaceAll(/\s+/g, ' ')
    .replaceAll(/ ?([{};]) ?/g, '$1')

/** Vitest's global setup. */
export const setup = async (): Promise<void> => void (await buildConsole())

if (import.meta.main) {
  try {
    // bin/stratalog runs this file while any source is newer than the bundle.
    if (!(await buildConsole()))
      await utimes(join(ROOT, BUNDLE), new Date(), new Date()).catch(String)
  } catch (error) {
    const cause = error instanceof Error ? error.message : String(error)
    console.error(`stratalog: cannot build the console: ${cause}`)
    process.exitCode = 1
  }
}
