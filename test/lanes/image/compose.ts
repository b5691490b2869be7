// Runs the services as `docker-compose config` renders them. The bucket and Prometheus use this
// machine's programs in place of their images. Published ports are forwarded from loopback.
import assert from 'node:assert/strict'
import { copyFileSync, existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { basename, dirname, join, resolve } from 'node:path'
import { pipeline } from 'node:stream'
import { must } from '../../../src/base/assert.ts'
import { untilNone } from '../../support/wait.ts'
import { Brokers } from '../cluster/brokers.ts'
import { Load, QUICK_RETRIES } from '../cluster/load.ts'
import { addressOf } from '../cluster/network.ts'
import type { Container, Mount } from './container.ts'
import { publishNames, startContainer, startDns, succeeds, unplug } from './container.ts'
import { build, buildah, buildImage, exported, type Image, ok, run } from './image.ts'

interface Service {
  readonly image: string
  readonly build?: { context: string; dockerfile: string }
  readonly entrypoint: string[] | null
  readonly command: string[] | null
  readonly environment?: Record<string, string>
  readonly healthcheck?: { test: string[] }
  readonly ports?: { host_ip: string; published: string; target: number }[]
  readonly read_only?: true
  readonly tmpfs?: string[]
  readonly volumes?: { type: string; source: string; target: string; read_only?: true }[]
}

const BROKERS = ['broker-1', 'broker-2', 'broker-3']
const frame = new Brokers(10)
const freeHosts = [...frame.ids]
const hosts = new Map<string, number>()
const containers = new Map<string, Container>()
const services: Record<string, Service> = JSON.parse(
  await run('docker-compose', '--file=infra/docker/compose.yaml', 'config', '--format=json'),
).services
const containerOf = (name: string): Container => must(containers.get(name), 'It was started')
const hostOf = (name: string): number => must(hosts.get(name), 'It was started')

async function mountsOf({ volumes = [], tmpfs = [] }: Service, image: Image): Promise<Mount[]> {
  const scratch: typeof volumes = tmpfs.map((target) => ({ type: 'tmpfs', source: 'tmp', target }))
  const mounts = []
  for (const { source: name, target, read_only: isReadOnly = false } of [...volumes, ...scratch]) {
    const source = resolve(frame.directory, name)
    // A new volume takes the owner of the image's folder.
    if (!existsSync(source)) {
      if (existsSync(image.root + target)) await run('cp', '-a', image.root + target, source)
      else mkdirSync(source)
    }
    mounts.push({ source, target, isReadOnly })
  }
  return mounts
}

async function up(name: string, built: Image): Promise<void> {
  const service = must(services[name], 'The service exists')
  const mounts = await mountsOf(service, built)
  const [, program] = /\/(\w+):/.exec(service.image) ?? []
  const image = program ? { ...built, User: '0:0', Entrypoint: ['/program'] } : built
  if (program)
    mounts.push({ source: await run('which', program), target: '/program', isReadOnly: true })
  const host = must(freeHosts.shift(), 'An address is free')
  publishNames(hosts.set(name, host))
  const command = [...(service.entrypoint ?? image.Entrypoint), ...(service.command ?? image.Cmd)]
  const log = join(frame.directory, `${name}.log`)
  const { environment: env = {}, read_only: isReadOnly = false } = service
  containers.set(
    name,
    startContainer({ image, host, hostname: name, command, env, mounts, isReadOnly, log }),
  )
}

function healthy(name: string): Promise<void> {
  const [, ...command] = must(services[name]?.healthcheck, 'It has a health check').test
  return untilNone(
    name,
    succeeds(() => containerOf(name).exec(...command)),
  )
}

function publishPorts(): void {
  for (const [name, { ports = [] }] of Object.entries(services)) {
    for (const { host_ip: address, published, target } of ports) {
      assert.equal(address, '127.0.0.1')
      createServer((client) => {
        const server = connect(target, addressOf(hostOf(name)))
        pipeline(client, server, client, () => client.destroy())
      }).listen(Number(published), address)
    }
  }
}

async function checkImage(): Promise<void> {
  const script = 'id -u; find /opt/stratalog -writable; stratalog --version'
  const output = await buildah('run', '--isolation=chroot', 'stratalog', 'sh', '-ec', script)
  assert.match(output, /^10001\n.*\d+\.\d+\.\d+(-dev)?$/)
  ok('the image is built, and its user cannot change the program')

  const archive = exported('LANE_ARCHIVE')
  const context = exported('WORK')
  copyFileSync(join(dirname(archive), 'SHA256SUMS'), join(context, 'SHA256SUMS'))
  await assert.rejects(build(context), /exactly one \w+ archive/)
  writeFileSync(join(context, basename(archive)), 'damaged')
  await assert.rejects(build(context), /did NOT match/)
  ok('the build refuses a missing or damaged archive')
}

async function checkGatewayAndMetrics(): Promise<void> {
  const curl = (...args: string[]): Promise<string> =>
    run('curl', '-sS', '--fail-with-body', ...args)
  const topic = 'http://127.0.0.1:8080/v1/topics/greetings'
  await untilNone(
    'the gateway',
    succeeds(() => curl('-XPUT', topic)),
  )
  await curl('--json', '{"value":"hello"}', `${topic}/records`)
  const consume = ['stratalog', 'consume', 'greetings', '--from=start', '--until-end']
  assert.equal(await containerOf('broker-1').exec(...consume), 'hello')
  ok('a record from the gateway reaches a consumer in a container')

  const api = 'http://127.0.0.1:9090/api/v1'
  await untilNone(
    'four targets',
    succeeds(async () => assert.match(await curl(`${api}/query?query=sum(up)`), /"4"/)),
  )
  assert.match(await curl(`${api}/rules`), /stratalog_/)
  ok('Prometheus scrapes every service and loads the alerts')
}

await frame.run(async () => {
  for (const { volumes = [], build: from } of Object.values(services)) {
    for (const { type, source } of volumes) assert(type !== 'bind' || existsSync(source), source)
    if (from) assert(existsSync(resolve(from.context, from.dockerfile)))
  }
  publishPorts()
  ok('compose.yaml names existing files and publishes only on loopback')
  await startDns()
  const image = await buildImage()
  await checkImage()

  await up('cluster-key', image)
  assert.equal(await containerOf('cluster-key').exited, 0)
  for (const name of ['bucket', ...BROKERS, 'gateway', 'prometheus']) await up(name, image)
  for (const name of BROKERS) await healthy(name)
  ok('the brokers form a cluster')

  await containerOf('broker-1').exec(
    ...['stratalog', 'topic', 'create', 'orders', '--partitions=3'],
    ...['--config=remote.storage.enable=true', '--config=tier.upload.max.lag.ms=1000'],
  )
  const load = new Load(frame, {
    partitions: ['orders-0', 'orders-1', 'orders-2'],
    rate: 20,
    onlyProduces: true,
    settings: { ...QUICK_RETRIES, 'bootstrap.servers': '127.0.0.1:9092' },
  })
  await load.start()
  for (const name of BROKERS) {
    containerOf(name).signal('SIGTERM')
    assert.equal(await containerOf(name).exited, 0)
    await unplug(hostOf(name))
    await up(name, image)
    await healthy(name)
    await load.progress()
  }
  const counts = await load.finish()
  ok('librdkafka loses nothing while each broker moves to a new address')
  assert.match(readdirSync(join(frame.directory, 'bucket'), { recursive: true }).join(), /\.seg/)
  ok('segments reach the bucket')
  await checkGatewayAndMetrics()
  return counts
})
