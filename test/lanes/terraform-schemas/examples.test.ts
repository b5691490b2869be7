// Applies examples with mocked providers. The broker's store adapter also uses the credential file
// of multi-cloud against a fake of EC2's metadata service and Google's token service.
import * as fs from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { TOKEN, serve } from './functions.ts'
import { WORK, attribute, column, folderOf, release, runScenarios } from './terraform.ts'

const IS_FULL = process.env['LANE_FULL'] === '1'
const EXAMPLE = 'examples/multi-cloud'
const ROLES = '/latest/meta-data/iam/security-credentials'
const METADATA: Readonly<Record<string, string>> = {
  '/latest/meta-data/placement/availability-zone': 'eu-west-1a',
  [ROLES]: 'broker',
  [`${ROLES}/broker`]: JSON.stringify({ AccessKeyId: 'a', SecretAccessKey: 's', Token: 't' }),
}

test.runIf(IS_FULL).each([
  ['azure', 'azurerm_role_assignment.gateway', 3],
  ['gcp', 'google_storage_bucket_iam_member.gateway', 2],
])("%s-minimal applies with the README's gateway roles", async (cloud, address, count) => {
  const copy = `copies/${cloud}`
  const read = (path: string): string => fs.readFileSync(folderOf(path), 'utf8')
  const roles = /```hcl\n(.*?)```/s.exec(read(`${cloud}/README.md`))?.[1] ?? ''
  const main = read(`examples/${cloud}-minimal/main.tf`)
  fs.cpSync(join(WORK, 'secure'), folderOf(`${copy}/secure`), { recursive: true })
  fs.writeFileSync(folderOf(`${copy}/main.tf`), main + roles.replace(/var\.\w+/, '"user:gateway"'))
  const variables = { release: release('x64') }
  const { created } = await runScenarios(copy, variables, { created: [{ command: 'apply' }] })
  expect(column(created.states[0], address, 'id'), created.errors.join('\n')).toHaveLength(count)
})

test.runIf(IS_FULL)("multi-cloud grants the mirror to each broker's role", async () => {
  fs.symlinkSync(join(WORK, 'secure'), join(folderOf(EXAMPLE), 'secure'))
  const variables = { release: release('x64'), google_project: 'example' }
  const { created } = await runScenarios(EXAMPLE, variables, { created: [{ command: 'apply' }] })
  const [state] = created.states
  expect(state, created.errors.join('\n')).toBeDefined()
  const members = column(state, 'google_storage_bucket_iam_member.broker', 'member')
  expect(members.map((member) => String(member).split('/attribute.role/')[1])).toEqual(
    column(state, 'module.stratalog.aws_iam_role.broker', 'name'),
  )
  const script = attribute(state, 'module.stratalog.aws_s3_object.script["1"]', 'content')
  expect(script).toContain('google=gs://example-events-mirror/data')
  expect(script).toContain('external_account')
})

test('multi-cloud exchanges an AWS role for a Google token', async () => {
  const toLoopback = await serve(({ host, pathname }, headers) => {
    if (host === 'sts.googleapis.com') return JSON.stringify({ access_token: TOKEN })
    if (host === 'storage.googleapis.com') {
      if (headers.authorization !== `Bearer ${TOKEN}`) return 401
      return JSON.stringify({ name: 'key', size: '7', generation: '1', updated: new Date() })
    }
    if (pathname === '/latest/api/token') return 'session'
    return headers['x-aws-ec2-metadata-token'] === 'session' ? (METADATA[pathname] ?? 404) : 401
  })
  const template = fs.readFileSync(join(folderOf(EXAMPLE), 'federation.json.tftpl'), 'utf8')
  const file = join(WORK, 'federation.json')
  fs.writeFileSync(file, toLoopback(template))
  for (const name of Object.keys(process.env)) {
    if (/^AWS_|_PROXY$/i.test(name)) vi.stubEnv(name, undefined)
  }
  vi.stubEnv('METADATA_SERVER_DETECTION', 'none')
  vi.stubEnv('GOOGLE_APPLICATION_CREDENTIALS', file)
  vi.stubEnv('GOOGLE_CLOUD_PROJECT', 'example')
  const url = toLoopback('gs://mirror?endpoint=https://storage.googleapis.com')
  const store = await openObjectStore(url, process.env)
  expect(await store.head('key')).toMatchObject({ token: '1' })
  expect(await store.get('key')).not.toBeNull()
  await store.close()
})
