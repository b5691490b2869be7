// Tests the Deno transport against a mock socket, to control when a write completes.
import { setImmediate } from 'node:timers/promises'
import { afterEach, expect, test, vi } from 'vitest'
import { denoConnect } from '../../src/platform/sockets/deno-socket.ts'

afterEach(() => void vi.unstubAllGlobals())

test.each([1, 3])('calls `written` if destroyed while %i of 3 bytes are sent', async (sent) => {
  let completeWrite: (count: number) => void = () => undefined
  const socket = {
    remoteAddr: { hostname: 'mock', port: 1 },
    read: () => new Promise(() => undefined),
    write: vi.fn(() => new Promise<number>((resolve) => (completeWrite = resolve))),
    close: vi.fn(),
    setNoDelay: vi.fn(),
    setKeepAlive: vi.fn(),
  }
  vi.stubGlobal('Deno', { connect: () => Promise.resolve(socket) })
  const handler = { onBytes: vi.fn(), onDrain: vi.fn(), onClose: vi.fn() }
  const connection = await denoConnect({ host: 'mock', port: 1 }, () => handler)
  const written = vi.fn()

  connection.write([new Uint8Array(3)], written)
  await setImmediate()
  connection.destroy()
  completeWrite(sent)
  await setImmediate()

  expect(written).toHaveBeenCalledOnce()
  expect(socket.write).toHaveBeenCalledOnce()
  expect(handler.onDrain).not.toHaveBeenCalled()
})
