// Runs `stratalog link` against real brokers.
import { expect, test, vi } from 'vitest'
import { PATIENT, holds, linked, site } from './fixture.ts'

vi.setConfig({ testTimeout: 120_000 })

const typed = (word: string) => ({ isTerminal: true, input: [`${word}\n`] })

test('A promotion asks first, can be repeated, and is reversed from the new source', async () => {
  const [east, west] = await linked()
  expect((await west.run('produce orders', typed('x'))).err).toContain('mirror of the link dr')
  expect(await west.ok('topic describe orders')).toContain('read-only mirror of the link dr')
  expect(await west.ok('link promote dr --dry-run')).toContain('nothing was changed')
  expect((await west.run('link promote dr')).err).toContain('add --yes')
  expect((await west.run('link promote dr', typed('no'))).code).toBe(1)
  expect(await west.ok('link list')).toMatch(/dr +active/)
  expect(await west.ok('link promote dr', typed('yes'))).toContain('dr is promoted')
  expect(JSON.parse(await west.ok('link promote dr --json'))).toMatchObject({ state: 'promoted' })
  expect(await east.ok('topic describe orders')).toContain('link dr has moved this topic')
  expect((await east.run('link delete dr')).err).toContain('would take writes to orders')
  await west.ok('produce orders', typed('b'))
  for (const _ of [1, 2]) expect(await west.ok('link reverse dr --yes')).toContain('is reversed')
  await holds(east, 'orders', 'a\nb\n')
})

test('A failover outlasts a restart, and the reversal names the saved records', async () => {
  const [east, west] = await linked()
  await west.ok('link pause dr')
  expect((await west.run('doctor cluster')).out).toMatch(/warn +links +The link dr is paused/)
  await east.ok('produce orders', typed('late'))
  await east.stop()
  let restart = Promise.resolve()
  async function* answer() {
    await west.stop()
    restart = west.start()
    yield Buffer.from('yes\n')
  }
  expect(await west.ok('link failover dr', { isTerminal: true, input: answer() })).toContain(
    'is failed-over',
  )
  await restart
  await west.ok('produce orders', typed('b'))
  await east.start()
  for (const flag of ['--dry-run', '--yes'])
    expect(await east.ok(`link reverse dr --from ${west.address} ${flag}`)).toMatch(
      /orders +1 +1 +orders.unmirrored-1/,
    )
  await holds(east, 'orders', 'a\nb\n')
  await holds(east, 'orders.unmirrored-1', 'late\n')
})

test('The status and a failover warn of schemas that do not follow', async () => {
  const [east, west] = await linked()
  expect(await west.ok('link status dr')).not.toContain('--schemas')
  await fetch(`${east.url}/subjects/orders-value/versions`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ schema: '"long"' }),
  })
  await expect.poll(() => west.ok('link status dr'), PATIENT).toContain('--schemas')
  expect(await west.ok('link failover dr --dry-run')).toMatch(/warning: .*--schemas/)
  await west.ok('link alter dr --schemas')
  await expect.poll(() => west.ok('link status dr'), PATIENT).not.toContain('--schemas')
})

test('create shows problems, alter keeps the other options, and delete explains', async () => {
  const [east, west] = [await site(), await site()]
  for (const at of [east, west]) await at.ok('topic create both')
  await west.ok('produce both', typed('own'))
  await east.ok('topic create orders')
  const create = `link create dr --from ${east.address}`
  for (const [line, text] of [
    ['link create dr', '--from'],
    [`link create dr --from ${west.address}`, 'this cluster itself'],
    [`${create} --from-user ann`, '--from-user and --from-password-file, or with --from-token'],
    [`${create} --start-time 5`, 'ISO time'],
    [`${create} --topics ^a.+`, 'no regular expression'],
    ['link status dr', 'no link dr'],
    ['link alter dr', 'something to change'],
  ] as const)
    expect((await west.run(line)).err).toContain(text)
  const flags = '--no-groups --deletions --bandwidth 2MB --topics both,x --topics orders'
  expect(await west.ok(`${create} ${flags}`)).toMatch(/problem: both: .*\n {2}remedy: /)
  expect(JSON.parse(await west.ok('link alter dr --bandwidth none --json'))).toMatchObject({
    options: { groups: [], topics: ['both', 'x', 'orders'], deletions: true, bytesPerSecond: null },
  })
  await expect.poll(() => west.ok('link status dr'), PATIENT).toMatch(/orders +mirror/)
  expect((await west.run('doctor cluster')).out).toMatch(
    /fail +links +The link dr has stopped both/i,
  )
  expect(await west.ok('link delete dr')).toContain('stay read-only: orders')
})

test("A group's lag leaves out the gap of a failover", async () => {
  const [east, west] = await linked()
  await east.ok('consume orders --group billing --until-end')
  await east.ok('produce orders', typed('b'))
  const described = async () => (await west.run('group describe billing --json')).out
  await expect.poll(described, PATIENT).toMatch(/"lag": ?1\b/)
  await west.ok('link failover dr --yes')
  await west.ok('produce orders', typed('c'))
  expect(await described()).toMatch(/"lag": ?2\b/)
  const response = await fetch(`${west.url}/v1/admin/groups/billing`)
  expect(await response.json()).toMatchObject({ lag: 2 })
})

test('A failover gives no advice that would delete a topic which takes writes', async () => {
  const [east, west] = await linked()
  await east.ok('topic delete orders')
  await east.ok('topic create orders --partitions 1')
  await expect.poll(async () => (await west.run('link status dr')).out, PATIENT).toContain('anew')
  const { out, err } = await west.run('link failover dr --yes')
  expect(out + err).toMatch(/warning: These topics have stopped.*orders/)
  expect(out + err).not.toContain('topic delete')
})

test("A former source's export shows no drift while it is the mirror", async () => {
  const [east, west] = await linked()
  const input = [await east.ok('export')]
  await west.ok('link failover dr --yes')
  await west.ok('link reverse dr --yes')
  await east.ok('apply - --check', { input })
  await east.ok('topic alter orders --config segment.ms=60000')
  expect((await east.run('apply - --check', { input })).out).toContain('segment.ms')
})

test('link alter --deletions asks before it deletes a last copy', async () => {
  const [east, west] = await linked()
  await east.ok('topic delete orders')
  await expect.poll(() => west.ok('link status dr'), PATIENT).toContain('has deleted')
  const { code, err } = await west.run('link alter dr --deletions')
  expect([code === 0, err]).toEqual([false, expect.stringMatching(/orders.*add --yes/)])
  await west.ok('link alter dr --deletions --topics !orders')
  await expect.poll(() => west.ok('link status dr'), PATIENT).toContain('no longer select')
  expect((await west.run('link alter dr --topics *')).err).toMatch(/orders.*add --yes/)
  const input = [(await west.ok('export --only link')).replace(/!orders/, 'orders')]
  expect((await west.run('apply - --yes', { input })).err).toContain('last copies of orders')
  await west.ok('link alter dr --no-deletions --topics *')
  await west.ok('link alter dr --deletions --yes')
})

test('link delete tells what a reversal lacks without the link', async () => {
  const [, west] = await linked()
  await west.ok('link promote dr --yes')
  expect((await west.run('link delete dr')).err).toContain('no new topics')
})
