// Tests that no ignored Kafka setting changes the meaning of the others: references, quorums, JAAS
// users and variables, alone and in files like those of Strimzi, Bitnami and Kafka's image.
import { describe, expect, test } from 'vitest'
import { UsageError } from '../../src/base/errors.ts'
import { loadSettings } from '../../src/config/load.ts'
import { jaasUsers } from '../../src/config/security/jaas.ts'
import { parseSettings } from '../../src/config/settings-file.ts'
import { Settings } from '../../src/config/settings.ts'
import { startBroker } from '../../src/main.ts'
import { admits, secured } from '../security/sasl/support.ts'
import { testFolder } from '../support/scratch.ts'

const FILES: Readonly<Record<string, string>> = {
  '/run/a.properties': '# keys\ntoken = 0123456789abcdef\nrack=r1\nnested=${env:ZONE}\nid=4',
  '/run/init/rack.id': 'eu-1\n',
  '/etc/b.properties': 'rack=r2',
}

function load(text: string, environment: Record<string, string> = {}, flags: string[] = []) {
  const path = '/conf/server.properties'
  return loadSettings({
    file: { path, content: parseSettings({ path, text }) },
    environment,
    flags,
    readReferenced: (file) => {
      const content = FILES[file]
      if (content === undefined) throw new UsageError(`Cannot read the file ${file}`)
      return content
    },
  })
}

const PACKAGE = 'org.apache.kafka.common.config.provider'
const PROVIDERS = `
config.providers=file, dir,env,vault
config.providers.file.class=${PACKAGE}.FileConfigProvider
config.providers.file.param.allowed.paths=/run
config.providers.dir.class=${PACKAGE}.DirectoryConfigProvider
config.providers.env.class=${PACKAGE}.EnvVarConfigProvider
config.providers.env.param.allowlist.pattern=ZONE|PEM|UNSET
config.providers.vault.class=com.example.VaultProvider
`
const ENVIRONMENT = { ZONE: 'z$&9', PEM: '/run/b.pem', ZONES: 'other' }
const KEY = 'delegation.token.secret.key'

describe('a reference', () => {
  test.each([
    [KEY, '${file:/run/a.properties:token}', KEY, '0123456789abcdef'],
    ['delegation.token.master.key', '${file:/run/a.properties:token}', KEY, '0123456789abcdef'],
    ['broker.id', '${file:/run/a.properties:id}', 'node.id', '4'],
    ['broker.rack', '${dir:/run/init:rack.id}', 'broker.rack', 'eu-1'],
    ['broker.rack', '${env:ZONE}-${file:/run/a.properties:rack}', 'broker.rack', 'z$&9-r1'],
    ['broker.rack', '${file:/run/a.properties:nested}', 'broker.rack', '${env:ZONE}'],
    ['ssl.key.location', '${env:PEM}', 'ssl.key.location', '/run/b.pem'],
    ['ssl.key.location', '${dir:/run/init:rack.id}', 'ssl.key.location', '/conf/eu-1'],
  ])('%s=%s is resolved', (name, text, setting, value) => {
    const { values, warnings } = load(`${PROVIDERS}${name}=${text}`, ENVIRONMENT)
    expect([values.get(setting), warnings]).toEqual([value, []])
  })

  test.each([
    ['${file:/run/a.properties:absent}', 'has no key absent'],
    ['${file:/run/absent:token}', 'Cannot read the file /run/absent'],
    ['${file:/etc/b.properties:rack}', 'outside config.providers.file.param.allowed.paths'],
    ['${file:/run/../etc/b.properties:rack}', 'outside'],
    ['${file:/running/a:rack}', 'outside'],
    ['${file:token}', 'write ${file:PATH:KEY}'],
    ['${dir:/run:init/rack.id}', 'must be a file name'],
    ['${env:UNSET}', 'the variable UNSET is not set'],
    ['${env:ZONES}', 'allowlist.pattern does not match'],
    ['${env:/a:ZONE}', 'has no path'],
    ['${vault:kafka:token}', 'config.providers.vault.class must be one of'],
    ['${secrets:kafka:token}', 'config.providers does not list'],
    ['x${directory:/run:token}', 'config.providers does not list'],
  ])('%s is refused', (text, reason) => {
    const start = () => load(`${PROVIDERS}${KEY}=${text}`, ENVIRONMENT)
    expect(start).toThrow(`Cannot resolve setting ${KEY} (in /conf/server.properties)`)
    expect(start).toThrow(reason)
  })

  test.each([
    [KEY, 'a${b:c}d'],
    [KEY, '${TOKEN_KEY}'],
    ['host.label', '${HOST:-a}'],
  ])('%s=%s stays, with a warning that hides it', (name, text) => {
    const { values, warnings } = load(`${name}=${text}`)
    expect(values.get(name)).toBe(text)
    expect(warnings).toEqual([expect.stringContaining('is used as written')])
    expect(warnings.join()).not.toContain(text)
  })

  test('is not resolved in an ignored or overridden setting', () => {
    const text = `${PROVIDERS}zookeeper.password=\${vault:a:b}\nbroker.rack=\${env:UNSET}`
    expect(load(text, {}, ['broker.rack=a']).values.get('broker.rack')).toBe('a')
  })

  test.each(['STRATALOG', 'KAFKA', 'KAFKA_CFG'])('may use a provider of %s_*', (prefix) => {
    const environment = {
      STRATALOG_KAFKA_ENVIRONMENT_ENABLE: 'true',
      [`${prefix}_CONFIG_PROVIDERS`]: 'env',
      [`${prefix}_CONFIG_PROVIDERS_ENV_CLASS`]: `${PACKAGE}.EnvVarConfigProvider`,
      ZONE: 'a',
    }
    expect(load('broker.rack=${env:ZONE}', environment).values.get('broker.rack')).toBe('a')
  })
})

const VOTERS = 'controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093'
const CONTROLLER = 'controller.listener.names=C\nlisteners=PLAINTEXT://127.0.0.1:9092,C://:9093'

describe('the file of one node among several', () => {
  test.each([
    [VOTERS, 'set cluster.peers=1@a:9093,2@b:9093,3@c:9093 (--peer)'],
    ['node.id=7\nprocess.roles=broker\ncontroller.quorum.voters=1@a:9093', 'quorum.voters'],
    ['process.roles=controller\ncontroller.quorum.voters=1@a:9093', 'dedicated controller'],
    ['controller.quorum.bootstrap.servers=a:9093,b:9093', 'bootstrap.servers'],
    ['process.roles=broker\ncontroller.quorum.bootstrap.servers=a:9093', 'bootstrap.servers'],
    [`${CONTROLLER}\ncontroller.quorum.bootstrap.servers=localhost:9193`, 'bootstrap.servers'],
    ['controller.quorum.bootstrap.servers=a:9093\nmin.insync.replicas=2', 'min.insync.replicas'],
    ['zookeeper.connect=zk:2181\noffsets.topic.replication.factor=3', 'zookeeper.connect'],
  ])('%j founds no cluster', (text, reason) => {
    const { foundingFault, warnings } = load(text)
    expect(foundingFault).toContain(reason)
    expect(foundingFault).toContain('cluster.peers')
    expect(warnings).toContain(foundingFault)
  })

  test.each([
    'node.id=0\ncontroller.quorum.voters=0@kafka:9093',
    `${CONTROLLER}\ncontroller.quorum.bootstrap.servers=localhost:9093`,
    'broker.id=3\nzookeeper.connect=zk:2181',
    `${VOTERS}\ncluster.peers=1@127.0.0.1:1,2@127.0.0.1:2`,
    `${VOTERS}\ncluster.join=127.0.0.1:1`,
    `${VOTERS}\ncluster.peers=`,
  ])('%j may', (text) => expect(load(text).foundingFault).toBeNull())

  test('is refused only with a new data directory', async () => {
    const dataDir = testFolder()
    const free = { host: '127.0.0.1', port: 0 }
    const options = { dataDir, kafka: free, http: free, logLevel: 'silent' } as const
    const small = { 'journal.file.bytes': '1048576' }
    const settings = { ...small, 'controller.quorum.voters': '1@a:1,2@b:1' }
    await expect(startBroker({ ...options, settings })).rejects.toThrow('cluster.peers=1@a:1,2@b:1')
    await (await startBroker({ ...options, settings: small })).close()
    await (await startBroker({ ...options, settings })).close()
  }, 60_000)
})

test.each([
  ['zookeeper.connect=zk:2181', 'forms a cluster of its own'],
  ['controller.quorum.bootstrap.servers=other:9093', 'forms a cluster of its own'],
  ['principal.builder.class=com.example.Groups', 'check super.users'],
  ['listener.name.a.plain.sasl.server.callback.handler.class=Ldap', 'its checks do not run'],
  ['remote.log.storage.manager.class.name=S3', 'archived inside data.dir'],
  ['create.topic.policy.class.name=Names', 'not enforced'],
  ['max.connections.per.ip.overrides=app.example.com:5', 'ignoring app.example.com:5'],
  ['delegation.token.master.key=short', 'has no effect'],
])('%s warns of its consequence', (text, consequence) => {
  expect(load(text).warnings).toEqual([expect.stringContaining(consequence)])
})

test('controller listeners are dropped whichever source names them', () => {
  const environment = { STRATALOG_LISTENERS: 'A://127.0.0.1:1,C://:2' }
  const { values } = load('controller.listener.names=C', environment)
  expect(values.get('listeners')).toBe('A://127.0.0.1:1')
})

const MODULE = 'org.apache.kafka.common.security.plain.PlainLoginModule required'
const OWN_JAAS = 'listener.name.sasl_plaintext.plain.sasl.jaas.config'

describe('JAAS users', () => {
  function usersOf(settings: Record<string, string>) {
    const all = {
      listeners: 'SASL_PLAINTEXT://:1',
      'sasl.enabled.mechanisms': 'PLAIN',
      ...settings,
    }
    const flags = Object.entries(all).map((pair) => pair.join('='))
    const { values, warnings } = loadSettings({ flags })
    const users = Object.fromEntries(jaasUsers(new Settings(values).read, 'SASL_PLAINTEXT'))
    return { users, warnings: warnings.join('\n') }
  }

  test.each([
    ['username="a" password="x" user_a="x" user_b-c.d="y z";', { a: 'x', 'b-c.d': 'y z' }],
    ["user_a = bare\n user_b='p\"q' ;", { a: 'bare', b: 'p"q' }],
    ['user_a="p;=\\"\\\\\\101//";', { a: 'p;="\\A//' }],
    ['"user_a@b.c"="x" /* user_b="y" */ // user_c="z"\n;', { 'a@b.c': 'x' }],
  ])('%j', (options, users) => {
    expect(usersOf({ [OWN_JAAS]: `${MODULE} ${options}` })).toEqual({ users, warnings: '' })
  })

  const ONE = `${MODULE} user_a="s3cr3t";`
  test.each([
    [{ [OWN_JAAS]: `${MODULE} user_a="s3cr3t` }, 'admits no user'],
    [{ [OWN_JAAS]: `${MODULE} username="a" password="s3cr3t";` }, 'only user_NAME options'],
    [{ [OWN_JAAS]: `${MODULE} user_ANONYMOUS="s3cr3t";` }, 'reserved'],
    [{ [OWN_JAAS]: `${MODULE} user_a="";` }, 'not filled in'],
    [{ [OWN_JAAS]: `${MODULE} user_a="\${PASSWORD}";` }, 'not filled in'],
    [{ [OWN_JAAS]: `${MODULE} user_a="\${vault:kafka/users:a}";` }, 'not filled in'],
    [{ [OWN_JAAS]: `${MODULE} user_a="\${PASSWORD:?unset}";` }, 'not filled in'],
    [{ [OWN_JAAS]: `${MODULE} user_a="\${kafka.password}";` }, 'not filled in'],
    [{ [OWN_JAAS]: `${MODULE} user_a="$(PASSWORD)";` }, 'not filled in'],
    [{ [OWN_JAAS]: `${MODULE} user_a="{{ password }}";` }, 'not filled in'],
    [{ [OWN_JAAS]: `${MODULE} user_a="password-placeholder-0";` }, 'not filled in'],
    [{ 'sasl.jaas.config': ONE }, 'it must be listener.name.NAME.plain.sasl.jaas.config'],
    [
      { [OWN_JAAS]: ONE, [OWN_JAAS.replace('jaas.config', 'server.callback.handler.class')]: 'L' },
      'belong to a callback handler',
    ],
  ])('%j admits none and says why', (settings, reason) => {
    const { users, warnings } = usersOf(settings)
    expect(users).toEqual({})
    expect(warnings).toContain(reason)
    expect(warnings).not.toContain('s3cr3t')
  })

  const settings = {
    [OWN_JAAS]: `${MODULE} user_carol="c" user_alice="second";`,
    'listener.name.other.plain.sasl.jaas.config': `${MODULE} user_dave="d";`,
    'listener.security.protocol.map': 'SASL_PLAINTEXT:SASL_PLAINTEXT,OTHER:SASL_PLAINTEXT',
    listeners: 'SASL_PLAINTEXT://b1:9092,OTHER://b1:9094',
  }
  test(
    'log in with PLAIN on their own listener, beside the users of the cluster',
    secured({ settings }, async (cluster) => {
      for (const [mechanism, user, password, isAdmitted] of [
        ['PLAIN', 'carol', 'c', true],
        ['PLAIN', 'carol', 'd', false],
        ['SCRAM-SHA-256', 'carol', 'c', false],
        ['PLAIN', 'dave', 'd', false],
        ['PLAIN', 'alice', 'second', true],
        ['PLAIN', 'alice', 'alice-secret', true],
      ] as const) {
        expect(await admits(cluster, { mechanism, user, password }), user).toBe(isAdmitted)
      }
    }),
  )
})

const ENABLED = { STRATALOG_KAFKA_ENVIRONMENT_ENABLE: 'true' }

describe("the variables of Kafka's images", () => {
  test.each([
    ['KAFKA_NUM_PARTITIONS', 'num.partitions'],
    ['KAFKA_CFG_NUM_PARTITIONS', 'num.partitions'],
    ['KAFKA_BROKER_ID', 'node.id'],
    ['KAFKA_KRAFT_CLUSTER_ID', 'cluster.id'],
    ['KAFKA_LISTENER_NAME_A__B___C_SSL_KEY_PASSWORD', 'listener.name.a_b-c.ssl.key.password'],
    [
      'KAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_KEY_PASSWORD',
      'listener.name.sasl_ssl.ssl.key.password',
    ],
  ])('%s is %s on request, and a warning otherwise', (variable, name) => {
    const environment = { [variable]: '77' }
    const ignored = loadSettings({ environment })
    expect(ignored.values.size).toBe(0)
    expect(ignored.warnings).toEqual([expect.stringContaining(`ignores ${variable}: set kafka.`)])
    const { values, origins } = loadSettings({ environment: { ...environment, ...ENABLED } })
    expect([values.get(name), origins.get(name)?.place]).toEqual(['77', `from ${variable}`])
  })

  test.each([
    ['KAFKA_HEAP_OPTS', '-Xmx1G', ''],
    ['KAFKA_PORT', 'tcp://10.0.0.1:9092', ''],
    ['KAFKA_HEADLESS_SERVICE_HOST', '10.0.0.1', ''],
    ['KAFKA_OPTS', '-Djava.security.auth.login.config=/a', 'The JAAS file in KAFKA_OPTS'],
    ['KAFKA_CLIENT_USERS', 'a,b', 'creates no users'],
    ['KAFKA_NUM_PARTITONS', '3', 'names no setting'],
  ])('%s=%s warns %j', (variable, value, warning) => {
    const { warnings } = loadSettings({ environment: { [variable]: value, ...ENABLED } })
    expect(warnings).toEqual(warning === '' ? [] : [expect.stringContaining(warning)])
  })

  test('override the file, and STRATALOG_ overrides them', () => {
    const kafka = { ...ENABLED, KAFKA_NUM_PARTITIONS: '2', KAFKA_NODE_ID: '2' }
    const { values } = load('num.partitions=1\nnode.id=1', { STRATALOG_NODE_ID: '3', ...kafka })
    expect([values.get('num.partitions'), values.get('node.id')]).toEqual(['2', '3'])
  })
})

describe('a whole configuration in the manner of', () => {
  test('Strimzi', () => {
    const text = `
node.id=1
broker.rack=\${strimzidir:/run/init:rack.id}
process.roles=broker,controller
controller.listener.names=CONTROLPLANE-9090
controller.quorum.voters=0@shop-0.shop.svc:9090,1@shop-1.shop.svc:9090,2@shop-2.shop.svc:9090
listeners=CONTROLPLANE-9090://0.0.0.0:9090,REPLICATION-9091://0.0.0.0:9091
advertised.listeners=REPLICATION-9091://shop-1.shop.svc:9091
listener.security.protocol.map=CONTROLPLANE-9090:SSL,REPLICATION-9091:SSL
inter.broker.listener.name=REPLICATION-9091
listener.name.controlplane-9090.ssl.client.auth=required
listener.name.replication-9091.ssl.client.auth=required
listener.name.replication-9091.ssl.keystore.location=/certs/node.p12
listener.name.replication-9091.ssl.keystore.password=\${strimzienv:STORE_PASSWORD}
listener.name.replication-9091.ssl.truststore.location=/certs/ca.p12
sasl.enabled.mechanisms=
cruise.control.metrics.topic.auto.create=true
config.providers=strimzienv,strimzidir,strimzisecrets
config.providers.strimzienv.class=${PACKAGE}.EnvVarConfigProvider
config.providers.strimzidir.class=${PACKAGE}.DirectoryConfigProvider
config.providers.strimzidir.param.allowed.paths=/run
config.providers.strimzisecrets.class=io.strimzi.kafka.KubernetesSecretConfigProvider
`
    const { values, foundingFault } = load(text, { STORE_PASSWORD: 'p12' })
    expect(Object.fromEntries(values)).toMatchObject({
      'broker.rack': 'eu-1',
      listeners: 'REPLICATION-9091://0.0.0.0:9091',
      'listener.name.replication-9091.ssl.keystore.password': 'p12',
    })
    expect(foundingFault).toContain('cluster.peers=0@shop-0.shop.svc:9090,1@')
  })

  test('Bitnami', () => {
    const { values, foundingFault } = load(`
node.id=0
process.roles=controller,broker
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=mq-0.mq:9093
log.dir=/bitnami/kafka/data
logs.dir=/opt/bitnami/kafka/logs
max.request.size=1048576
max.partition.fetch.bytes=1048576
listeners=CLIENT://:9092,INTERNAL://:9094,CONTROLLER://:9093
listener.security.protocol.map=CLIENT:SASL_PLAINTEXT,INTERNAL:SASL_PLAINTEXT,CONTROLLER:SSL
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
sasl.mechanism.inter.broker.protocol=PLAIN
listener.name.controller.plain.sasl.jaas.config=${MODULE} user_quorum="q";
listener.name.internal.plain.sasl.jaas.config=${MODULE} username="peer" password="p" \\
  user_peer="p" user_app="a";
listener.name.client.plain.sasl.jaas.config=${MODULE} user_app="a";
listener.name.client.scram-sha-512.sasl.jaas.config=ScramLoginModule required;
`)
    const { read } = new Settings(values)
    expect([...jaasUsers(read, 'CLIENT').keys()]).toEqual(['app'])
    expect([...jaasUsers(read, 'INTERNAL').keys()]).toEqual(['peer', 'app'])
    expect(values.get('data.dir')).toBe('/bitnami/kafka/data')
    expect(foundingFault).toBeNull()
  })

  test('the apache/kafka image', () => {
    const environment = {
      ...ENABLED,
      STRATALOG_NETWORK_UNAUTHENTICATED_ALLOW: 'true',
      CLUSTER_ID: 'shop',
      KAFKA_NODE_ID: '2',
      KAFKA_PROCESS_ROLES: 'broker,controller',
      KAFKA_CONTROLLER_LISTENER_NAMES: 'QUORUM',
      KAFKA_CONTROLLER_QUORUM_VOTERS: '1@mq1:9093,2@mq2:9093',
      KAFKA_LISTENERS: 'APPS://:9092,QUORUM://:9093',
      KAFKA_ADVERTISED_LISTENERS: 'APPS://mq2:9092',
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: 'APPS:PLAINTEXT,QUORUM:PLAINTEXT',
      KAFKA_LOG_DIRS: '/data',
    }
    const { values, foundingFault } = loadSettings({ environment })
    const expected = { 'cluster.id': 'shop', listeners: 'APPS://:9092', 'data.dir': '/data' }
    expect(Object.fromEntries(values)).toMatchObject(expected)
    expect(foundingFault).toContain('cluster.peers=1@mq1:9093,2@mq2:9093')
  })
})
