// Checks the Worker module and all examples against their providers' schemas.
// Typos that are planted in copies of the modules prove that each check can fail.
import * as fs from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, test, vi } from 'vitest'
import { startCloudflare } from './cloudflare/provider.ts'
import { expectErrors } from './cluster.ts'
import { WORK, folderOf, instances, runScenarios, validate } from './terraform.ts'

const cloudflare = await startCloudflare(process.env['CLOUDFLARE_BINDINGS'] ?? '')
vi.stubEnv('TF_REATTACH_PROVIDERS', cloudflare.reattach)
afterAll(cloudflare.stop)
vi.setConfig({ testTimeout: 300_000 })

/** A file, a text in it, its replacement, and a part of the expected error. */
type Typo = readonly [file: string, text: string, typo: string, error: string]

const WORKER = {
  name: 'events',
  account_id: 'account',
  zone_id: 'zone',
  zone_name: 'example.com',
  bundle: join(WORK, 'worker.js'),
  brokers: ['https://a.example.com:9392', 'https://b.example.com:9392'],
  r2_bucket: { name: 'log' },
  secrets: { BROKER_PASSWORD: 'password' },
}
fs.writeFileSync(WORKER.bundle, '')

// Terraform skips the dependents of an invalid resource, so the typos must be independent.
async function expectFound(
  module: string,
  typos: readonly Typo[],
  check: (module: string) => Promise<string[]>,
): Promise<void> {
  const copy = `${module}-planted`
  const filter = (path: string): boolean => !/\/(\.terraform|scenarios)/.test(path)
  fs.rmSync(folderOf(copy), { recursive: true, force: true })
  fs.cpSync(folderOf(module), folderOf(copy), { recursive: true, filter })
  for (const [file, text, typo] of typos) {
    const path = join(folderOf(copy), file)
    fs.writeFileSync(path, fs.readFileSync(path, 'utf8').replace(text, typo))
  }
  const expected = typos.map((typo) => typo[3])
  expectErrors(await check(copy), expected)
}

// One root module calls all examples, because each init takes seconds to hash the providers.
test('the examples have no error but a planted one', async () => {
  const calls = fs.readdirSync(folderOf('examples')).map((name) => {
    const main = fs.readFileSync(folderOf(`examples/${name}/main.tf`), 'utf8')
    const variables = main.match(/(?<=^variable ")\w+/gm) ?? []
    const inputs = variables.map((variable) => `${variable} = var.unknown\n`).join('')
    return `module "${name}" {\nsource = "../examples/${name}"\n${inputs}}\n`
  })
  fs.cpSync(join(WORK, 'secure'), folderOf('all/secure'), { recursive: true })
  fs.writeFileSync(folderOf('all/secure/gateway.password'), 'password')
  fs.writeFileSync(folderOf('all/main.tf'), `variable "unknown" {}\n${calls.join('')}`)
  fs.appendFileSync(folderOf('examples/edge/main.tf'), 'resource "aws_vpc" "typo" { cidr = 1 }\n')
  expectErrors(await validate('all'), ['"cidr" is not expected'])
})

test('the Worker module applies with and without a tunnel', async () => {
  const { both } = await runScenarios('worker', WORKER, {
    both: [{ command: 'apply' }, { command: 'apply', variables: { tunnel: false } }],
  })
  expect(both.errors).toEqual([])
  const records = both.states.map((state) => instances(state, 'cloudflare_dns_record.broker'))
  expect(records.map(({ length }) => length)).toEqual([2, 0])
  // The module only binds the R2 bucket, so no destroy can delete it.
  expect([...(both.states[0]?.keys() ?? [])].join()).not.toContain('cloudflare_r2_')
})

test.each<[string, Typo[]]>([
  [
    'azure',
    [
      ['machines.tf', 'disk_size_gb ', 'disk_size ', '"disk_size" is not expected'],
      ['buckets.tf', ' version {', ' versions {', '"versions" are not expected'],
      ['network.tf', 'allocation_method', '#', '"allocation_method" is required'],
      ['identity.tf', 'store.principal_id', 'store.principal', 'named "principal"'],
      ['edge.tf', '"Https"', '"Htps"', 'got Htps'],
    ],
  ],
  [
    'gcp',
    [
      ['machines.tf', 'provisioned_iops', 'iops', '"iops" is not expected'],
      ['access.tf', 'deny {', 'denied {', '"denied" are not expected'],
      ['identity.tf', 'title ', '# ', '"title" is required'],
      ['network.tf', 'nat[0].name', 'nat[0].nmae', 'named "nmae"'],
      ['machines.tf', '"INTERNAL"', '"INTERN"', 'got INTERN'],
    ],
  ],
  [
    'worker',
    [
      ['main.tf', 'main_module', 'main_modul', '"main_modul" is not expected'],
      ['tunnel.tf', 'decision ', '# ', '"decision" is required'],
      ['tunnel.tf', 'brokers[0].id', 'brokers[0].idd', 'named "idd"'],
    ],
  ],
])('typos in terraform/%s are found', (module, typos) => expectFound(module, typos, validate))

test("typos in the Worker module's nested objects are found", async () => {
  const typos: Typo[] = [
    ['main.tf', 'bucket_name =', 'bucket =', 'bindings.bucket does not exist'],
    ['main.tf', '"secret_text"', '"secret"', 'bindings.type cannot be secret'],
    ['main.tf', 'name = "BUCKET",', '', 'bindings.name is required'],
    ['tunnel.tf', 'keep_alive_timeout = 10', 'keep_alive_timeout = "10s"', 'must be a number'],
  ]
  await expectFound('worker', typos, async (copy) => {
    const { planted } = await runScenarios(copy, WORKER, { planted: [{ command: 'apply' }] })
    return planted.errors
  })
})
