// `npm run release` builds the archive for Linux machines without Node or npm, its bill of
// materials, the Worker and their checksums. The same commit gives the same bytes.
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import { Command, Option } from 'commander'
import { VERSION } from '../../src/base/version.ts'
import { buildConsole } from '../console/build.ts'
import { billOfMaterials, licenseTable } from './bill.ts'
import { bundle } from './bundle.ts'
import { projectEntries } from './files.ts'
import { installPackages, type Arch } from './packages.ts'
import { tar, type Entry } from './tar.ts'

const ROOT = resolve(import.meta.dirname, '../..')
/** Higher levels take several times as long and save about a tenth. */
const GZIP = { level: 2, chunkSize: 1 << 20 }

/** Returns the checkout's commit, with `-dirty` if it has changes. */
function currentCommit(): string {
  const args = ['describe', '--always', '--dirty', '--abbrev=40', '--exclude=*']
  const git = spawnSync('git', args, { cwd: ROOT, encoding: 'utf8' })
  return git.status === 0 ? git.stdout.trim() : 'unknown'
}

/** An interrupted build leaves no file under the final name. */
async function writeArchive(file: string, entries: readonly Entry[]): Promise<void> {
  await pipeline(tar(entries), createGzip(GZIP), fs.createWriteStream(`${file}.partial`))
  fs.renameSync(`${file}.partial`, file)
}

/** Covers every release in the folder, so that builds for both architectures can share it. */
function writeChecksums(out: string): void {
  const names = fs.readdirSync(out).filter((name) => /^stratalog-.*\.(gz|js|json)$/.test(name))
  const lines = names.sort().map((name) => {
    const hash = createHash('sha256').update(fs.readFileSync(join(out, name)))
    return `${hash.digest('hex')}  ${name}\n`
  })
  fs.writeFileSync(join(out, 'SHA256SUMS'), lines.join(''))
}

async function release(arch: Arch, out: string, stage: string): Promise<string> {
  fs.mkdirSync(out, { recursive: true })
  const build = { version: VERSION, platform: `linux-${arch}`, commit: currentCommit() }
  const name = `stratalog-${build.version}-${build.platform}`
  await buildConsole()
  const installed = installPackages(ROOT, stage, arch)
  const bill = billOfMaterials(build, installed.packages)
  const entries = [
    ...projectEntries(ROOT),
    ...installed.entries,
    { path: 'COMMIT', bytes: Buffer.from(`${build.commit}\n`) },
    { path: 'THIRD-PARTY.md', bytes: Buffer.from(licenseTable(installed.packages)) },
    { path: 'bom.cdx.json', bytes: Buffer.from(bill) },
  ].map((entry) => ({ ...entry, path: `${name}/${entry.path}` }))
  const archive = join(out, `${name}.tar.gz`)
  await writeArchive(archive, entries)
  fs.writeFileSync(join(out, `${name}.cdx.json`), bill)
  const worker = await bundle('edge/entry/workers.ts')
  fs.writeFileSync(join(out, `stratalog-${VERSION}-worker.js`), worker.code)
  writeChecksums(out)
  return archive
}

const flags = new Command('npm run release --')
  .description('Build the release archive and print its path')
  .addOption(new Option('--arch <name>', 'target CPU').choices(['x64', 'arm64']).default('x64'))
  .option('--out <dir>', 'output folder', join(ROOT, 'release'))
  .parse()
  .opts<{ arch: Arch; out: string }>()
// npm misreads the lock file below a symbolic link, such as the temporary folder of macOS.
const stage = fs.mkdtempSync(join(fs.realpathSync(tmpdir()), 'stratalog-release-'))
try {
  console.log(await release(flags.arch, resolve(flags.out), stage))
} catch (error) {
  console.error(`release: ${error instanceof Error ? error.message : String(error)}`)
  process.exitCode = 1
} finally {
  fs.rmSync(stage, { recursive: true, force: true })
}
