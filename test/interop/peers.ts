// Chooses the internal addresses of a cluster on loopback. `node peers.ts COUNT` prints the flags.
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'

/** Returns the `--peer` flags for brokers 1 to `count`, on ports that are free now. */
export async function peerFlags(count: number): Promise<string[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const ports = servers.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return ports.flatMap((port, index) => ['--peer', `${index + 1}@127.0.0.1:${port}`])
}

if (import.meta.main) {
  console.log((await peerFlags(Number(process.argv[2]))).join(' '))
}
