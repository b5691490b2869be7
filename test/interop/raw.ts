// Sends raw frames, for requests that real clients send but our encoder cannot produce.
import { once } from 'node:events'
import * as net from 'node:net'
import { decodeBytes, encodeBytes } from '../wire/support.ts'
import type { Input, Schema } from '../../src/wire/schema.ts'

/** Builds a request frame with a null client id. */
export function frame(
  api: { readonly key: number; readonly version: number; readonly flexible: boolean },
  body: Uint8Array,
): Uint8Array {
  const header = Buffer.alloc(api.flexible ? 15 : 14)
  header.writeInt32BE(header.length - 4 + body.length, 0)
  header.writeInt16BE(api.key, 4)
  header.writeInt16BE(api.version, 6)
  header.writeInt32BE(7, 8)
  header.writeInt16BE(-1, 12)
  return Buffer.concat([header, body])
}

/** A frame of a message. */
export function frameOf<T>(
  schema: Schema<T>,
  api: { readonly version: number; readonly flexible: boolean },
  message: Input<T>,
): Uint8Array {
  const body = encodeBytes(schema, api.version, message)
  return frame({ key: schema.key ?? -1, ...api }, body)
}

/** Sends frames on a connection of their own and closes it at once, reading nothing. */
export async function sendAndClose(port: number, frames: readonly Uint8Array[]): Promise<void> {
  const socket = net.connect({ host: '127.0.0.1', port })
  await once(socket, 'connect')
  socket.end(Buffer.concat(frames))
  socket.resume()
  await once(socket, 'close')
}

/** Sends frames and returns the first response body. Throws if the broker closes first. */
export async function requestRaw(
  port: number,
  frames: readonly Uint8Array[],
  headerBytes = 4,
): Promise<Uint8Array> {
  const socket = net.connect({ host: '127.0.0.1', port })
  try {
    await once(socket, 'connect')
    socket.write(Buffer.concat(frames))
    let got = Buffer.alloc(0)
    for await (const chunk of socket) {
      got = Buffer.concat([got, chunk as Buffer])
      if (got.length >= 4 && got.length >= 4 + got.readInt32BE(0)) {
        return got.subarray(4 + headerBytes, 4 + got.readInt32BE(0))
      }
    }
    throw new Error('the broker closed the connection')
  } finally {
    socket.destroy()
  }
}

/** Like `requestRaw`, but decodes the response. */
export async function requestDecoded<T>(
  port: number,
  frames: readonly Uint8Array[],
  response: { readonly schema: Schema<T>; readonly version: number; readonly flexible: boolean },
): Promise<T> {
  const body = await requestRaw(port, frames, response.flexible ? 5 : 4)
  return decodeBytes(response.schema, response.version, body)
}
