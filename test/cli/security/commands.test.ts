// Tests `user`, `acl`, `role`, `quota` and `token` by their effect on a secure broker.
import { statSync } from 'node:fs'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { metadata, produce } from '../../../src/manage/client/apis.ts'
import { Client } from '../../../src/manage/client/client.ts'
import { resolveTarget } from '../../../src/cli/profile.ts'
import { SecureFixture } from './fixture.ts'

const stage = new SecureFixture()

beforeAll(async () => {
  await stage.init()
  await stage.start()
  await stage.ok('topic create orders')
  await stage.ok('produce orders', { input: ['one\n'] })
})
afterAll(() => stage.close())

/** Creates a user and returns its login flags. */
async function newUser(name: string): Promise<string> {
  await stage.ok(`user create ${name} --save-password ~/${name}`)
  return `--user ${name} --password-file ~/${name}`
}

const rows = async (line: string): Promise<string[]> =>
  (JSON.parse(await stage.ok(`${line} --json`)) as object[]).map((row) =>
    Object.values(row).join(' '),
  )

test('an update or a deletion ends the old password for both mechanisms', async () => {
  const name = 'zoë,=日本'
  const login = await newUser(name)
  const exitCodes = (): Promise<number[]> =>
    Promise.all(
      [256, 512].map(
        async (bits) => (await stage.run(`topic list ${login} --mechanism SCRAM-SHA-${bits}`)).code,
      ),
    )
  expect(statSync(stage.path(name)).mode & 0o777).toBe(0o600)
  expect(await rows('user list')).toContain(`${name} SCRAM-SHA-256,SCRAM-SHA-512`)
  expect(await exitCodes()).toEqual([0, 0])
  const printed = await stage.ok(`user update ${name}`)
  expect(await exitCodes()).toEqual([1, 1])
  stage.write(name, /^password: (.*)/.exec(printed)?.[1] ?? '')
  expect(await exitCodes()).toEqual([0, 0])
  await stage.ok(`user delete ${name}`)
  expect(await exitCodes()).toEqual([1, 1])
})

test.each([256, 512])('the admin can change its own password over SCRAM-SHA-%i', async (bits) => {
  stage.write('new', `pass wörd ${bits}`)
  await stage.ok(`user update admin --new-password-file ~/new --mechanism SCRAM-SHA-${bits}`)
  stage.write('secure/admin/password', stage.read('new'))
  for (const other of [256, 512]) await stage.ok(`user list --mechanism SCRAM-SHA-${other}`)
})

test.each([
  ['user create admin', 'stratalog user update admin'],
  ['user create ad\u200bmin', 'U+200B'],
  ['user create User:bob', 'without the prefix'],
  ['user update admin --save-password ~/secure/admin/password', 'never overwritten'],
  ['user update nobody', 'There is no user nobody'],
  ['user delete nobody', 'There is no user nobody'],
  ['user delete admin', 'would lock you out'],
  ['acl create --topic t --operation read', 'needs --allow-principal'],
  ['acl grant bob --operation read', 'needs a resource'],
  ['acl grant bob --topic t', 'needs --operation'],
  ['acl grant bob --topic t --operation reed', 'Read, Write'],
  ['acl grant bob --topic t --consumer', 'requires --topic and --group'],
  ['acl grant bob --group g --producer', 'applies to --topic'],
  ['acl grant bob --topic t* --producer', 'Prefixed pattern type'],
  ['acl grant bob --topic a,b --producer', 'repeat the flag'],
  ['acl grant user:bob --topic t --producer', 'User:NAME'],
  ['acl grant bob --topic t --producer --host 192.0.2.0/24', 'one IP address'],
  ['acl delete', '--force'],
  ['acl delete --principal nobody --topic t', 'No ACL matches'],
  ['role unassign readers --principal nobody', 'is not in role'],
  ['quota alter --name bob --add producer_byte_rate=1', 'user=alice'],
  ['quota alter --name user=bob', 'Name an entity and a change'],
  ['quota alter --name user=bob --add request_percentage=', 'positive number'],
  ['quota alter --name user=bob --add speed=1', 'producer_byte_rate'],
  ['token renew x', 'no token with this id'],
])('%s says: %s', async (line, message) => {
  expect(await stage.fails(line)).toContain(message)
})

test('a user without rights can administer nothing', async () => {
  const login = await newUser('eve')
  for (const line of [
    ...['user list', 'user create x', 'user delete admin', 'acl list', 'acl delete --force'],
    ...['acl grant eve --cluster --operation all', 'role list', 'role assign r --principal eve'],
    ...['quota list', 'quota alter --default user --delete producer_byte_rate'],
    ...['token create --owner admin', 'cluster status', 'cluster drain 1', 'group describe g'],
    ...['topic create t', 'topic describe orders', 'topic delete orders', 'produce orders'],
  ]) {
    expect.soft(await stage.fails(`${line} ${login}`)).toContain('AUTHORIZATION_FAILED')
  }
})

test('an ACL for a missing topic is created with a note', async () => {
  const { err } = await stage.run('acl grant early --topic later --topic orders --operation read')
  expect(err).toBe('note: there is no topic later; the ACL applies once it is created\n')
  expect(await rows('acl list --topic later')).toEqual([
    'User:early Allow Read Topic later Literal *',
  ])
})

test('acl delete removes exactly the entries that its dry run lists', async () => {
  const rule = '--topic logs --operation write'
  await stage.ok(`acl create --allow-principal dan --deny-principal dan ${rule} --host 192.0.2.1`)
  await stage.ok(`acl grant dan ${rule} --resource-pattern-type prefixed`)
  expect(await rows('acl list --topic logs-1 --resource-pattern-type match')).toHaveLength(1)
  for (const flag of ['--dry-run', '']) {
    expect(await rows(`acl delete --allow-principal dan --topic logs ${flag}`)).toEqual([
      'User:dan Allow Write Topic logs Literal 192.0.2.1',
    ])
  }
  expect(await rows('acl delete --principal dan --force')).toHaveLength(2)
})

test('a role gives its rights until the user leaves it', async () => {
  const login = await newUser('rita')
  const consume = `consume orders --group g --until-end ${login}`
  await stage.ok('acl grant Role:readers --consumer --topic orders --group g')
  await stage.ok('role assign readers --principal rita')
  expect(await rows('role list')).toEqual(['readers User:rita'])
  expect(await stage.ok(consume)).toBe('one\n')
  await stage.ok(`group describe g ${login}`)
  await stage.ok(`topic describe orders ${login}`)
  expect(await stage.ok(`topic list ${login}`)).toContain('orders')
  expect(await stage.fails(`produce orders ${login}`, { input: ['x\n'] })).toContain('AUTHORIZ')
  await stage.ok('role unassign Role:readers --principal User:rita')
  expect(await stage.fails(consume)).toContain('AUTHORIZATION_FAILED')
})

test('a throttled client says so and holds its requests back', async () => {
  const login = await newUser('slow')
  await stage.ok('topic create bulk')
  await stage.ok('acl grant slow --producer --topic bulk')
  await stage.ok('quota alter --name user=slow --default client-id --add producer_byte_rate=1kB')
  expect(await rows('quota list --name user=slow')).toEqual([
    'user=slow,client-id=<default> producer_byte_rate 1000',
  ])
  const input = ['x'.repeat(100_000)]
  expect((await stage.run(`produce bulk ${login}`, { input })).err).toContain('a quota is slowing')

  // A new value resets the usage.
  await stage.ok('quota alter --name user=slow --default client-id --add producer_byte_rate=2kB')
  const { bootstrap, security } = await resolveTarget({
    profile: stage.path('secure/admin/profile.yaml'),
    user: 'slow',
    passwordFile: stage.path('slow'),
  })
  const client = await Client.connect(bootstrap, new AbortController().signal, security)
  const connection = await client.node(1)
  const topicData = [{ name: 'bulk', partitionData: [{ records: new Uint8Array(100_000) }] }]
  expect((await connection.call(produce, { acks: 1, topicData })).throttleTimeMs).toBeGreaterThan(
    5000,
  )
  const held = connection.call(metadata, { topics: [] })
  expect(connection.waitingMs).toBe(0)
  client.close()
  await expect(held).rejects.toThrow('the client is closed')

  await stage.ok('quota alter --name user=slow --default client-id --delete producer_byte_rate')
  expect(await rows('quota list')).toEqual([])
})

test('the last super user keeps the password that its profile uses', async () => {
  await stage.ok('secure client admin --dir ~/secure')
  const { out, err } = await stage.run(
    'user delete admin --profile ~/secure/clients/admin/profile.yaml',
  )
  expect(out).toBe('deleted the SCRAM-SHA-512 password of admin\n')
  expect(err).toContain('POLICY_VIOLATION')
  await stage.ok('user list')
})

test('a token logs in until it is expired', async () => {
  const created = await stage.ok('token create --max-lifetime 1h --save-hmac ~/hmac --json')
  const { id } = JSON.parse(created) as { id: string }
  const login = `--token-id ${id} --token-file ~/hmac`
  expect(await stage.fails('token create --save-hmac ~/hmac')).toContain('never overwritten')
  const listed = await rows('token list')
  expect(listed).toEqual([expect.stringContaining(`${id} User:admin`)])
  expect(created + listed.join()).not.toContain(stage.read('hmac').trim())
  expect(await stage.ok(`consume orders --until-end ${login}`)).toBe('one\n')
  expect(await stage.ok(`table list --json ${login}`)).toBe('[]\n')
  expect(await stage.fails(`token create ${login}`)).toContain('log in with a password')
  await stage.ok(`token renew ${id} --period 10m`)
  expect(await rows('token list')).not.toEqual(listed)
  await stage.ok(`token expire ${id}`)
  expect(await stage.fails(`topic list ${login}`)).toContain('token is invalid')
})

test.each([
  ['update rotated', true, false],
  ['update robbed --disconnect', false, false],
  ['delete certified --password-only', true, false],
  ['delete leaver', false, true],
])('user %s leaves a token: %s, and revokes: %s', async (line, keepsToken, revokes) => {
  const name = line.split(' ')[1] ?? ''
  await stage.ok(`user create ${name}`)
  const { id } = JSON.parse(await stage.ok(`token create --owner ${name} --json`)) as { id: string }
  await stage.ok(`user ${line}`)
  expect((await stage.ok('token list')).includes(id)).toBe(keepsToken)
  expect((await stage.ok('user revoked')).includes(name)).toBe(revokes)
})

test('the profile of a certificate serves the table commands too', async () => {
  await stage.ok('secure client app --dir ~/secure')
  const profile = '--profile ~/secure/clients/app/profile.yaml'
  expect(await stage.ok(`table list --json ${profile}`)).toBe('[]\n')
  expect(await stage.fails(`table create t ${profile}`)).toContain('do not allow')
})

test('of two creations of one user, one succeeds, and its password holds', async () => {
  const files = ['twin-1', 'twin-2']
  const outcomes = await Promise.all(
    files.map((file) => stage.run(`user create twin --save-password ~/${file}`)),
  )
  expect(outcomes.map(({ code }) => code).sort()).toEqual([0, 1])
  const winner = files[outcomes.findIndex(({ code }) => code === 0)]
  const login = `--user twin --password-file ~/${winner}`
  for (const bits of [256, 512]) await stage.ok(`topic list ${login} --mechanism SCRAM-SHA-${bits}`)
})
