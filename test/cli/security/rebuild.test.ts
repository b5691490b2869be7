// Tests `topic rebuild-iceberg` on a secure broker with a directory as its bucket.
import { afterAll, beforeAll, expect, test } from 'vitest'
import { SecureFixture } from './fixture.ts'

const stage = new SecureFixture()
const PATIENT_MS = 120_000

beforeAll(async () => {
  await stage.init()
  await stage.start({
    'store.url': `file://${stage.path('bucket')}`,
    'encryption.bucket.enable': 'false',
  })
  await stage.ok('topic create orders')
  await stage.ok('produce orders', { input: ['one\n'] })
}, PATIENT_MS)
afterAll(() => stage.close())

test(
  'topic rebuild-iceberg needs a table and rights, and waits',
  { timeout: PATIENT_MS },
  async () => {
    expect(await stage.fails('topic rebuild-iceberg orders')).toContain('has no Iceberg table')
    await stage.ok('topic alter orders --config iceberg.enable=true')
    await stage.ok('user create ann --save-password ~/ann')
    const line = 'topic rebuild-iceberg orders --user ann --password-file ~/ann'
    for (const operation of ['Describe', 'DescribeConfigs', 'AlterConfigs']) {
      expect(await stage.fails(line)).toContain('AUTHORIZATION_FAILED')
      await stage.ok(`acl create --allow-principal ann --topic orders --operation ${operation}`)
    }
    expect(await stage.ok(`${line} --no-wait`)).toBe('rebuilding the Iceberg table of orders\n')
    expect(await stage.ok(line)).toBe('rebuilt the Iceberg table of orders\n')
    const described = await stage.ok('topic describe orders')
    expect(described).toContain('iceberg.rebuild.id')
    expect(described).not.toContain('rebuilding')
  },
)
