// The steps of `secure replace-ca` in a folder whose brokers do not run.
import { X509Certificate } from 'node:crypto'
import { cpSync, globSync, rmSync } from 'node:fs'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { CA_STEPS, isIssuedBy } from '../../../../src/manage/secure/ca-steps.ts'
import { replaceFile } from '../../../../src/manage/secure/private-files.ts'
import { OperatingError } from '../../../../src/base/errors.ts'
import { javaProperties } from '../../../../src/security/client-settings.ts'
import { issue } from '../../../security/tls/support.ts'
import { SecureFixture } from '../fixture.ts'

vi.mock('../../../../src/manage/secure/private-files.ts', { spy: true })
vi.setConfig({ testTimeout: 120_000 })
let stage: SecureFixture
const line = (step: string): string => `secure replace-ca ${step} --dir ~/secure --offline`
const read = (name: string): string => stage.read(`secure/${name}`)
const names = (pattern: string): string[] => globSync(pattern, { cwd: stage.path('secure') }).sort()
const snapshot = (): string[] => names('**/*.{crt,key,pem,json,properties}').map(read)
const blocks = (name: string): string[] => read(name).split(/(?=-----BEGIN)/)

beforeEach(async () => {
  stage = new SecureFixture()
  await stage.init()
  await stage.ok('secure client app --dir ~/secure')
  await stage.ok('secure gateway gate ::1 --dir ~/secure')
})
afterEach(() => stage.close())

/** Every truststore must accept every certificate, or a copy of the files would cause an outage. */
function expectCoherent(): void {
  for (const pem of names('**/*.pem')) {
    for (const store of names(pem.startsWith('clients') ? 'broker-*/client-ca.crt' : '**/ca.crt'))
      expect(
        blocks(store).some((ca) => isIssuedBy(read(pem), ca)),
        `${pem} ${store}`,
      ).toBe(true)
  }
}

function expectFinished(step: string): void {
  expectCoherent()
  for (const store of names('**/ca.crt')) expect(read(store)).toBe(read('ca.crt'))
  for (const store of ['ca.crt', 'broker-1/client-ca.crt'])
    expect(blocks(store)).toHaveLength(step === 'retire' ? 1 : 2)
  const [cert = '', key = ''] = blocks('clients/app/client.pem')
  expect(read('clients/app/java.properties')).toBe(javaProperties(read('ca.crt'), { cert, key }))
  expect(isIssuedBy(cert, read('authority/client-ca.crt'))).toBe(true)
}

test('a step that is interrupted before any of its writes is finished by its repetition', async () => {
  const real = await vi.importActual<{ replaceFile: typeof replaceFile }>(
    '../../../../src/manage/secure/private-files.ts',
  )
  let left = Infinity
  vi.mocked(replaceFile).mockImplementation((path, text) =>
    left-- > 0 ? real.replaceFile(path, text) : Promise.reject(new OperatingError('refused', 'x')),
  )
  for (const [at, step] of CA_STEPS.entries()) {
    cpSync(stage.path('secure'), stage.path(step), { recursive: true })
    for (let writes = 1; ; writes++) {
      rmSync(stage.path('secure'), { recursive: true })
      cpSync(stage.path(step), stage.path('secure'), { recursive: true })
      left = writes
      const { code } = await stage.run(line(step))
      left = Infinity
      expect(code !== 0 || writes > 8).toBe(true)
      if (code === 0) break
      expectCoherent()
      for (const other of [line(CA_STEPS[at + 1] ?? 'trust'), 'secure renew --dir ~/secure'])
        expect(await stage.fails(other)).toContain(`repeat the interrupted step '${step}'`)
      await stage.ok(line(step))
      expectFinished(step)
    }
  }
})

test('a step out of order is refused, and a repeated one changes nothing', async () => {
  let last = ''
  for (const step of [...CA_STEPS, ...CA_STEPS]) {
    const before = snapshot()
    for (const other of CA_STEPS.filter((one) => one !== step)) {
      if (other === last) await stage.ok(line(other))
      else expect(await stage.fails(line(other))).toContain(`the next step is '${step}'`)
    }
    expect(snapshot()).toEqual(before)
    await stage.ok(line((last = step)))
    expectFinished(step)
  }
  const gateway = new X509Certificate(read('gateways/gate/gateway.pem'))
  expect([gateway.checkIP('::1'), gateway.keyUsage]).toEqual(['::1', ['1.3.6.1.5.5.7.3.1']])
})

test('the other commands work between the steps', async () => {
  for (const step of CA_STEPS) {
    await stage.ok(line(step))
    const added = [`client ${step}`, `gateway ${step}`, 'add-broker 127.0.0.1']
    for (const command of [...added, 'renew', 'renew --client app'])
      await stage.ok(`secure ${command} --dir ~/secure`)
    expectFinished(step)
  }
})

test('--only replaces one CA, even without its key, and foreign CAs stay', async () => {
  const [{ cert }, kept] = [await issue('company', null), read('broker-1/broker.pem')]
  stage.write('secure/broker-1/client-ca.crt', cert + read('broker-1/client-ca.crt'))
  rmSync(stage.path('secure/authority/client-ca.key'))
  await stage.ok(line('trust --only client'))
  expect(await stage.fails(line('issue --only broker'))).toContain('is of the client CA')
  for (const step of ['issue', 'retire']) await stage.ok(line(step))
  expectCoherent()
  expect(blocks('broker-1/client-ca.crt')).toEqual([read('authority/client-ca.crt'), cert])
  expect(read('broker-1/broker.pem')).toBe(kept)
})

test('stopped brokers and damaged files stop a step before its first write', async () => {
  await stage.ok(line('trust'))
  const refuses = async (command: string, reason: string): Promise<void> => {
    const before = snapshot()
    expect(await stage.fails(command)).toContain(reason)
    expect(snapshot()).toEqual(before)
  }
  await refuses('secure replace-ca issue --dir ~/secure', 'connection refused')
  stage.write('secure/clients/app/client.pem', 'torn')
  await refuses(line('issue'), 'client.pem holds no certificate')
  stage.write('secure/authority/replacement.json', '{}')
  await refuses(line('issue'), 'replacement.json is damaged')
  rmSync(stage.path('secure/broker-1'), { recursive: true })
  await refuses(line('issue'), 'copy it from its broker')
})

test("a new CA extends no client's access", async () => {
  await stage.ok('secure client brief --days 7 --dir ~/secure')
  const endOf = (name: string): number =>
    Date.parse(new X509Certificate(read(`clients/${name}/client.pem`)).validTo)
  const before = { brief: endOf('brief'), app: endOf('app') }
  const now = vi.spyOn(Date, 'now').mockReturnValue(before.brief + 1000)
  await stage.ok(line('trust'))
  const { err } = await stage.run(line('issue')).finally(() => now.mockRestore())
  expect(err).toContain('brief/client.pem is revoked or expired')
  expect(endOf('brief')).toBe(before.brief)
  expect(endOf('app')).toBeCloseTo(before.app, -4)
})
