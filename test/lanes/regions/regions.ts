// Runs the failover drill of test/simulator/regions on real processes, each in its own network
// namespace. Cutovers go through `stratalog link`. A power cut is a kill here. A seed fixes the
// settings, but not the timing. lane.log has the story of the faults.
import { execFileSync } from 'node:child_process'
import { renameSync, rmSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { Prng } from '../../../src/base/prng.ts'
import { initProducerId } from '../../../src/manage/client/apis.ts'
import { Client } from '../../../src/manage/client/client.ts'
import { requestLink } from '../../../src/services/links/commands/requests.ts'
import type { LinkStatus } from '../../../src/services/links/ports/links.ts'
import { pick } from '../../simulator/plan.ts'
import { Drill } from '../../simulator/regions/drill.ts'
import { drawPlan } from '../../simulator/regions/plan.ts'
import {
  LINK,
  type Host,
  type Region,
  type RegionsFixture,
} from '../../simulator/regions/fixture.ts'
import type { Scale } from '../../simulator/restore/layout.ts'
import { Brokers, internalOf, kafkaOf } from '../cluster/brokers.ts'
import { addressOf, direct } from '../cluster/network.ts'
import { SMALL_BROKER, httpAt, startProducer } from '../restore/processes.ts'
import { unavailable, withGateway } from '../restore/processes.ts'

const SCALE: Scale = {
  recordBytes: [0, 2000, 10_000],
  segmentBytes: [1 << 20, 1 << 30],
  uploadLagsMs: [4000, 7000],
  snapshotIntervalsMs: [5000],
  pausesMs: [2000, 3000],
}
const REQUEST_MS = 20_000
const DRILL_MS = 900_000

const seed = Number(process.argv[2])
const prng = new Prng(seed)
const plan = drawPlan(prng, SCALE)
const brokers = new Brokers(plan.brokers[0] + plan.brokers[1])
const regionNameOf = (id: number): string => (id <= plan.brokers[0] ? 'east' : 'west')

async function withClient<T>(id: number, use: (client: Client) => Promise<T>): Promise<T> {
  const address = { host: addressOf(id), port: 9092 }
  const client = await Client.connect(address, AbortSignal.timeout(REQUEST_MS)).catch(unavailable)
  return use(client)
    .catch(unavailable)
    .finally(() => client.close())
}

async function appliedIndexOf(id: number): Promise<number> {
  const { text } = await httpAt(`${addressOf(id)}:8080`)('/metrics', {})
  const index = /^stratalog_metadata_applied_index\S* (\d+)$/m.exec(text)?.[1]
  return Number(index ?? unavailable(`broker ${id} has no metadata`))
}

function hostOf(id: number, members: readonly number[]): Host {
  const peers = members.flatMap((one) => ['--peer', `${one}@${internalOf(one)}`])
  const disk = brokers.diskOf(id)
  return {
    name: String(id),
    address: kafkaOf(id),
    async strike(fault) {
      if (fault === 'pause') brokers.signal([id], 'SIGSTOP')
      else await brokers.stop([id], 'SIGKILL')
    },
    revive: () =>
      brokers.isRunning(id) ? brokers.signal([id], 'SIGCONT') : brokers.start([id], peers),
    backUp() {
      execFileSync('cp', ['-a', disk, `${disk}.backup`])
      return () => {
        rmSync(disk, { recursive: true })
        renameSync(`${disk}.backup`, disk)
      }
    },
    producerId: () =>
      withClient(id, async (client) => {
        // A broker that has not heard of a cutover still issues ids, like those from before it.
        const newest = Math.max(...(await Promise.all(members.map(appliedIndexOf))))
        if ((await appliedIndexOf(id)) < newest) unavailable(`the metadata of broker ${id} lags`)
        const node = await client.node(id)
        const { errorCode, producerId } = await node.call(initProducerId, { transactionalId: null })
        return errorCode === 0 ? producerId : unavailable(`InitProducerId got error ${errorCode}`)
      }),
  }
}

function regionOf(name: string): Region {
  const ids = brokers.ids.filter((id) => regionNameOf(id) === name)
  const any = (): number => pick(prng, ids)
  return {
    name,
    hosts: ids.map((id) => hostOf(id, ids)),
    site: {
      prng,
      patienceMs: 180_000,
      http: (path, init) => httpAt(`${addressOf(any())}:8080`)(path, init),
      wallMs: Date.now,
      sleep: pause,
      producer: (transactionalId) => startProducer(ids.map(kafkaOf), transactionalId),
      withBucket: (read) => withGateway(['--store', brokers.storeOf(any())], read),
    },
    async link(request) {
      const { action, dryRun } = request
      if (action !== 'failover' && action !== 'promote')
        return withClient(any(), (client) => requestLink(client, { ...request, name: LINK }))
      const words = ['link', action, LINK, '--json', dryRun === true ? '--dry-run' : '--yes']
      return JSON.parse(await brokers.cli(words, any()).catch(unavailable)) as LinkStatus
    },
  }
}

await brokers.run(async () => {
  const world: RegionsFixture = {
    regions: [regionOf('east'), regionOf('west')],
    block: (from, to, isBlocked) => direct([Number(from.name)], [Number(to.name)], isBlocked),
    note: (text) => brokers.note(text),
  }
  const settings = Object.entries({ ...SMALL_BROKER, ...plan.layout.brokerSettings })
  brokers.settings.push(...settings.map((pair) => pair.join('=')))
  brokers.storeOf = (id) => `file://${brokers.directory}/${regionNameOf(id)}`
  // The commands wait without a limit.
  setTimeout(() => unavailable('The drill does not end'), DRILL_MS)
  for (const { hosts } of world.regions) for (const host of hosts) host.revive()
  await brokers.ready()
  return { seed, brokers: plan.brokers, ...(await new Drill(world, plan).run()) }
})
