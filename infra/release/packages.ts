// Installs Node and the production dependencies for the target machine. The checkout's own
// node_modules is not used: it may be outdated, edited or made for another machine. Every download
// is checked against a pinned hash, and no install script runs.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { BUNDLED_PACKAGES } from '../console/build.ts'
import type { Package } from './bill.ts'
import { listFiles, readEntry } from './files.ts'
import type { Entry } from './tar.ts'

/** The supported CPU architectures, by Node's names. */
export type Arch = 'x64' | 'arm64'

/**
 * The bundled Node. Node 26 needs libatomic, which a minimal Debian lacks, and Terraform's machines
 * reach no package mirror. The hashes are from `npm view node-linux-ARCH@VERSION dist.integrity`.
 */
export const NODE = {
  version: '24.21.0',
  sha512: {
    x64: '3nULszZ5X0fciYpG0t6TrdApJzAn8+FlINP6OiMX7V8HrvpATPN936U1LlReOJriLRa4e8yEqQBYCnLyPNAs7Q==',
    arm64:
      'FpJRPEz2OvvTLfjIOlNGFY9JLPMKgl5m+d4oGYBLg24kJ1mmvN1Zl/HPJgF4HDaJ51ISev1l1cRZ/DM+keXW5g==',
  },
} as const

/** Type declarations and source maps, which no runtime loads. */
const UNUSED = /\.(d\.[cm]?ts|map)$/
const NOTICE = /^(licen[cs]e|copying|notice|copyright)/i

interface Locked {
  readonly version: string
  readonly integrity: string
  readonly license?: string
  readonly dev?: boolean
  readonly os?: readonly string[]
  readonly cpu?: readonly string[]
  readonly libc?: readonly string[]
}

/** Installs into the empty folder `stage`. Returns the files to ship and the packages in them. */
export function installPackages(
  root: string,
  stage: string,
  arch: Arch,
): { entries: Entry[]; packages: Package[] } {
  const packages = installDependencies(root, stage, arch)
  packages.unshift(installNode(stage, arch))
  packages.push(...BUNDLED_PACKAGES.map((name) => stageBundled(root, stage, name)))
  const files = ['node_modules', 'bundled']
    .flatMap((folder) => listFiles(stage, folder))
    .filter((path) => !UNUSED.test(path))
  // bin/stratalog looks for Node here.
  const link = { path: 'node_modules/.bin/node', target: '../node/bin/node' }
  return { entries: [link, ...files.map((path) => readEntry(stage, path))], packages }
}

function installDependencies(root: string, stage: string, arch: Arch): Package[] {
  for (const name of ['package.json', 'package-lock.json', '.npmrc']) {
    if (existsSync(join(root, name))) copyFileSync(join(root, name), join(stage, name))
  }
  const target = ['--os=linux', `--cpu=${arch}`, '--libc=glibc']
  npm(stage, ['ci', '--omit=dev', '--no-bin-links', '--no-audit', '--no-fund', ...target])
  const fits = ({ os = ['linux'], cpu = [arch], libc = ['glibc'] }: Locked): boolean =>
    os.includes('linux') && cpu.includes(arch) && libc.includes('glibc')
  return Object.entries(readLock(root)).flatMap(([path, locked]) => {
    if (path === '' || locked.dev === true) return []
    const name = path.replace(/.*node_modules\//, '')
    if (existsSync(join(stage, path))) return [describe(stage, path, name, locked)]
    // npm ignores the failed download of an optional package.
    if (fits(locked)) throw new Error(`npm did not install ${name}; try again with npm 11 or newer`)
    return []
  })
}

function readLock(root: string): Record<string, Locked> {
  const text = readFileSync(join(root, 'package-lock.json'), 'utf8')
  return (JSON.parse(text) as { packages: Record<string, Locked> }).packages
}

/** The console's bundle has the code of this package, so only its name and licence are shipped. */
function stageBundled(root: string, stage: string, name: string): Package {
  const [source, path] = [`node_modules/${name}`, `bundled/${name}`]
  mkdirSync(join(stage, path), { recursive: true })
  for (const file of ['LICENSE', 'package.json']) {
    copyFileSync(join(root, source, file), join(stage, path, file))
  }
  const { version } = JSON.parse(readFileSync(join(stage, path, 'package.json'), 'utf8')) as Locked
  const locked = readLock(root)[source]
  if (locked?.version !== version) throw new Error(`${source} is outdated; run npm ci`)
  return describe(stage, path, name, locked)
}

function installNode(stage: string, arch: Arch): Package {
  const name = `node-linux-${arch}`
  const { version } = NODE
  npm(stage, ['pack', `${name}@${version}`])
  const file = join(stage, `${name}-${version}.tgz`)
  const sha512 = createHash('sha512').update(readFileSync(file)).digest('base64')
  if (sha512 !== NODE.sha512[arch]) {
    throw new Error(`${name} ${version} does not have the pinned hash; check your npm registry`)
  }
  const path = 'node_modules/node'
  const cwd = join(stage, path)
  mkdirSync(cwd)
  const members = ['package/bin/node', 'package/LICENSE']
  execFileSync('tar', ['-xzf', file, '--strip-components=1', ...members], { cwd })
  return {
    ...describe(stage, path, name, { version, integrity: `sha512-${sha512}`, license: 'MIT' }),
    cpe: `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`,
  }
}

function describe(stage: string, path: string, name: string, locked: Locked): Package {
  const { version, integrity, license = 'none' } = locked
  const names = readdirSync(join(stage, path)).sort()
  const notices = names.filter((file) => NOTICE.test(file)).map((file) => `${path}/${file}`)
  return { name, version, path, integrity, license, notices }
}

function npm(cwd: string, args: readonly string[]): void {
  const common = ['--prefix', cwd, '--ignore-scripts', '--prefer-offline', '--loglevel=error']
  execFileSync('npm', [...args, ...common], { cwd, stdio: ['ignore', 'ignore', 'inherit'] })
}
