// The Http client for Workers and other runtimes without Node APIs. It sets no timeout, because
// edge runtimes enforce their own.
import { concatBytes } from '../../../src/base/bytes.ts'
import { ResponseError } from '../shared/failure.ts'
import type { Http } from './http.ts'

/** Creates a client on the global `fetch`. */
export function fetchHttp(): Http {
  return {
    send: async (request, signal) => {
      const { method, url, headers } = request
      const response = await fetch(url, {
        method,
        headers,
        signal,
        redirect: 'manual',
        ...(request.body === undefined ? {} : { body: concatBody(request.body) }),
      })
      const bytes = new Uint8Array(await response.arrayBuffer())
      const contentLength = response.headers.get('content-length')
      const isEncoded = response.headers.has('content-encoding')
      if (
        contentLength !== null &&
        !isEncoded &&
        method !== 'HEAD' &&
        Number(contentLength) !== bytes.length
      ) {
        throw new ResponseError({ status: 0, code: 'TooFewBytes' })
      }
      return { status: response.status, header: (name) => response.headers.get(name), bytes }
    },
    close: () => {},
  }
}

/** Concatenates the body. A single chunk is not copied. */
function concatBody(pieces: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const [first] = pieces
  if (pieces.length === 1 && first !== undefined) return first as Uint8Array<ArrayBuffer>
  return concatBytes(pieces)
}
