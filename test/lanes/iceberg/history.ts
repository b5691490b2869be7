// Starts an S3 store and a broker on the namespace's loopback, and runs history.py against them.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { startVersityGw } from '../../stores/versitygw.ts'
import { newFolder } from '../../support/folders.ts'
import { untilNone } from '../../support/wait.ts'

execFileSync('ip', ['link', 'set', 'lo', 'up'])
const launcher = resolve('bin/stratalog')
const directory = newFolder('store-history')
const store = await startVersityGw()
const env = {
  ...{ ...process.env, ...store.environment, HOME: directory },
  ...{ AWS_REGION: 'us-east-1', AWS_EC2_METADATA_DISABLED: 'true', SPARK_LOCAL_IP: '127.0.0.1' },
}
const flags = ['--data-dir', join(directory, 'data'), '--store', store.url]
const broker = spawn(launcher, ['start', ...flags], { env, stdio: ['ignore', 'pipe', 'ignore'] })
let output = ''
broker.stdout.on('data', (data) => (output += String(data)))
await untilNone('the ready line', () => (output.includes('ready ') ? [] : [output]))
const python = `${process.env['LANE_ENGINES']}/venv/bin/python`
const endpoint = new URL(store.url).searchParams.get('endpoint') ?? ''
const argv = [join(import.meta.dirname, 'history.py'), launcher, endpoint]
const exit = await once(spawn(python, argv, { env, cwd: directory, stdio: 'inherit' }), 'exit')
broker.kill('SIGKILL')
await Promise.all([once(broker, 'exit'), store.stop()])
rmSync(directory, { recursive: true })
process.exit(exit[0] === 0 ? 0 : 1)
