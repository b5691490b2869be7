// The parser of responses, on any division of its input.
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { ResponseReader } from '../../../src/platform/outbound/response.ts'

const CHUNKED = 'HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, Chunked\r\n\r\n'

/** Feeds `text` in pieces. Returns the reader, and whether it needs no more. */
function read(text: string, pieceBytes: number): [ResponseReader, boolean] {
  const [reader, bytes] = [new ResponseReader(), Buffer.from(text, 'latin1')]
  for (let at = 0; at < bytes.length; at += pieceBytes) {
    if (reader.read(bytes.subarray(at, at + pieceBytes))) return [reader, true]
  }
  return [reader, false]
}

test.each([
  ['HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n\xff\x80\n\n', 200, true],
  ['HTTP/1.1 204\n\n', 204, true],
  ['HTTP/1.1 103 \r\nretry-after: 1\r\n\r\nHTTP/1.1 500 \r\ncontent-length:0\r\n\r\n', 500, true],
  [`${CHUNKED}A;x=y\r\n0\r\n\r\n56789\r\n0\r\ntrailer: 1\r\n\r\n`, 200, true],
  ['HTTP/1.1 200 OK\r\nConnection: Close\r\ncontent-length: 0\r\n\r\n', 200, false],
  ['HTTP/1.0 200 OK\r\ncontent-length: 0\r\n\r\n', 200, false],
  [`${CHUNKED}-5\r\n`, 200, false],
])('ResponseReader ends %j at its last byte', (text, status, isReusable) => {
  for (let pieceBytes = 1; pieceBytes <= text.length; pieceBytes++) {
    const reply = { status, retryAfter: null }
    expect(read(text, pieceBytes)).toMatchObject([{ reply, isReusable }, true])
    expect(read(text.slice(0, -1), pieceBytes)[1]).toBe(false)
  }
})

test('ResponseReader gives up a connection that has more than one response', () => {
  expect(read('HTTP/1.1 204 \r\n\r\nH', 99)).toMatchObject([{ isReusable: false }, true])
})

test('ResponseReader survives hostile bytes', async () => {
  const words = ['HTTP/1.1 200 ', 'HTTP/1.1 100 ', CHUNKED, 'content-length:', '\r\n', ':', '-1']
  const parts = fc.array(fc.constantFrom(...words, '0', '3', 'f'.repeat(300), '9'.repeat(400)))
  const check = fc.property(parts, fc.integer({ min: 1, max: 99 }), (parts, pieceBytes) => {
    const [{ reply, fault, isReusable }, isDone] = read(parts.join(''), pieceBytes)
    expect(reply?.status ?? 200).toBe(200)
    if (isDone) expect(reply ?? fault).not.toBeNull()
    else expect(isReusable).toBe(false)
  })
  await fc.assert(check, { numRuns: 500 })
})
