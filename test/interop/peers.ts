// Chooses the internal addresses of a cluster on loopback. `node peers.ts COUNT` prints the flags.
import { freePorts } from '../support/ports.ts'

/** Returns the `--peer` flags for brokers 1 to `count`, on ports that are free now. */
export async function peerFlags(count: number): Promise<string[]> {
  const ports = await freePorts(count)
  return ports.flatMap((port, index) => ['--peer', `${index + 1}@127.0.0.1:${port}`])
}

if (import.meta.main) {
  console.log((await peerFlags(Number(process.argv[2]))).join(' '))
}
