// A certificate outlives its file, so `secure revoke` must find the ones that were replaced.
import { cpSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { SecureFixture } from '../fixture.ts'

test('the revocation of a client ends its certificates from before a renewal or a new CA', async () => {
  const stage = new SecureFixture()
  onTestFinished(() => stage.close())
  const secure = (line: string): string => `secure ${line} --dir ~/secure`
  const revoke = (line: string): string =>
    secure(`revoke ${line} --profile ~/secure/admin/profile.yaml`)
  const copy = (name: string): void =>
    cpSync(stage.path('secure/clients'), stage.path(name), { recursive: true })
  const logins = (client: string): Promise<boolean[]> =>
    Promise.all(
      ['first', 'second', 'secure/clients'].map(async (folder) => {
        const line = `topic list --profile ~/${folder}/${client}/profile.yaml`
        return (await stage.run(line)).code === 0
      }),
    )

  await stage.init()
  for (const name of ['app', 'laptop']) await stage.ok(secure(`client ${name}`))
  expect(await stage.fails(revoke('app --replaced'))).toContain('no replaced certificate')
  copy('first')
  for (const name of ['app', 'laptop']) await stage.ok(secure(`renew --client ${name}`))
  copy('second')
  for (const step of ['trust', 'issue'])
    await stage.ok(secure(`replace-ca ${step} --only client --offline`))
  await stage.start()
  expect(await logins('laptop')).toEqual([true, true, true])

  await stage.ok(revoke('laptop'))
  await stage.ok(revoke('app --replaced'))
  expect(await logins('laptop')).toEqual([false, false, false])
  expect(await logins('app')).toEqual([false, false, true])
})
