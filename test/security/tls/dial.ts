// Dials local TLS ports for runtimes.test.ts, and prints each server's greeting or the failure. The
// arguments are the client's options as JSON, then the ports.
import type { OperatingError } from '../../../src/base/errors.ts'
import { createNetwork } from '../../../src/platform/network.ts'
import type { Accept, ClientTls } from '../../../src/ports/network.ts'

const [options = '', ...ports] = process.argv.slice(2)
const network = createNetwork(JSON.parse(options) as ClientTls)
for (const port of ports) {
  const { promise, resolve } = Promise.withResolvers<string>()
  const open: Accept = () => ({
    onBytes: (view) => resolve(new TextDecoder().decode(view)),
    onDrain: () => undefined,
    onClose: () => resolve('closed'),
  })
  await network.connect({ host: 'localhost', port: Number(port) }, open).catch((error: unknown) => {
    const { kind, message } = error as OperatingError
    resolve(`${kind} ${message}`)
  })
  process.stdout.write(`${await promise}\n`)
}
