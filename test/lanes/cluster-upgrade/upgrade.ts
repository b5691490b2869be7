// Upgrades three brokers one at a time under load, with one rollback. Each mixed cluster must
// survive a crash of its controller and create a topic. The feature level must rise only after the
// last broker, and no client may see an error. The old command line must work on the new cluster.
import { strictEqual } from 'node:assert'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { must } from '../../../src/base/assert.ts'
import { SUPPORTED_FEATURES } from '../../../src/cluster/decide/features.ts'
import { Client } from '../../broker/fixture.ts'
import { Api } from '../../broker/requests.ts'
import { untilNone } from '../../support/wait.ts'
import { Brokers, kafkaOf } from '../cluster/brokers.ts'
import { Load, QUICK_RETRIES } from '../cluster/load.ts'
import { addressOf } from '../cluster/network.ts'

/** Each step switches this broker to the other version. */
const STEPS = [1, 2, 1, 3, 1]
/** The highest feature level of the release that run.sh names. */
const OLD_LEVEL = Number(process.env['LANE_RELEASE_LEVEL'])
const feature = must(SUPPORTED_FEATURES[0], 'The build has a feature')
const brokers = new Brokers(3)
const upgraded = new Set<number>()

async function finalizedLevel(): Promise<number | undefined> {
  const client = await Client.connect({ host: addressOf(1), port: 9092 })
  const software = { clientSoftwareName: 'lane', clientSoftwareVersion: '1' }
  const { finalizedFeatures } = await client.call(Api.apiVersions, 3, software)
  await client.close()
  return finalizedFeatures.find(({ name }) => name === feature.name)?.maxVersionLevel
}

const levelIs = (level: number): Promise<void> =>
  untilNone('the feature level', async () => ((await finalizedLevel()) === level ? [] : [level]))

await brokers.run(async () => {
  const oldLauncher = brokers.unpackRelease()
  const start = (id: number): void =>
    upgraded.has(id) ? brokers.start([id]) : brokers.start([id], undefined, oldLauncher)
  brokers.ids.forEach(start)
  await brokers.healthy()
  await levelIs(OLD_LEVEL)
  const size = { partitions: 3, replicas: 3 }
  const tiering = ['remote.storage.enable=true', 'tier.upload.max.lag.ms=1000']
  const diskless = ['storage.mode=bucket', 'tier.upload.max.lag.ms=5000']
  const partitions = [
    ...(OLD_LEVEL < 4 ? [] : await brokers.createTopic('clicks', size, diskless)),
    ...(await brokers.createTopic('orders', size, tiering)),
    ...(await brokers.createTopic('strong', size, ['replication.mode=strong'])),
    ...(await brokers.createTopic('write', size, ['ack.after=write'])),
  ]
  const load = new Load(brokers, { partitions, rate: 30, settings: QUICK_RETRIES })
  await load.start()
  const restart = async (id: number, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> => {
    await brokers.stop([id], signal)
    await load.progress()
    start(id)
    await brokers.healthy()
  }
  const crashController = async (): Promise<void> =>
    restart(must((await brokers.healthy()).quorum, 'A quorum').leader, 'SIGKILL')
  for (const [step, id] of STEPS.entries()) {
    await crashController()
    await brokers.createTopic(`step${step}`, size)
    strictEqual(await finalizedLevel(), OLD_LEVEL)
    if (!upgraded.delete(id)) upgraded.add(id)
    await restart(id, 'SIGTERM')
  }
  await levelIs(feature.max)
  await crashController()
  await promisify(execFile)(oldLauncher, ['cluster', 'status', '--bootstrap', kafkaOf(1)])
  return { lane: 'cluster-upgrade', level: feature.max, operations: await load.finish() }
})
