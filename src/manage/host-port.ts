// Parses the addresses that flags and settings files give.
import { UsageError } from '../base/errors.ts'
import type { Address } from '../ports/network.ts'

/** Parses `HOST:PORT`, `[v6]:PORT` or `:PORT` (loopback). Port 0 selects a free port. */
export function hostPort(text: string, name: string): Address {
  const match = /^(?:\[([0-9a-f:.%]+)\]|([^:[\]\s]*)):(\d{1,5})$/i.exec(text)
  const port = Number(match?.[3])
  if (match === null || port > 65535) {
    throw new UsageError(`${name} takes HOST:PORT such as 127.0.0.1:9092, not '${text}'`)
  }
  const host = match[1] ?? match[2] ?? ''
  return { host: host === '' ? '127.0.0.1' : host, port }
}
