// A scripted RESP server for injecting Redis failures. It stores nothing, and the test supplies
// each reply. test/lanes/redis uses a real server.
import { createServer, type Socket } from 'node:net'
import { once } from 'node:events'

/** Returns the encoded reply to a command, or null to stay silent. */
export type Answer = (command: string, socket: Socket) => string | null

/** A running RESP server. */
export interface RespServer {
  readonly port: number
  /** Commands received, in order. */
  readonly commands: string[]
  /** Connections accepted so far. */
  readonly connections: number
  /** May be changed at any time. */
  answer: Answer
  /** Closes all connections but keeps listening. */
  hangUp(): void
  stop(): Promise<void>
}

/** Encodes a bulk string reply. */
export const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`

/** Replies to the connection handshake. Returns null for other commands. */
export const greeting: Answer = (command) =>
  command === 'info' ? bulk('redis_version:7.0.0\r\nloading:0\r\n') : null

/** Starts a server on a free port, or on `port`. */
export async function startResp(answer: Answer, port = 0): Promise<RespServer> {
  const sockets = new Set<Socket>()
  let connections = 0
  const commands: string[] = []
  const server = createServer((socket) => {
    connections++
    sockets.add(socket)
    socket.on('error', () => undefined)
    socket.on('close', () => sockets.delete(socket))
    socket.on('data', (data: Uint8Array) => {
      const text = Buffer.from(data).toString('latin1')
      for (const [, name = ''] of text.matchAll(/\*\d+\r\n\$\d+\r\n(\w+)\r\n/g)) {
        const command = name.toLowerCase()
        commands.push(command)
        const said = self.answer(command, socket)
        if (said !== null) socket.write(said, 'latin1')
      }
    })
  })
  server.listen(port, '127.0.0.1')
  await once(server, 'listening')
  const address = server.address()
  const self: RespServer = {
    port: typeof address === 'object' ? (address?.port ?? 0) : 0,
    commands,
    get connections() {
      return connections
    },
    answer,
    hangUp: () => {
      for (const socket of sockets) socket.destroy()
    },
    stop: async () => {
      self.hangUp()
      server.close()
      await once(server, 'close')
    },
  }
  return self
}
