// Repeatedly kills a broker under load and checks acknowledged records after each restart. Topics
// with `fsync` or `write` durability must lose nothing. Losses with `memory` are only counted.
// Prints one JSON line.
//   node test/lanes/kill/kill.ts [--rounds N] [--seed S] [--check-every N]
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Prng } from '../../../src/base/prng.ts'
import { freePort } from '../../support/ports.ts'
import { newFolder, removeFolder } from '../../support/folders.ts'
import { BrokerProcess } from '../support/durability.ts'
import { Workload } from '../support/workload.ts'

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '3' },
    seed: { type: 'string', default: '1' },
    'check-every': { type: 'string', default: '20' },
  },
})
const rounds = Number(values.rounds)
const checkEvery = Number(values['check-every'])
const prng = new Prng(Number(values.seed))

const directory = newFolder('kill')
const broker = new BrokerProcess(join(directory, 'data'), await freePort())
const workload = new Workload(broker.bootstrap, 'kill', {
  durable: ['fsync', 'write'],
  lossy: ['memory'],
})
let broken = 0

let done = 0
try {
  await broker.start()
  await workload.start()
  for (; done < rounds && broken === 0; done++) {
    await pause(50 + prng.below(1_500))
    await broker.stop('SIGKILL')
    await broker.start()
    if ((done + 1) % checkEvery === 0) broken += await workload.verify()
  }
  await workload.stop()
  broken += await workload.verify()
  const code = await broker.stop('SIGTERM')
  if (code !== 0) throw new Error(`A clean stop ends with ${String(code)}: ${broker.errors}`)
} catch (error) {
  broken++
  console.error(error instanceof Error ? error.stack : String(error))
  console.error(broker.errors)
} finally {
  await broker.stop('SIGKILL')
  if (broken === 0) removeFolder(directory)
  else console.error(`The data is kept in ${directory}`)
}
console.info(
  JSON.stringify({
    lane: 'kill',
    rounds: done,
    seed: values.seed,
    broken,
    topics: workload.report,
  }),
)
process.exit(broken === 0 ? 0 : 1)
