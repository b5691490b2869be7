// A TCP proxy that occasionally corrupts one client-to-server byte inside a run of asterisks. It
// simulates a faulty cable, proxy or memory outside the protection of TLS.
import { connect, createServer, type Socket } from 'node:net'

/** Only runs of this byte are corrupted. */
const TAMPERED = 0x2a
/** Distance between corrupted bytes on a connection. */
const EVERY_BYTES = 200_000
const RUN = new Uint8Array(64).fill(TAMPERED)

/** A running proxy. */
export interface Tamperer {
  readonly port: number
  /** Bytes that were altered so far. */
  altered(): number
  stop(): Promise<void>
}

/** Starts a proxy towards a port of the loopback. */
export async function startTamperer(towards: number): Promise<Tamperer> {
  const sockets = new Set<Socket>()
  let altered = 0
  const server = createServer((near) => {
    const far = connect(towards, '127.0.0.1')
    let untouched = EVERY_BYTES
    for (const socket of [near, far]) {
      sockets.add(socket)
      socket.on('error', () => {})
      socket.on('close', () => {
        sockets.delete(socket)
        near.destroy()
        far.destroy()
      })
    }
    near.on('data', (chunk: Buffer) => {
      untouched += chunk.length
      const at = untouched < EVERY_BYTES ? -1 : chunk.indexOf(RUN)
      if (at >= 0) {
        chunk[at + 7] = TAMPERED + 1
        altered++
        untouched = 0
      }
      far.write(chunk)
    })
    far.pipe(near)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const address = server.address()
  return {
    port: typeof address === 'object' ? (address?.port ?? 0) : 0,
    altered: () => altered,
    stop: async () => {
      for (const socket of sockets) socket.destroy()
      await new Promise((resolve) => server.close(resolve))
    },
  }
}
