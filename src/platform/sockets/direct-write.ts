// Writes to the descriptor of a plain TCP socket on Node. The stream in front of it allocates a
// request object and schedules callbacks for each write, which costs more than the system call of a
// short message. The stream still sends the bytes that the kernel does not accept at once.
import { writeSync, writevSync } from 'node:fs'
import type { Socket } from 'node:net'

const NO_PARTS: readonly Uint8Array[] = []

/** Returns the descriptor of a connected socket, or -1 if it has none, as on Windows. */
export function descriptorOf(socket: Socket): number {
  const { _handle: handle } = socket as { _handle?: { fd?: unknown } | null }
  return typeof handle?.fd === 'number' && handle.fd >= 0 ? handle.fd : -1
}

/**
 * Writes as much as the non-blocking descriptor accepts and returns the rest. The socket must be
 * open and have nothing queued. After an error all bytes remain, so that the stream reports it.
 */
export function writeDirectly(fd: number, parts: readonly Uint8Array[]): readonly Uint8Array[] {
  let count: number
  try {
    count = parts.length === 1 ? writeSync(fd, parts[0] as Uint8Array) : writevSync(fd, parts)
  } catch {
    return parts
  }
  for (let i = 0; i < parts.length; i++) {
    const part = parts[i] as Uint8Array
    if (count < part.length) return [part.subarray(count), ...parts.slice(i + 1)]
    count -= part.length
  }
  return NO_PARTS
}
