import { expect, onTestFinished, test, vi } from 'vitest'
import { SecureFixture } from '../fixture.ts'
import { APP, BROKERS, GATEWAY, PATIENT, CaFixture } from './fixture.ts'

test('both CAs are replaced under two producers and a link, and the old ones end', async () => {
  const [site, target] = [new CaFixture(), new SecureFixture()]
  onTestFinished(() => target.close().finally(() => site.close()), 60_000)
  const { stage } = site
  await site.start()
  await target.init()
  await target.start()
  const source = `--from-profile ${stage.path(`live/${APP}/profile.yaml`)}`
  await target.ok(`link create dr --topics kafka ${source}`)
  const old = site.hold(`old/${APP}/client.pem`)
  const line = (step: string): string => `secure replace-ca ${step} --dir ~/secure`
  const deploy = async (...folders: string[]): Promise<void> => {
    site.deploy(...folders)
    await site.progress()
  }

  for (const [step, next, objection] of [
    ['trust', 'issue', 'broker 3 does not trust the new CA'],
    ['issue', 'retire', `${stage.port + 2}: its certificate is from another CA`],
  ] as const) {
    await stage.ok(line(step))
    await deploy('broker-1', 'broker-2', 'admin', GATEWAY, APP)
    await target.ok(`link alter dr ${source}`)
    expect(await stage.fails(line(next))).toContain(objection)
    await deploy('broker-3')
  }
  const renewed = site.hold(`live/${APP}/client.pem`)
  await stage.ok(line('retire'))
  expect(old.filter(({ closed }) => closed)).toEqual([])
  expect(await stage.fails(line('retire'))).toContain('still trusts the old CA')
  await deploy(...BROKERS, 'admin', GATEWAY, APP)
  await target.ok(`link alter dr ${source}`)
  await vi.waitUntil(() => old.every(({ closed }) => closed), PATIENT)
  await site.progress()
  expect(renewed.filter(({ closed }) => closed)).toEqual([])
  await site.expectOldRefused()
  await expect.poll(async () => (await stage.run(line('retire'))).err, PATIENT).toBe('')

  const count = await site.checkRecords()
  const mirrored = async () =>
    (await target.ok('consume kafka --from start --until-end')).match(/\d+/g)
  await expect.poll(mirrored, PATIENT).toHaveLength(count)
}, 300_000)
