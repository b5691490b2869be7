// Runs `doctor` on real directories, certificates and brokers. The faults that need root are in
// test/lanes/doctor.
import * as fs from 'node:fs'
import { join } from 'node:path'
import { afterEach, assert, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { Client } from '../../../src/manage/client/client.ts'
import { judgeCluster, type BrokerFacts } from '../../../src/cli/doctor/cluster-checks.ts'
import { gatherCluster } from '../../../src/cli/doctor/cluster-facts.ts'
import type { Finding } from '../../../src/cli/doctor/finding.ts'
import { issueCertificate } from '../../../src/manage/secure/certificates.ts'
import { startBroker, type StartBrokerOptions } from '../../../src/main.ts'
import { newFolder, removeFolder } from '../../support/folders.ts'
import { runCli } from '../../support/cli.ts'

const DAY_MS = 86_400_000
const ANY_PORT = { host: '127.0.0.1', port: 0 }
const PATIENT = { timeout: 30_000, interval: 200 }
let root = ''

beforeEach(() => {
  root = newFolder('data')
  onTestFinished(() => removeFolder(root))
  // Hides the system's timedatectl.
  vi.stubEnv('PATH', root)
})
afterEach(() => vi.unstubAllEnvs())

describe('doctor machine', { timeout: 30_000 }, () => {
  // A broker seems to run, which spares these tests the bulk writes.
  beforeEach(() => fs.writeFileSync(join(root, 'lock.pid'), '1\n'))
  const machine = (...flags: string[]) => runCli(['doctor', '--data-dir', root, ...flags])
  const withKeystore = (pem: string) => {
    fs.writeFileSync(join(root, 'broker.pem'), pem, { mode: 0o600 })
    const keystore = `ssl.keystore.location=${root}/broker.pem`
    return machine('--set', 'listeners=SSL://127.0.0.1:0', '--set', keystore)
  }

  it('writes little beside a broker and leaves no file', async () => {
    expect((await machine()).out).toMatch(/disk-speed +a sync takes [\d.]+ m?s\n/)
    expect(fs.readdirSync(root)).toEqual(['lock.pid'])
  })

  it('creates no directory and does not write into the reserve', async () => {
    const reserve = `disk.reserve.bytes=${2 ** 50}`
    const { code, out } = await machine('--data-dir', join(root, 'a/b'), '--set', reserve)
    expect(out).toMatch(/skip +disk-speed[^]*fail +disk-space .*\n +Grow the volume/)
    expect([code, fs.readdirSync(root)]).toEqual([3, ['lock.pid']])
  })

  it('finds a file in place of the directory', async () => {
    const { out } = await machine('--data-dir', join(root, 'lock.pid'))
    expect(out).toMatch(/fail +file-system .*ENOTDIR\n +Set data.dir/)
  })

  it('finds settings that have no effect or exceed the memory', async () => {
    const flags = ['--set', `queued.max.request.bytes=${2 ** 44}`, '--set', 'num.io.threads=8']
    const { code, out } = await machine(...flags, '--json', '--strict')
    const { passed, findings } = JSON.parse(out) as { passed: boolean; findings: Finding[] }
    expect([code, passed]).toEqual([3, false])
    const warned = findings.filter(({ verdict }) => verdict === 'warn').map(({ check }) => check)
    expect(warned).toEqual(expect.arrayContaining(['settings', 'memory']))
  })

  it('exits with 2 for settings that a broker would refuse', async () => {
    expect((await machine('--config', join(root, 'none.yaml'))).code).toBe(2)
    expect((await machine('--set', 'cache.bytes=lots')).code).toBe(2)
  })

  it.each([
    ['echo yes', 'ok'],
    ['echo no', 'warn'],
    ['exit 1', 'skip'],
  ])('reads "%s" from timedatectl as %s', async (script, verdict) => {
    fs.writeFileSync(join(root, 'timedatectl'), `#!/bin/sh\n${script}\n`, { mode: 0o755 })
    expect((await machine()).out).toMatch(new RegExp(`${verdict} +clock`))
  })

  it('finds a clock that has gone back', async () => {
    fs.writeFileSync(join(root, 'meta.json'), '{}')
    fs.utimesSync(join(root, 'meta.json'), 0, new Date(Date.now() + 3 * DAY_MS))
    expect((await machine()).out).toMatch(/fail +clock .*3 days in the future/)
  })

  it.each([
    [-300, 40, /ok +certificates +'CN=b' \(SSL\) expires in 40 days/],
    [-1, 6, /ok +certificates/],
    [-300, 20, /warn +certificates .*expires in 20 days/],
    [-300, -1, /fail +certificates .*expired on/],
    [3, 300, /fail +certificates .*not valid for another 3 days/],
  ])('judges a certificate from day %i to day %i', async (from, to, expected) => {
    const period = { notBeforeMs: Date.now() + from * DAY_MS, notAfterMs: Date.now() + to * DAY_MS }
    const { cert, key } = await issueCertificate({ commonName: 'b', hosts: [], ...period }, null)
    expect((await withKeystore(cert + key)).out).toMatch(expected)
  })

  it('finds an unusable keystore', async () => {
    expect((await withKeystore('text')).out).toMatch(/fail +certificates .*must hold a PEM/)
  })
})

describe('doctor cluster', { timeout: 90_000 }, () => {
  async function start(nodeId: number, options: StartBrokerOptions = {}) {
    const broker = await startBroker({
      nodeId,
      dataDir: join(root, `${nodeId}`),
      kafka: ANY_PORT,
      http: ANY_PORT,
      internal: ANY_PORT,
      logLevel: 'silent',
      settings: {
        'journal.file.bytes': `${2 ** 22}`,
        'cache.bytes': `${2 ** 24}`,
        'host.label': `host${nodeId}`,
      },
      ...options,
    })
    onTestFinished(() => broker.close())
    const bootstrap = ['--bootstrap', `127.0.0.1:${broker.kafka.port}`]
    const cli = async (line: string): Promise<string> => {
      const { out, err } = await runCli([...line.split(' '), ...bootstrap], { input: ['value\n'] })
      return out + err
    }
    return { ...broker, cli }
  }

  it('follows a cluster that grows and then loses a broker', async () => {
    const { cli, internal } = await start(1)
    const doctor = () => expect.poll(() => cli('doctor cluster'), PATIENT)
    await cli('topic create orders --partitions 1')
    await cli('produce orders')
    await doctor().toMatch(/warn +bytes-at-risk +\d+ bytes of orders .*\n +Add brokers/)
    const second = await start(2, { join: [internal] })
    await doctor().toMatch(/network [^]*warn +bytes-at-risk .*\n +Add replicas/)
    await cli('topic alter orders --replicas 2 --wait')
    await doctor().toMatch(/ok +bytes-at-risk[^]*warn +quorum +a cluster of two/)
    await second.close()
    await doctor().toMatch(
      /Start the brokers of[^]*broker 2: is down[^]*fail +partitions .*orders-0/,
    )
  })

  it('finds an archive on the same disk', async () => {
    const { cli } = await start(1)
    await cli('topic create orders --partitions 1 --config remote.storage.enable=true')
    expect(await cli('doctor cluster')).toMatch(/warn +archive +the archive of orders is inside/)
  })

  it('shares one run of the tests between concurrent clients', async () => {
    const { cli } = await start(1)
    const files = new Set<string>()
    const watcher = fs.watch(join(root, '1'), (_, name) => {
      if (name?.startsWith('.doctor-') === true) files.add(name)
    })
    onTestFinished(() => watcher.close())
    await Promise.all([1, 2, 3].map(() => cli('doctor cluster')))
    await expect.poll(() => files.size).toBe(1)
  })

  it('tells the causes of a missing report apart', async () => {
    const { kafka } = await start(1, { memory: true })
    const client = await Client.connect(kafka, new AbortController().signal)
    const facts = await gatherCluster(client).finally(() => client.close())
    const [first] = facts.brokers
    assert(first?.state === 'examined')
    const links = [{ to: 1, roundTripMs: 1, bulkMs: 1, error: null }]
    const other = { ...first, id: 2, version: '99.0.0', links }
    const silent = { ...facts.survey, reports: new Map() }
    const judge = (brokers: BrokerFacts[], survey = facts.survey): string =>
      judgeCluster({ ...facts, survey, brokers })
        .map(({ verdict, text }) => `${verdict} ${text}`)
        .join('\n')
    expect(judge([{ id: 1, state: 'failed', error: '' }])).toContain('fail did not finish')
    expect(judge([first], silent)).toContain('fail responded late')
    expect(judge([other], silent)).toContain('fail runs but is fenced')
    expect(judge([first, other])).toMatch(/warn .*, 99.0.0 at feature level/)
  })

  it('reports a broker without a disk', async () => {
    const { cli } = await start(1, { memory: true })
    expect(await cli('doctor cluster')).toMatch(
      /warn +file-system +broker 1: the data is in memory/,
    )
  })
})
