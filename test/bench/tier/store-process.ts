// S3 server process for the tier rows. `--delay MS` adds latency to every response. It runs at low
// priority because it stands in for another machine. Prints a line when ready and exits on SIGTERM.
import { setPriority } from 'node:os'
import { parseArgs } from 'node:util'
import { startFakeS3 } from '../../fakes/s3-server.ts'
import { KEYS } from './store.ts'

setPriority(19)
const { values } = parseArgs({ options: { delay: { type: 'string', default: '0' } } })
const { endpoint, stop } = await startFakeS3({ ...KEYS, delayMs: Number(values.delay) })
process.stdout.write(`ready endpoint=${endpoint}\n`)
process.once('SIGTERM', () => void stop().then(() => process.exit(0)))
