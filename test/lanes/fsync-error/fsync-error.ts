// Fails a different fsync of a real broker in each round. The broker must exit with an error and
// keep every acknowledged record. It must not retry, because a second fsync succeeds without
// writing anything.
//   node test/lanes/fsync-error/fsync-error.ts [--rounds N]
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { freePort } from '../../support/ports.ts'
import { newFolder, removeFolder } from '../../support/folders.ts'
import { untilNone } from '../../support/wait.ts'
import { BrokerProcess, Load, cli } from '../support/durability.ts'

const { values } = parseArgs({ options: { rounds: { type: 'string', default: '3' } } })
const rounds = Number(values.rounds)
const STOP_WITHIN_MS = 30_000

let broken = 0
let stopped = 0
for (let round = 0; round < rounds && broken === 0; round++) {
  const directory = newFolder('fsync')
  const port = await freePort()
  const data = join(directory, 'data')
  const healthy = new BrokerProcess(data, port)
  const error = round % 2 === 0 ? 'EIO' : 'ENOSPC'
  const when = 60 + round * 37
  const inject = `inject=fdatasync:error=${error}:when=${when}`
  const trace = join(directory, 'trace')
  const options = ['-f', '--seccomp-bpf', '-qq', '-o', trace, '-e', 'trace=fdatasync', '-e', inject]
  const failing = new BrokerProcess(data, port, ['strace', ...options])
  const load = new Load('failing')
  try {
    await healthy.start()
    const topic = ['topic', 'create', load.topic, '--partitions', '3']
    await cli(healthy.bootstrap, [...topic, '--config', 'ack.after=fsync'])
    await healthy.stop('SIGTERM')
    await failing.start()
    await load.start(failing.bootstrap, 2)
    await untilNone('the failed sync', () =>
      readFileSync(trace, 'utf8').includes('(INJECTED)') ? [] : [inject],
    )
    const code = await failing.ended(STOP_WITHIN_MS)
    if (code === null || code === 0) throw new Error(`After a failed sync: exit ${String(code)}`)
    if (failing.errors.trim() === '') throw new Error('The broker exited without an error message')
    stopped++
    await healthy.start()
    await load.stop()
    const found = await load.verify(healthy.bootstrap)
    console.info(JSON.stringify({ round, error, when, code, ...found }))
    broken += found.lost + found.twice
  } catch (failure) {
    broken++
    console.error(failure instanceof Error ? failure.stack : String(failure))
    console.error(failing.errors)
    load.abandon()
  } finally {
    await failing.stop('SIGKILL')
    await healthy.stop('SIGKILL')
    removeFolder(directory)
  }
}
console.info(JSON.stringify({ lane: 'fsync-error', rounds, stopped, broken }))
process.exit(broken === 0 ? 0 : 1)
