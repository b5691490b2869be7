// Times `stratalog apply` and `--check` with many topics, as whole processes against one broker.
// Run `node test/bench/apply.ts [TOPICS]`.
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { startBroker } from '../../src/main.ts'
import { resource } from '../cli/apply/samples.ts'
import { newFolder, removeFolder } from '../support/folders.ts'

const folder = newFolder('apply')
const file = join(folder, 'topics.yaml')
const address = { host: '127.0.0.1', port: 0 }
const dataDir = join(folder, 'data')
const broker = await startBroker({ dataDir, kafka: address, http: address, logLevel: 'silent' })
try {
  const topics = Array.from({ length: Number(process.argv[2] ?? 5000) }, (_, at) =>
    resource('KafkaTopic', `topic-${at}`, { partitions: 1, config: { 'retention.ms': 1e9 + at } }),
  )
  writeFileSync(file, topics.join(''))
  const script = 'TIMEFORMAT="%R s; CPU of the command %U + %S s"; time bin/stratalog "$@"'
  for (const mode of ['apply', 'apply --check', 'apply --check', 'apply --check']) {
    const words = [...mode.split(' '), file, `--bootstrap=127.0.0.1:${broker.kafka.port}`]
    const before = process.cpuUsage()
    const { stderr } = await promisify(execFile)('bash', ['-c', script, '-', ...words], {
      maxBuffer: 1 << 28,
    })
    const { user, system } = process.cpuUsage(before)
    const seconds = ((user + system) / 1e6).toFixed(2)
    console.log(`${mode}: ${stderr.trim()}, of the broker ${seconds} s; load ${loadavg()[0]}`)
  }
} finally {
  await broker.close()
  removeFolder(folder)
}
