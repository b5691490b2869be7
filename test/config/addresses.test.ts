// Tests the checks of advertised addresses, and how a cluster takes a change of address.
import { describe, expect, test } from 'vitest'
import { loadSettings } from '../../src/config/load.ts'
import { SimCluster } from '../simulator/cluster.ts'

const OPEN = ['network.unauthenticated.allow=true', 'cluster.key.file=k']
const REMOTE = 'cluster.join=b:1 internal.listen=a:1'
const warningsOf = (flags: string): readonly string[] =>
  loadSettings({ flags: [...OPEN, ...flags.split(' ')] }).addressWarnings
const advertise = (host: string): string => `listeners=A://:5 advertised.listeners=A://${host}:5`

test.each([
  ['listeners=A://0.0.0.0:5', 'listeners', 'other machines cannot dial: set advertised.listeners'],
  [`listeners=A://:5,B://[::]:6 advertised.listeners=A://a:5`, 'listeners', 'listener B, which'],
  [advertise('0.0.0.0'), 'advertised.listeners', 'other machines cannot dial: correct it'],
  [advertise('[0::0]'), 'advertised.listeners', 'other machines cannot dial'],
  [advertise('224.0.0.1'), 'advertised.listeners', 'clients cannot dial'],
  [advertise('[fe80::1]'), 'advertised.listeners', 'clients cannot dial'],
  [advertise('10.0.0.256'), 'advertised.listeners', 'clients cannot dial'],
  [advertise('$(POD_IP)'), 'advertised.listeners', 'clients cannot dial'],
  ['advertised.listeners=PLAINTEXT://a:5', 'advertised.listeners', 'listens only on loopback'],
  [
    'listeners=A://:5,B://:6 advertised.listeners=A://a:5,B://A.:5',
    'advertised.listeners',
    'the address of listener A',
  ],
  [`${advertise('localhost')} ${REMOTE}`, 'advertised.listeners', 'several machines'],
  [`listeners=A://127.0.0.1:5 ${REMOTE}`, 'listeners', 'several machines'],
  ['http.advertised=a:5', 'http.advertised', 'listens only on loopback'],
  ['listeners=A://a:5 http.listen=b:6 http.advertised=a:5', 'http.advertised', 'of listener A'],
  [
    `${advertise('a')} ${REMOTE} internal.advertised=0.0.0.0:1`,
    'internal.advertised',
    'brokers on',
  ],
  [`${advertise('a')} ${REMOTE} internal.advertised=a:70000`, 'internal.advertised', '65535'],
  [`${advertise('a')} cluster.peers=1@127.0.0.1:1,2@b:1`, 'cluster.peers', 'several machines'],
])('%s warns about %s', (flags, setting, problem) => {
  const warnings = warningsOf(flags)
  expect(warnings).toEqual([expect.stringContaining(problem)])
  expect(warnings[0]).toContain(`Setting ${setting} (on the command line) advertises`)
})

test.each([
  'listeners=A://:5',
  advertise('localhost'),
  advertise('mq_1.example.com.'),
  advertise('[2001:db8::1]'),
  `${advertise('a')} ${REMOTE}`,
  'listeners=A://127.0.0.1:0,B://127.0.0.1:0 http.listen=127.0.0.1:0',
  'listeners=A://a:5 http.listen=0.0.0.0:6 internal.listen=0.0.0.0:7',
])('%s causes no warning', (flags) => expect(warningsOf(flags)).toEqual([]))

test.each([
  ['STRATALOG_CLUSTER_PEERS', '1@0.0.0.0:7', 'cluster.peers'],
  ['STRATALOG_CLUSTER_PEERS', '1@a:7,2@a:7', 'cluster.peers'],
  ['STRATALOG_CLUSTER_PEERS', '1@127.0.0.1:9092', 'cluster.peers'],
  ['STRATALOG_CLUSTER_JOIN', 'a:0', 'cluster.join'],
])('the refusal of %s=%s names its source', (variable, value, setting) => {
  const environment = { [variable]: value }
  expect(() => loadSettings({ environment })).toThrow(`(setting ${setting} from ${variable})`)
})

describe('in a cluster', () => {
  const conflicts = (cluster: SimCluster): string[] =>
    cluster
      .logged('address conflict')
      .map(({ host, fields }) => `${host} ${String(fields['about'])}`)

  test.each([
    [{}, []],
    [
      { 'advertised.listeners': 'PLAINTEXT://B1:9092' },
      [
        /^b1 Setting listeners .* broker 3 advertises it/,
        /^b3 Setting advertised\.listeners .* 1 /,
      ],
    ],
    [
      { listeners: 'PLAINTEXT://b3:9092,OUTSIDE://b3:9094' },
      [/^b3 Broker \d has no listener OUTSIDE/],
    ],
  ])('a third broker with %j logs %s', (settings, expected) =>
    SimCluster.run({ brokers: 2 }, async (cluster) => {
      await cluster.join(1, settings)
      await cluster.sleep(1000)
      expect(conflicts(cluster).sort()).toEqual(
        expected.map((line): unknown => expect.stringMatching(line)),
      )
    }),
  )

  test.each([[[2]], [[1, 2, 3]]])('brokers %j move to new hosts with their disks', (ids) =>
    SimCluster.run({}, async (cluster) => {
      await Promise.all(ids.map((id) => cluster.machine(id).stop()))
      for (const id of ids) {
        const { disk } = cluster.machine(id)
        cluster.replace(id, id, { 'cluster.join': '' }).disk = disk
      }
      const peers = cluster.machines.map(({ id, host }) => `${id}@${host}:9093`).join()
      for (const id of ids) cluster.machine(id).settings['cluster.peers'] = peers
      await cluster.startAll()
      const hosts = cluster.machines.map(({ host }) => `${host} ${host} false`).join()
      await cluster.until(() =>
        cluster.machines.every(({ broker }) => {
          const known = [...broker.member.image().brokers()]
          const seen = known.map((b) => `${b.endpoints[0]?.host} ${b.internal?.host} ${b.fenced}`)
          return seen.join() === hosts
        }),
      )
      expect(conflicts(cluster)).toEqual([])
    }),
  )

  test('a founder may list a broker that joins', () =>
    SimCluster.run({ start: false }, async (cluster) => {
      Object.assign(cluster.machine(3).settings, { 'cluster.peers': '', 'cluster.join': 'b1:9093' })
      await cluster.startAll()
      expect(new Set(cluster.machines.map(({ broker }) => broker.clusterId)).size).toBe(1)
    }))
})
