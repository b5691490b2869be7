// Describes the third-party software of a release: a CycloneDX 1.6 bill of materials for scanners,
// and a table of licences for people. The bill has no timestamp or serial number, because they
// would make every build differ.

/** An installed package. Paths are relative to the top folder of the archive. */
export interface Package {
  readonly name: string
  readonly version: string
  readonly path: string
  /** `sha512-` and the base64 hash of the package's tarball. */
  readonly integrity: string
  /** An SPDX identifier. */
  readonly license: string
  /** The paths of its licence and notice files. */
  readonly notices: readonly string[]
  /** Its name in vulnerability databases, if they do not list the npm name. */
  readonly cpe?: string
}

/** Identifies a build. */
export interface Build {
  readonly version: string
  readonly platform: string
  readonly commit: string
}

/** Licences that permit redistribution with no duty but to keep the notices. */
const PERMISSIVE = new Set(['0BSD', 'Apache-2.0', 'BSD-2-Clause', 'BSD-3-Clause', 'ISC', 'MIT'])

/** Returns the bill as JSON text. */
export function billOfMaterials(build: Build, packages: readonly Package[]): string {
  const licenses = (id: string): object[] => [{ license: { id } }]
  const component = {
    type: 'application',
    name: 'stratalog',
    version: build.version,
    licenses: licenses('Apache-2.0'),
    properties: [
      { name: 'stratalog:commit', value: build.commit },
      { name: 'stratalog:platform', value: build.platform },
    ],
  }
  const components = packages.map(({ name, version, path, integrity, license, cpe }) => {
    const content = Buffer.from(integrity.replace('sha512-', ''), 'base64').toString('hex')
    return {
      type: 'library',
      'bom-ref': path,
      name,
      version,
      purl: `pkg:npm/${name.replace('@', '%40')}@${version}`,
      cpe,
      hashes: [{ alg: 'SHA-512', content }],
      licenses: licenses(license),
    }
  })
  const format = { bomFormat: 'CycloneDX', specVersion: '1.6', version: 1 }
  return `${JSON.stringify({ ...format, metadata: { component }, components }, null, 2)}\n`
}

/** Returns the table of licences as Markdown. Throws if a licence needs a review. */
export function licenseTable(packages: readonly Package[]): string {
  const rows = packages.map(({ name, version, license, notices }) => {
    if (!PERMISSIVE.has(license)) {
      throw new Error(`${name} has the licence ${license}; review it, then allow it in bill.ts`)
    }
    const texts = notices.join(', ') || 'The package has no licence file.'
    return `| ${name} | ${version} | ${license} | ${texts} |\n`
  })
  const head = '| Package | Version | Licence | Text |\n|---|---|---|---|\n'
  return `# Third-party software\n\n${head}${rows.join('')}`
}
