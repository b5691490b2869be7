// Deno and Bun each serve a link and run one, over TLS.
import { onTestFinished, test, vi } from 'vitest'
import { SecureFixture } from '../../../cli/security/fixture.ts'
import { holds, launch } from './fixture.ts'

async function on(runtime: string): Promise<SecureFixture> {
  const stage = new SecureFixture()
  onTestFinished(() => stage.close())
  await stage.init()
  // Deno cannot verify client certificates.
  const config = 'secure/broker-1/stratalog.yaml'
  stage.write(config, stage.read(config).replaceAll(/^(listener\.name|internal\.tls).*/gm, ''))
  vi.stubEnv('STRATALOG_RUNTIME', runtime)
  onTestFinished(await launch(stage).finally(() => vi.unstubAllEnvs()))
  return stage
}

const from = (stage: SecureFixture): string =>
  `--from-profile ${stage.path('secure/admin/profile.yaml')}`

test('Writes move from Deno to Bun and back', { timeout: 240_000 }, async () => {
  const [deno, bun] = [await on('deno'), await on('bun')]
  const large = `${'x'.repeat(600_000)}\n`
  await deno.ok('topic create orders --partitions 1')
  await deno.ok('produce orders', { input: ['a\n', large] })
  await bun.ok(`link create dr ${from(deno)}`)
  await bun.ok('link promote dr --yes')
  await bun.ok('produce orders', { input: ['b\n', large] })
  await deno.ok(`link reverse dr --yes ${from(bun)}`)
  await deno.ok('link promote dr --yes')
  for (const at of [deno, bun]) await holds(at, 'orders', `a\n${large}b\n${large}`)
})
