// Runs docs/guides/security.md, and then each client with the settings that the page shows. Every
// client produces a record, consumes it in a group, and must be denied another topic. Java and
// librdkafka also commit a transaction.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { must } from '../../../src/base/assert.ts'
import { LOGINS, PageRun, snippetOf } from '../../docs/security-page.ts'
import { freeBasePort } from '../../support/ports.ts'

const TEXT = { type: 'string' } as const
const { folder, jars, python, go } = parseArgs({
  options: { folder: TEXT, jars: TEXT, python: TEXT, go: { type: 'boolean' } },
}).values
const port = await freeBasePort()
const run = new PageRun(must(folder, 'The lane needs --folder'), port)
const source = (name: string): string => join(import.meta.dirname, name)

async function check(name: string, work: () => Promise<unknown>): Promise<void> {
  try {
    await work()
    console.log(`ok    ${name}`)
  } catch (error) {
    console.log(`FAIL  ${name}\n${String(error)}\n${(error as { stdout?: string }).stdout ?? ''}`)
  }
}

/** Repeats a read for a while. As in Kafka, a broker may learn of a change after its answer. */
async function soon(read: () => Promise<unknown>, retries = 5): Promise<void> {
  await read().catch(async (error: unknown) => {
    if (retries === 0) throw error
    await sleep(1000)
    await soon(read, retries - 1)
  })
}

function write(name: string, text: string): string {
  writeFileSync(join(run.folder, name), text)
  return name
}

const properties = (client: string, login: string): string =>
  write('client.properties', snippetOf(run.page, client, login).replace('PASSWORD', run.password))

const java = (...args: readonly string[]): Promise<string> =>
  run.exec('java', '-Xmx256m', '-XX:TieredStopAtLevel=1', '-cp', `${jars}/*`, ...args)

const stratalog = (line: string): Promise<string> =>
  run.exec('stratalog', ...line.split(' '), '--profile', 'secure/admin/profile.yaml')

const tool =
  (name: string, client = 'admin', at = port) =>
  (line: string): Promise<string> =>
    java(
      name,
      '--bootstrap-server',
      `127.0.0.1:${at}`,
      '--command-config',
      `secure/${client}/java.properties`,
      ...line.split(' '),
    )

async function checkClients(login: string): Promise<void> {
  await check(`KafkaJS, ${login}`, () => run.runKafkaJs(login))
  if (jars !== undefined) {
    await check(`Java, ${login}`, () =>
      java(source('Client.java'), properties('Java', login), 'transact'),
    )
  }
  if (python !== undefined) {
    for (const client of ['librdkafka', 'aiokafka']) {
      const settings = properties('librdkafka', login)
      await check(`${client}, ${login}`, () =>
        run.exec(python, source('client.py'), client, settings, 'transact'),
      )
    }
  }
  if (go === true) {
    const settings = snippetOf(run.page, 'franz-go', login)
    const program = readFileSync(source('client.go'), 'utf8').replace(
      'var opts []kgo.Opt',
      settings,
    )
    await check(`franz-go, ${login}`, () =>
      run.exec('go', 'run', write('client.go', program), run.password),
    )
  }
}

/** Kafka's tools and Stratalog's commands must see each other's changes. */
async function checkTools(): Promise<void> {
  const acls = tool('org.apache.kafka.tools.AclCommand')
  const configs = tool('org.apache.kafka.tools.ConfigCommand')
  const tokens = tool(
    'org.apache.kafka.tools.DelegationTokenCommand',
    'clients/billing',
    port + 200,
  )
  await check('kafka-acls', async () => {
    const rule = '--allow-principal User:bob --producer --consumer --topic orders --group g'
    const listed = (): Promise<string> => stratalog('acl list --principal bob')
    await acls(`--add ${rule}`)
    await soon(async () => assert.match(await listed(), /bob/))
    assert.equal(await listed(), await stratalog(`acl create ${rule}`))
    assert.match(await acls('--list'), /principal=Role:shop, host=\*, operation=WRITE/)
    await acls(`--remove --force ${rule}`)
    await soon(async () => assert.equal(await listed(), 'no ACL matches\n'))
  })
  await check('kafka-configs: users and quotas', async () => {
    const bob = '--entity-type users --entity-name bob'
    const login = `--user bob --password-file ${write('bob', 'secret')} --mechanism SCRAM-SHA-512`
    await configs(`--alter ${bob} --add-config SCRAM-SHA-512=[iterations=8192,password=secret]`)
    await soon(() => stratalog(`topic list ${login}`))
    await configs(`--alter ${bob} --add-config consumer_byte_rate=1024`)
    await soon(async () =>
      assert.match(await stratalog('quota list'), /user=bob +consumer_byte_rate +1024/),
    )
    const described = await configs('--describe --entity-type users')
    assert.match(described, /'alice' are producer_byte_rate=1.0E7/)
    assert.match(described, /'bob' are SCRAM-SHA-512=iterations=8192/)
    await configs(`--alter ${bob} --delete-config SCRAM-SHA-512`)
    await soon(() =>
      assert.rejects(stratalog(`topic list ${login}`), /wrong user name or password/),
    )
  })
  await check('kafka-delegation-tokens, and Java with a token', async () => {
    const created = await tokens('--create --max-life-time-period -1')
    const [, id = '', hmac = ''] =
      /^(\S+) +(\S+) +User:billing/m.exec(created) ?? assert.fail(created)
    const settings = snippetOf(run.page, 'Java', 'scram')
      .replace('alice', id)
      .replace('"PASSWORD"', `"${hmac}" tokenauth=true`)
    await soon(() => java(source('Client.java'), write('token.properties', settings)))
    await soon(async () =>
      assert((await tokens('--describe --owner-principal User:billing')).includes(id)),
    )
    assert.match(await tokens(`--renew --renew-time-period -1 --hmac ${hmac}`), /New expiry date/)
    await tokens(`--expire --expiry-time-period -1 --hmac ${hmac}`)
    await soon(async () => assert.equal(await stratalog('token list'), 'there are no tokens\n'))
  })
}

try {
  await run.runShellExamples()
  console.log('ok    the shell examples of docs/guides/security.md')
  const ids = '--transactional-id shop --resource-pattern-type prefixed'
  await stratalog(`acl grant Role:shop --operation write ${ids}`)
  for (const login of LOGINS) await checkClients(login)
  if (jars !== undefined) await checkTools()
} finally {
  write('broker.err', run.log) // lane_end searches it for errors
  await run.close()
}
