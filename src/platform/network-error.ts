// Translates listen and connect failures into OperatingErrors, and formats addresses for logs.
import { OperatingError } from '../base/errors.ts'
import { ConnectError } from '../ports/network.ts'
import { errnoOf } from './disk-error.ts'

/** The cause and remedy of common listen failures, by errno code. */
const LISTEN_FAULTS: Readonly<Record<string, string>> = {
  EADDRINUSE: 'another process uses it; stop it, or choose another port',
  EADDRNOTAVAIL: 'this machine does not have the address',
  EACCES: 'permission denied; ports from 1024 up need no privileges',
}

/**
 * Wraps a listen failure. The kind is `absent` if this machine lacks the address or its family, and
 * `refused` otherwise.
 */
export const listenError = (host: string, port: number, error: unknown): OperatingError => {
  const code = errnoOf(error)
  const absent = code === 'EADDRNOTAVAIL' || code === 'EAFNOSUPPORT'
  const why = LISTEN_FAULTS[code] ?? (code === '' ? String(error) : code)
  return new OperatingError(
    absent ? 'absent' : 'refused',
    `Cannot listen on ${host}:${port}: ${why}`,
    error,
  )
}

/** Returns the errno code of a connect failure. `localhost` fails once for each address family. */
const connectCode = (error: unknown): string => {
  const codes = (error instanceof AggregateError ? error.errors : [error]).map(errnoOf)
  const code = codes.find((code) => code !== 'EADDRNOTAVAIL' && code !== 'ENETUNREACH')
  return (code ?? errnoOf(error)) || String(error)
}

/** Wraps a connect failure. The kind is `retry`, or `refused` with `advice`. */
export const connectError = (
  host: string,
  port: number,
  error: unknown,
  advice?: string,
): ConnectError => new ConnectError({ host, port }, connectCode(error), error, advice)

/** `host:port`, with brackets around an IPv6 host. */
export const addressText = (host: string | undefined, port: number | undefined): string =>
  host === undefined ? 'unknown' : host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
