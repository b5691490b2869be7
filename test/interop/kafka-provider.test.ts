// The Terraform provider Mongey/kafka manages a secured broker. The test needs `terraform`, and
// runs only if KAFKA_PROVIDER names the folder of the provider's program.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { SecureFixture } from '../cli/security/fixture.ts'

const { KAFKA_PROVIDER, PATH } = process.env
/** The provider cannot import a quota. */
const IDS = {
  'kafka_topic.it': 'orders',
  'kafka_acl.it': 'User:ann|*|Read|Allow|Topic|ord|Prefixed',
  'kafka_user_scram_credential.it': 'ann|SCRAM-SHA-256|password-2',
}

const moduleOf = (port: number, step: number): string => `
terraform {
  required_providers { kafka = { source = "Mongey/kafka" } }
}
provider "kafka" {
  bootstrap_servers = ["127.0.0.1:${port}"]
  ca_cert           = file("secure/ca.crt")
  sasl_mechanism    = "scram-sha512"
  sasl_username     = "admin"
  sasl_password     = chomp(file("secure/admin/password"))
}
resource "kafka_topic" "it" {
  name               = "orders"
  partitions         = ${step}
  replication_factor = 1
  config = {
    "retention.ms"              = "${step}000000"
    "min.cleanable.dirty.ratio" = "0.${step}"
    ${step === 1 ? '"cleanup.policy" = "delete"' : '"compression.type" = "zstd"'}
  }
}
resource "kafka_acl" "it" {
  resource_type                = "Topic"
  resource_name                = "ord"
  resource_pattern_type_filter = "Prefixed"
  acl_principal                = "User:ann"
  acl_host                     = "*"
  acl_operation                = "${step === 1 ? 'Write' : 'Read'}"
  acl_permission_type          = "Allow"
}
resource "kafka_user_scram_credential" "it" {
  username         = "ann"
  scram_mechanism  = "SCRAM-SHA-256"
  scram_iterations = ${step * 4096}
  password         = "password-${step}"
}
resource "kafka_quota" "it" {
  for_each    = { user = "ann", client-id = null }
  entity_type = each.key
  entity_name = each.value
  config      = { producer_byte_rate = ${step}500000 }
}`

const options = { skip: KAFKA_PROVIDER === undefined, timeout: 600_000 }

test('Mongey/kafka creates, changes, imports and destroys, without drift', options, async () => {
  const stage = new SecureFixture()
  onTestFinished(() => stage.close())
  await stage.init()
  await stage.start({ 'log.retention.hours': '100' })
  stage.write(
    'rc',
    `provider_installation { dev_overrides { "Mongey/kafka" = "${KAFKA_PROVIDER}" } }`,
  )
  const env = { PATH, HOME: stage.folder, TF_CLI_CONFIG_FILE: 'rc', CHECKPOINT_DISABLE: '1' }
  const terraform = (line: string) =>
    promisify(execFile)('terraform', line.split(' '), { cwd: stage.folder, env })
  const expectNoDrift = async () => expect((await terraform('plan')).stdout).toContain('No changes')
  const login = '--user ann --password-file ~/ann'
  for (const step of [1, 2]) {
    stage.write('main.tf', moduleOf(stage.port, step))
    await terraform('apply -auto-approve')
    await expectNoDrift()
    const state = await stage.ok('export')
    for (const text of [`partitions: ${step}`, `${step}000000`, `${step}500000`])
      expect(state).toContain(text)
    stage.write('ann', `password-${step}`)
    const { code } = await stage.run(`produce orders ${login}`, { input: ['first\n'] })
    expect(code === 0).toBe(step === 1)
  }
  expect(await stage.ok(`consume orders --from start --until-end ${login}`)).toContain('first')
  for (const [address, id] of Object.entries(IDS)) {
    await terraform(`state rm ${address}`)
    await terraform(`import ${address} ${id}`)
  }
  await expectNoDrift()
  await terraform('destroy -auto-approve')
  expect(await stage.ok('export')).not.toMatch(/orders|\bann\b|Quota/)
})
